import { describe, expect, test } from '@jest/globals';
import { NO_NODE, SeededRng, TidelineError, asNodeId, partitionOf } from '#kernel';
import { MemoryNetwork } from '../../net/src/testing/index.js';
import { errorOf, setUp } from './testing/connected-client.js';
import { VirtualTime } from './testing/index.js';
import { TidelineClient } from './tideline-client.js';

describe('connecting', () => {
  test('one address is enough to find the cluster, and any that answers will do', async () => {
    const { time, network, cluster, client, one } = await setUp();
    expect(client.cluster.nodes.map((node) => node.id)).toEqual([1, 2, 3]);
    await time.until(one.stop());
    const [dead, alive] = cluster.gateways.map((gateway) => gateway.address);
    const connecting = TidelineClient.connect({
      addresses: [dead, alive],
      transport: network.transport('late'),
      clock: time,
      scheduler: time,
      rng: new SeededRng(3),
    });
    const late = await time.until(connecting);
    expect(late.cluster.clusterId).toBe('fake');
    await time.until(late.close());
  });

  test('fails with connection-lost if no node listens at the address', async () => {
    const { time, network } = await setUp();
    const error = await time.until(
      errorOf(
        TidelineClient.connect({
          addresses: ['127.0.0.1:9'],
          transport: network.transport('lost'),
          clock: time,
          scheduler: time,
          rng: new SeededRng(3),
          timeoutMs: 1_000,
        }),
      ),
    );
    expect(error).toMatchObject({ code: 'connection-lost', outcome: 'rejected' });
  });

  test('fails with connection-lost if the address never answers', async () => {
    const { time, network } = await setUp();
    const transport = { ...network.transport('lost'), connect: () => new Promise<never>(() => undefined) };
    const connecting = TidelineClient.connect({
      addresses: ['127.0.0.1:9'],
      transport,
      clock: time,
      scheduler: time,
      timeoutMs: 50,
    });
    const error = await time.until(errorOf(connecting));
    expect(error).toMatchObject({ code: 'connection-lost', outcome: 'rejected' });
    expect(error.message).toContain('127.0.0.1:9');
  });

  describe('fails within a second if connections are refused', () => {
    const refusedWith = (cause: Error) =>
      new TidelineError('connection-lost', 'refused', { cause, outcome: 'rejected' });
    const refused = Object.assign(new Error('connect ECONNREFUSED'), { code: 'ECONNREFUSED' });
    const unreachable = Object.assign(new Error('connect ENETUNREACH'), { code: 'ENETUNREACH' });
    const many = Array.from({ length: 12 }, (_, i) => `127.0.0.1:${i + 1}`);

    test.each([
      ['while a new attempt is under way', ['127.0.0.1:9'], refused],
      ['for a name with two addresses', ['localhost:9'], new AggregateError([unreachable, refused])],
      ['for more addresses than can be tried one by one', many, refused],
    ])('%s', async (_case, addresses, cause) => {
      const time = new VirtualTime();
      for (const dialMs of [1, 40, 70, 110, 200]) {
        const connect = (): Promise<never> =>
          new Promise((_resolve, reject) => {
            time.after(dialMs, () => reject(refusedWith(cause)));
          });
        const network = new MemoryNetwork({ clock: time, scheduler: time, rng: new SeededRng(1) });
        const transport = { ...network.transport('lost'), connect };
        const beganMs = time.monotonicMs();
        const options = { addresses, transport, clock: time, scheduler: time, rng: new SeededRng(dialMs) };
        const error = await time.until(errorOf(TidelineClient.connect(options)));
        expect(error).toMatchObject({ code: 'connection-lost', outcome: 'rejected' });
        expect(error.message).toContain('no node answers');
        expect(time.monotonicMs() - beganMs).toBeLessThan(1_000);
      }
    });
  });

  test('a cluster with another id and an empty address list are rejected', async () => {
    const { time, network, one } = await setUp();
    const error = await time.until(
      errorOf(
        TidelineClient.connect({
          addresses: [one.address],
          clusterId: 'another',
          transport: network.transport('stranger'),
          clock: time,
          scheduler: time,
        }),
      ),
    );
    expect(error.code).toBe('cluster-mismatch');
    await expect(TidelineClient.connect({ addresses: [] })).rejects.toMatchObject({ code: 'bad-option' });
  });
});

describe('a tail or watch', () => {
  test('ends at once on an abort signal or when the loop is left, even while idle', async () => {
    const { time, client } = await setUp();
    const stop = new AbortController();
    const tail = client.tail('orders', { from: 'latest', signal: stop.signal });
    const waiting = tail[Symbol.asyncIterator]().next();
    const watched: string[] = [];
    client.watch('orders', { signal: stop.signal }).subscribe({ complete: () => watched.push('complete') });
    await time.until(client.endOffset('orders'));
    stop.abort();
    expect(await time.until(waiting)).toEqual({ done: true, value: undefined });
    expect(watched).toEqual(['complete']);
    expect(await time.until(tail[Symbol.asyncIterator]().next())).toMatchObject({ done: true });
    const left = client.tail('orders')[Symbol.asyncIterator]();
    const next = left.next();
    await time.until(client.endOffset('orders'));
    await time.until(left.return(undefined));
    expect(await time.until(next)).toMatchObject({ done: true });
  });

  test('goes to the gateway that has room, without a restart, and fails when none has', async () => {
    const { time, client, one, two, three } = await setUp();
    const refusal = new TidelineError('overloaded', 'full', { details: { limit: 1 } });
    const first = () => client.watch('orders')[Symbol.asyncIterator]().next();
    one.streamRefusal = two.streamRefusal = refusal;
    expect(await time.until(first())).toMatchObject({ value: { type: 'live' } });
    three.streamRefusal = refusal;
    expect(await time.until(errorOf(first()))).toMatchObject({ code: 'overloaded', message: 'full' });
  });

  test('rejects a start that is not a valid time', async () => {
    const { time, client } = await setUp();
    const error = await time.until(errorOf(client.tail('orders', { from: 'last 5' })[Symbol.asyncIterator]().next()));
    expect(error).toMatchObject({ code: 'bad-request', message: expect.stringContaining('2h ago') });
  });
});

describe("a request's deadline", () => {
  /** Each request takes 700 ms. */
  const setUpSlow = async (timeoutMs: number) => {
    const all = await setUp({ timeoutMs });
    all.network.weather.delayMsMin = all.network.weather.delayMsMax = 350;
    const errorWithin = async (request: Promise<unknown>): Promise<TidelineError> => {
      const beganMs = all.time.monotonicMs();
      const error = await all.time.until(errorOf(request));
      expect(all.time.monotonicMs() - beganMs).toBeLessThan(timeoutMs + 50);
      return error;
    };
    return { ...all, errorWithin };
  };

  test('includes the lookup of a topic that is not known yet', async () => {
    const { cluster, client, errorWithin, orders } = await setUpSlow(1_000);
    cluster.topics.set('new', [orders]);
    expect(await errorWithin(client.set('new', 'k', 'v'))).toMatchObject({ code: 'timeout', outcome: 'unknown' });
    cluster.topics.set('newer', [orders]);
    expect(await errorWithin(client.append('newer', { value: 'v' }))).toMatchObject({ code: 'timeout' });
  });

  test('includes the batched attempt of a get that is then retried alone', async () => {
    const { cluster, client, errorWithin } = await setUpSlow(1_000);
    for (const { answeredAlone } of cluster.gateways) answeredAlone.add('a');
    const [a, b] = [client.get('orders', 'a'), client.get('orders', 'b')];
    expect(await errorWithin(a)).toMatchObject({ code: 'timeout' });
    expect(await b).toBeNull();
  });

  test('includes the attempt to connect', async () => {
    const { time, network, one, errorWithin } = await setUpSlow(1_000);
    network.cut('late', 'node-1');
    const options = { addresses: [one.address], transport: network.transport('late'), clock: time, scheduler: time };
    const error = await errorWithin(TidelineClient.connect({ ...options, timeoutMs: 1_000 }));
    expect(error).toMatchObject({ code: 'connection-lost', outcome: 'rejected' });
  });
});

describe('writing', () => {
  test('writes of one turn share a batch and go to the leader', async () => {
    const { time, cluster, client, one, two, orders } = await setUp();
    cluster.elect(two.id);
    await time.until(client.describe());
    const writes = Array.from({ length: 256 }, (_, i) => client.set('orders', `k${i}`, `v${i}`));
    const written = await time.until(Promise.all(writes));
    expect(written.map((each) => each.offset)).toEqual(Array.from({ length: 256 }, (_, i) => i + 3));
    expect([one.appends, two.appends]).toEqual([0, 1]);
    expect(orders.values).toHaveLength(256);
  });

  test('append returns the offset range of each partition', async () => {
    const { time, cluster, client } = await setUp();
    const ranges = await time.until(
      client.append(
        'wide',
        Array.from({ length: 40 }, (_, i) => ({ key: `k${i}`, value: `v${i}` })),
      ),
    );
    expect(ranges.map((range) => range.partition)).toEqual([0, 1, 2, 3]);
    for (const { partition, firstOffset, lastOffset } of ranges) {
      const { values } = cluster.partition('wide', partition);
      expect(lastOffset - firstOffset + 1).toBe(values.length);
      for (const value of values) {
        expect(partitionOf(Buffer.from(value.replace('v', 'k')), 4)).toBe(partition);
      }
    }
  });

  test('append splits records that exceed one request, in order and with a range for each batch', async () => {
    const { time, client, orders } = await setUp();
    const values = Array.from({ length: 40 }, (_, i) => `${i}`.padEnd(1_000_000));
    const ranges = await time.until(
      client.append(
        'orders',
        values.map((value) => ({ value })),
      ),
    );
    expect(orders.values).toEqual(values);
    expect(ranges.map(({ firstOffset, lastOffset }) => lastOffset - firstOffset + 1)).toEqual([16, 16, 8]);
  });

  test('keyless records go round-robin over the partitions, and an explicit partition is respected', async () => {
    const { time, client } = await setUp();
    const partitions: number[] = [];
    for (let i = 0; i < 4; i++) partitions.push((await time.until(client.append('wide', { value: 'x' })))[0].partition);
    expect([...partitions].sort()).toEqual([0, 1, 2, 3]);
    expect((await time.until(client.append('wide', { key: 'k', value: 'x' }, { partition: 2 })))[0].partition).toBe(2);
    const beyond = client.append('wide', { value: 'x' }, { partition: 4 });
    expect((await time.until(errorOf(beyond))).code).toBe('unknown-partition');
  });

  test('the client learns of a new leader from the receipt of a forwarded write', async () => {
    const { time, cluster, client, one, three } = await setUp();
    await time.until(client.set('orders', 'a', '1'));
    cluster.elect(three.id);
    await time.until(client.set('orders', 'a', '2'));
    const before = one.appends;
    await time.until(client.set('orders', 'a', '3'));
    expect(one.appends).toBe(before);
    expect(three.appends).toBe(1);
  });

  test('a connection lost during an append does not duplicate the record', async () => {
    const { time, client, one, two, three, orders } = await setUp();
    await time.until(client.set('orders', 'warm', 'up'));
    for (const gateway of [one, two, three]) gateway.answersToLose = 1;
    const written = await time.until(Promise.all(['a', 'b', 'c'].map((value) => client.append('orders', { value }))));
    expect(orders.values).toEqual(['up', 'a', 'b', 'c']);
    expect(written.map(([range]) => range.firstOffset)).toEqual([4, 5, 6]);
    expect(one.appends + two.appends + three.appends).toBeGreaterThan(2);
  });

  test('a gateway that dies under load loses nothing, repeats nothing and keeps the order', async () => {
    const { time, network, cluster, client, one, two, orders } = await setUp();
    const confirmed: string[] = [];
    let next = 0;
    const write = async (): Promise<void> => {
      while (next < 400) {
        const value = `v${next++}`;
        await client.append('orders', { value });
        confirmed.push(value);
      }
    };
    const writers = Promise.all(Array.from({ length: 16 }, () => write()));
    await time.advance(20);
    one.answersToLose = 1;
    network.crash('node-1');
    cluster.elect(two.id);
    await time.until(writers);
    expect(new Set(orders.values).size).toBe(orders.values.length);
    expect([...orders.values].sort()).toEqual([...confirmed].sort());
    expect(confirmed).toHaveLength(400);
  });

  test('without a session a lost response is an unknown outcome, and nothing is resent', async () => {
    const { time, client, one, two, three, orders } = await setUp();
    for (const gateway of [one, two, three]) Object.assign(gateway, { answersToLose: 1, hasSessions: false });
    const error = await time.until(errorOf(client.append('orders', { value: 'a' })));
    expect(error).toMatchObject({ code: 'connection-lost', outcome: 'unknown' });
    expect(orders.values).toEqual(['a']);
  });

  test('a write is retried when the gateway answers overloaded', async () => {
    const { time, client, one, orders } = await setUp();
    one.rejections = [new TidelineError('overloaded', 'full'), new TidelineError('overloaded', 'full')];
    await time.until(client.set('orders', 'a', '1'));
    expect(orders.values).toEqual(['1']);
  });

  test('writes beyond the queue limit are rejected with overloaded', async () => {
    const { time, client } = await setUp({ producer: { queuedRecordsMax: 10 } });
    const writes = Array.from({ length: 12 }, (_, i) => client.set('orders', `k${i}`, 'v'));
    const outcomes = await time.until(Promise.allSettled(writes));
    const refused = outcomes.filter((outcome) => outcome.status === 'rejected');
    expect(refused).toHaveLength(2);
    for (const { reason } of refused) expect(reason).toMatchObject({ code: 'overloaded', outcome: 'rejected' });
  });

  test('a write that finds no leader before its timeout has the outcome rejected', async () => {
    const { time, client, one, two, three } = await setUp({ timeoutMs: 500 });
    await time.until(client.set('orders', 'warm', 'up'));
    const noLeaderErrors = Array.from({ length: 1_000 }, () => new TidelineError('no-leader', 'nobody'));
    for (const gateway of [one, two, three]) gateway.rejections = [...noLeaderErrors];
    const error = await time.until(errorOf(client.set('orders', 'a', '1')));
    expect(error).toMatchObject({ code: 'no-leader', outcome: 'rejected' });
  });

  test('a write that is rejected until its time is up stays rejected, since no attempt begins too late for its answer', async () => {
    const { time, network, client, one, two, three } = await setUp({ timeoutMs: 1000 });
    await time.until(client.set('orders', 'warm', 'up'));
    Object.assign(network.weather, { delayMsMin: 40, delayMsMax: 60 });
    const rejections = Array.from({ length: 1_000 }, () => new TidelineError('no-leader', 'nobody'));
    for (const gateway of [one, two, three]) gateway.rejections = rejections;
    for (let i = 0; i < 20; i++)
      expect(await time.until(errorOf(client.set('orders', 'a', '1')))).toMatchObject({ outcome: 'rejected' });
  });

  test('an idempotency key deduplicates repeated calls, and conflicts if the records differ', async () => {
    const { time, client, orders } = await setUp();
    const append = (value: string) =>
      client.append('orders', { value, timestamp: 1_000 }, { idempotencyKey: 'order-42' });
    const first = await time.until(append('a'));
    await time.advance(1_234);
    expect(await time.until(append('a'))).toEqual(first);
    expect(orders.values).toEqual(['a']);
    expect((await time.until(errorOf(append('b')))).code).toBe('idempotency-conflict');
  });

  test('an invalid write gives a rejected promise, not a synchronous throw', async () => {
    const { time, client } = await setUp();
    const error = await time.until(errorOf(client.set('orders', 'x'.repeat(5_000), 'v')));
    expect(error).toMatchObject({ code: 'key-too-large', outcome: 'rejected' });
    expect((await time.until(errorOf(client.set('nowhere', 'k', 'v')))).code).toBe('unknown-topic');
    expect((await time.until(errorOf(client.append('orders', [])))).code).toBe('bad-request');
  });
});

describe('closing', () => {
  test('close waits for writes, ends tails and refuses what comes after', async () => {
    const { time, client, orders } = await setUp();
    const ended: string[] = [];
    client.tail('orders').subscribe({ complete: () => ended.push('observable') });
    const loop = (async () => {
      for await (const record of client.tail('orders')) ended.push(String(record.value));
      ended.push('loop');
    })();
    await time.advance(100);
    const write = client.set('orders', 'k', 'v');
    await time.until(client.close());
    await time.until(write);
    expect(orders.values).toEqual(['v']);
    await time.until(loop);
    expect(ended).toEqual(['v', 'observable', 'loop']);
    expect((await time.until(errorOf(client.set('orders', 'k', 'v')))).code).toBe('shutting-down');
    expect((await time.until(errorOf(client.get('orders', 'k')))).code).toBe('shutting-down');
  });

  test('a closed client leaves no timer behind', async () => {
    const { time, cluster, client } = await setUp();
    cluster.elect(NO_NODE);
    cluster.elect(asNodeId(2));
    await time.until(client.set('orders', 'k', 'v'));
    await time.until(client.close());
    await time.until(cluster.stop());
    await time.advance(60_000);
    expect(time.pendingTimers).toBe(0);
  });
});
