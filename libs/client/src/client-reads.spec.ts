import { describe, expect, test } from '@jest/globals';
import { FIRST_PROGRAM, GET_KEYS_MAX, asOffset } from '#kernel';
import { lastingRefusal, versionRejection } from '#views';
import { gatewayServiceV1 } from '#wire';
import type { TidelineClientOptions } from './client-options.js';
import { positionOf, type TailBatches, type TailRecord } from './record-tail.js';
import { errorOf, setUp } from './testing/connected-client.js';
import { FakeGatewayCluster } from './testing/index.js';
import { TidelineClient } from './tideline-client.js';
import { json } from './values.js';
import type { ViewWatchEvent } from './view-watch.js';

describe('views', () => {
  test('values come back as they were stored', async () => {
    const { time, client } = await setUp();
    await time.until(client.set('orders', 'text', 'grüße'));
    await time.until(client.set('orders', 'bytes', Buffer.from([0, 255, 1])));
    await time.until(client.set('orders', 'json', json({ a: [1] }), { ttlMs: 60_000 }));
    expect((await time.until(client.get('orders', 'text')))!.text()).toBe('grüße');
    expect([...(await time.until(client.get('orders', 'bytes')))!.value]).toEqual([0, 255, 1]);
    const entry = (await time.until(client.get('orders', 'json')))!;
    expect(entry.json()).toEqual({ a: [1] });
    expect(entry.contentType).toBe('application/json');
    expect(entry.expiresAt).toBe(entry.logTime + 60_000);
    expect(await time.until(client.get('orders', 'none'))).toBeNull();
    expect(() => json(undefined)).toThrow(expect.objectContaining({ code: 'bad-request' }));
  });

  test('a view whose version is rejected fails a read at once, and one that lacks a snapshot is asked again', async () => {
    const { time, cluster, client } = await setUp();
    for (const { rejections } of cluster.gateways) rejections.push(versionRejection('version 2 is rejected'));
    const startMs = time.monotonicMs();
    expect(await time.until(errorOf(client.scan('orders')))).toMatchObject({ message: 'version 2 is rejected' });
    expect(time.monotonicMs() - startMs).toBeLessThan(50);
    for (const { rejections } of cluster.gateways) rejections.splice(0, 1, lastingRefusal('there is no snapshot'));
    expect(await time.until(client.scan('orders'))).toMatchObject({ entries: [] });
  });

  test('entries that are set in the same turn keep their own keys', async () => {
    const { time, client } = await setUp();
    const keys = ['a', 'bb', 'c'.repeat(64), 'ключ', 'd'.repeat(65), 'e'];
    await time.until(client.describe());
    await time.until(Promise.all(keys.map((key, i) => client.set('orders', key, `${i}`))));
    await time.until(client.del('orders', 'bb'));
    const read = await time.until(Promise.all(keys.map((key) => client.get('orders', key))));
    expect(read.map((entry) => entry?.text() ?? null)).toEqual(['0', null, '2', '3', '4', '5']);
  });

  test('a command that not all nodes support is rejected before it is sent, by every write method', async () => {
    const { time, cluster, client, orders } = await setUp();
    const sent = orders.values.length;
    cluster.program = { version: '0.0.1', level: FIRST_PROGRAM.level - 1 };
    await time.until(client.describe());
    const command = { key: 'k', op: { name: 'incrby', args: [Buffer.from('1')] } };
    for (const write of [
      client.command('orders', 'k', 'incrby', [1]),
      client.append('orders', command),
      client.append('orders', command, { idempotencyKey: 'once' }),
      client.transaction('orders', { commands: [command] }),
    ]) {
      const error = await time.until(errorOf(write));
      expect(error).toMatchObject({ code: 'unsupported-version', outcome: 'rejected' });
      expect(error.message).toContain('not all nodes of the cluster know incrby yet: upgrade node 1 (0.0.1)');
    }
    expect(orders.values).toHaveLength(sent);
    await time.until(client.set('orders', 'k', 'no command'));
  });

  test('a conditional write applies if its condition holds, and otherwise fails with the current offset', async () => {
    const { time, client } = await setUp();
    const { offset } = await time.until(client.set('orders', 'k', '1', { ifAbsent: true }));
    const conflict = await time.until(errorOf(client.set('orders', 'k', '2', { ifAbsent: true })));
    expect(conflict).toMatchObject({ code: 'condition-failed', outcome: 'rejected', details: { offset } });
    await time.until(client.set('orders', 'k', '3', { ifOffset: offset }));
    expect((await time.until(errorOf(client.del('orders', 'k', { ifOffset: offset })))).code).toBe('condition-failed');
    await time.until(client.del('orders', 'k'));
    expect(await time.until(client.get('orders', 'k'))).toBeNull();
    const both = client.set.bind(client, 'orders', 'k', '1', { ifAbsent: true, ifOffset: 1 });
    expect((await time.until(errorOf(both()))).code).toBe('bad-request');
    for (const ifOffset of [{}, []] as never[])
      expect((await time.until(errorOf(client.set('orders', 'k', '1', { ifOffset })))).message).toMatch(
        /^ifOffset is an/,
      );
  });

  test('plain and conditional writes of one turn keep their order', async () => {
    const { time, client } = await setUp();
    const writes = [
      client.set('orders', 'k', '1'),
      client.set('orders', 'k', '2', { ifPresent: true }),
      client.set('orders', 'k', '3'),
    ];
    await time.until(Promise.all(writes));
    expect((await time.until(client.get('orders', 'k')))!.text()).toBe('3');
  });

  test('a command returns its result', async () => {
    const { time, client } = await setUp();
    const { result, partition } = await time.until(client.command('orders', 'k', 'incrby', [5, 'x']));
    expect(result).toEqual(['incrby', '5', 'x']);
    expect(partition).toBe(0);
  });

  test('a client prefers gateways in its region, fails over to another region, and fails back', async () => {
    const { time, client, cluster, one, two, three } = await setUp();
    [one.region, two.region, three.region] = ['au', 'au', 'eu'];
    cluster.elect(three.id);
    await time.until(client.describe());
    const { get, append } = gatewayServiceV1;
    const gatewaysUsed = async (): Promise<number[]> => {
      for (const { requestCounts } of cluster.gateways) requestCounts.clear();
      await time.until(client.set('orders', 'k', '1'));
      await time.until(client.get('orders', 'k'));
      return cluster.gateways.flatMap(({ id, requestCounts }) =>
        requestCounts.has(get.method) && requestCounts.has(append.method) ? id : [],
      );
    };
    const near = await gatewaysUsed();
    expect([one.id, two.id]).toContain(near[0]);
    await time.until(Promise.all([one.stop(), two.stop()]));
    await time.until(client.get('orders', 'k'));
    expect(await gatewaysUsed()).toEqual([three.id]);
    await time.until(Promise.all([one.start(), two.start()]));
    time.pass(5000);
    expect(await gatewaysUsed()).toEqual(near);
  });

  test('a client has a connection to another region before it needs one', async () => {
    const { time, client, cluster, one, two, three } = await setUp();
    [one.region, two.region, three.region] = ['au', 'au', 'eu'];
    cluster.elect(one.id);
    let opened = 0;
    Object.assign(three, { opened: () => opened++ });
    await time.until(client.describe());
    time.pass(1000);
    await time.until(client.get('orders', 'k'));
    expect(opened).toBe(1);
  });

  test("every read passes the offset of the client's last write as minOffset", async () => {
    const { time, client, one, two, three } = await setUp();
    const { offset } = await time.until(client.set('orders', 'k', '1'));
    const minOffsets: number[] = [];
    for (const gateway of [one, two, three]) {
      const request = gateway.request.bind(gateway);
      gateway.request = (method, payload, responder, connection) => {
        if (method === gatewayServiceV1.get.method)
          minOffsets.push(gatewayServiceV1.get.decodeRequest(payload, responder.level).minOffset);
        request(method, payload, responder, connection);
      };
    }
    await time.until(client.get('orders', 'k', { consistency: 'session' }));
    await time.until(client.get('orders', 'k'));
    expect(minOffsets).toEqual([offset, offset]);
  });

  describe('gets in the same turn', () => {
    const { get, getMany } = gatewayServiceV1;
    const requestCount = (cluster: FakeGatewayCluster, { method }: { readonly method: number }): number =>
      cluster.gateways.reduce((sum, gateway) => sum + (gateway.requestCounts.get(method) ?? 0), 0);
    const setUpWithKeys = async (options: Partial<TidelineClientOptions> = {}) => {
      const all = await setUp(options);
      const keys = Array.from({ length: 60 }, (_, i) => `key-${i}`);
      await all.time.until(
        Promise.all(keys.map((key) => all.client.set('wide', key, `value of ${key}`, { ttlMs: 60_000 }))),
      );
      return { ...all, keys };
    };

    test('share one request per partition, and each gets its own answer', async () => {
      const { time, cluster, client, keys } = await setUpWithKeys();
      const wanted = [...keys, 'none', keys[0]];
      const entries = await time.until(Promise.all(wanted.map((key) => client.get('wide', key))));
      expect(entries.map((entry) => entry && [entry.keyText(), entry.text()])).toEqual(
        wanted.map((key) => (key === 'none' ? null : [key, `value of ${key}`])),
      );
      expect(entries[3]!.expiresAt).toBe(entries[3]!.logTime + 60_000);
      expect([requestCount(cluster, getMany), requestCount(cluster, get)]).toEqual([4, 0]);
    });

    test('are not batched if there is only one, or if they have their own options', async () => {
      const { time, cluster, client } = await setUpWithKeys();
      await time.until(client.get('wide', 'key-1'));
      const options = [
        { timeoutMs: 500 },
        { consistency: 'bounded', maxLagMs: 5 },
        { consistency: 'session', minOffset: 1 },
      ] as const;
      const gets = [...options, ...options].map((option) => client.get('wide', 'key-1', option));
      for (const entry of await time.until(Promise.all(gets))) expect(entry!.text()).toBe('value of key-1');
      expect([requestCount(cluster, getMany), requestCount(cluster, get)]).toEqual([0, 7]);
    });

    test("are batched by consistency, and pass the offset of the client's last write", async () => {
      const { time, cluster, client } = await setUpWithKeys();
      const { offset } = await time.until(client.set('orders', 'k', '1'));
      const requests: unknown[] = [];
      for (const gateway of cluster.gateways) {
        const request = gateway.request.bind(gateway);
        gateway.request = (method, payload, responder, connection) => {
          if (method === getMany.method) {
            const { consistency, minOffset, keys } = getMany.decodeRequest(payload, responder.level);
            requests.push([consistency, minOffset, keys.length]);
          }
          request(method, payload, responder, connection);
        };
      }
      const levels = ['session', 'linearizable', 'stale', 'stale', 'session', 'linearizable', 'linearizable'] as const;
      await time.until(Promise.all(levels.map((consistency) => client.get('orders', 'k', { consistency }))));
      expect(requests.toSorted()).toEqual([
        ['linearizable', offset, 3],
        ['session', offset, 2],
        ['stale', offset, 2],
      ]);
    });

    test('that the batch leaves unanswered are retried individually', async () => {
      const { time, cluster, client, keys } = await setUpWithKeys();
      for (const { answeredAlone } of cluster.gateways) answeredAlone.add('key-3').add('none');
      const wanted = [...keys, 'none'];
      const entries = await time.until(Promise.all(wanted.map((key) => client.get('wide', key))));
      expect(entries.map((entry) => entry?.text())).toEqual([...keys.map((key) => `value of ${key}`), undefined]);
      expect([requestCount(cluster, getMany), requestCount(cluster, get)]).toEqual([4, 2]);
    });

    test('share one request for a view that the client does not know, unless it has several partitions', async () => {
      const { time, cluster, client } = await setUp();
      const getBoth = (view: string) => time.until(Promise.all([client.get(view, 'a'), client.get(view, 'b')]));
      cluster.topics.set('whole', cluster.topics.get('orders')!).set('parted', cluster.topics.get('wide')!);
      expect(await getBoth('whole')).toEqual([null, null]);
      expect([requestCount(cluster, getMany), requestCount(cluster, get)]).toEqual([1, 0]);
      expect([await getBoth('parted'), await getBoth('parted')].flat()).toEqual([null, null, null, null]);
      expect([requestCount(cluster, getMany), requestCount(cluster, get)]).toEqual([2, 4]);
    });

    test('return large values that do not fit in one response', async () => {
      const { time, cluster, client } = await setUp();
      const keys = ['a', 'b', 'c', 'd'];
      for (const key of keys) await time.until(client.set('orders', key, Buffer.alloc(300_000, key)));
      const entries = await time.until(Promise.all(keys.map((key) => client.get('orders', key))));
      expect(entries.map((entry) => entry!.value.subarray(-1).toString())).toEqual(keys);
      expect([requestCount(cluster, getMany), requestCount(cluster, get)]).toEqual([1, 3]);
    });

    test('are split at the maximum number of keys per request', async () => {
      const { time, cluster, client } = await setUp();
      await time.until(client.set('orders', 'k', 'v'));
      const entries = await time.until(
        Promise.all(Array.from({ length: 2 * GET_KEYS_MAX + 1 }, () => client.get('orders', 'k'))),
      );
      expect(new Set(entries.map((entry) => entry!.text()))).toEqual(new Set(['v']));
      expect([requestCount(cluster, getMany), requestCount(cluster, get)]).toEqual([2, 1]);
    });

    test("are unaffected by later changes to the key's buffer", async () => {
      const { time, client } = await setUpWithKeys();
      const key = Buffer.from('key-1');
      const gets = [client.get('wide', key), client.get('wide', key)];
      key.fill('x');
      for (const entry of await time.until(Promise.all(gets))) expect(entry!.keyText()).toBe('key-1');
    });

    test("all get their batch's error, and fail over when their gateway is lost", async () => {
      const { time, client, cluster, keys, one, orders } = await setUpWithKeys({ timeoutMs: 3_000 });
      const someKeys = keys.slice(0, 5);
      const failed = await time.until(Promise.all(someKeys.map((key) => errorOf(client.get('nowhere', key)))));
      expect(failed.map((error) => error.code)).toEqual(someKeys.map(() => 'unknown-view'));
      expect(orders.leader).toBe(one.id);
      await time.until(one.stop());
      const entries = await time.until(Promise.all(someKeys.map((key) => client.get('wide', key))));
      expect(entries.map((entry) => entry!.keyText())).toEqual(someKeys);
      for (const gateway of cluster.gateways) await time.until(gateway.stop());
      const lost = await time.until(Promise.all(someKeys.map((key) => errorOf(client.get('wide', key)))));
      for (const error of lost) expect(['connection-lost', 'timeout']).toContain(error.code);
    });

    test('find their entries after the topic is recreated with another partition count', async () => {
      const { time, cluster, client } = await setUpWithKeys();
      const [, two, three] = cluster.topics.get('wide')!;
      await time.until(client.set('wide', 'key-1', 'new'));
      const entry = { ...(await time.until(client.get('wide', 'key-1')))!, value: Buffer.from('elsewhere') };
      for (const partition of [two, three]) partition.entries.set('key-1', entry as never);
      cluster.topics.set('wide', [two, three]);
      const entries = await time.until(Promise.all([client.get('wide', 'key-1'), client.get('wide', 'key-1')]));
      expect(entries.map((found) => found!.text())).toEqual(['elsewhere', 'elsewhere']);
    });

    test('fail with shutting-down when the client is closed', async () => {
      const { time, client } = await setUpWithKeys();
      const gets = [errorOf(client.get('wide', 'key-1')), errorOf(client.get('wide', 'key-1'))];
      await time.until(client.close());
      for (const error of await time.until(Promise.all(gets))) expect(error.code).toBe('shutting-down');
    });
  });

  test('a scan goes through all pages in order', async () => {
    const { time, client } = await setUp();
    const keys = Array.from({ length: 25 }, (_, i) => `key-${String(i).padStart(2, '0')}`);
    await time.until(Promise.all([...keys].reverse().map((key) => client.set('wide', key, 'v'))));
    await time.until(client.set('wide', 'other', 'v'));
    const seen: string[] = [];
    const reading = (async () => {
      for await (const entry of client.entries('wide', { prefix: 'key-', limit: 7 })) seen.push(entry.keyText());
    })();
    await time.until(reading);
    expect(seen).toEqual(keys);
    expect((await time.until(errorOf(client.scan('wide', { limit: 0 })))).code).toBe('bad-request');
  });

  test('a typed view encodes and decodes JSON, and fails with malformed-json on other values', async () => {
    const { time, client } = await setUp();
    const orders = client.view<{ readonly cents: number }>('orders');
    const { offset } = await time.until(orders.set('a', { cents: 5 }));
    expect(await time.until(orders.get('a'))).toEqual({ cents: 5 });
    expect(await time.until(orders.entry('a'))).toEqual({ key: 'a', value: { cents: 5 }, offset, expiresAt: null });
    expect(await time.until(orders.get('b'))).toBeNull();
    const seen: unknown[] = [];
    const watch = orders.watch().subscribe((event) => seen.push(event.type === 'put' ? event.entry.value : event.type));
    await time.advance(100);
    watch.unsubscribe();
    expect(seen).toEqual([{ cents: 5 }, 'live']);
    const changes = orders.watch()[Symbol.asyncIterator]();
    expect(await time.until(changes.next())).toMatchObject({ value: { type: 'put', entry: { value: { cents: 5 } } } });
    await time.until(changes.return());
    await time.until(client.set('orders', 'text', 'five'));
    expect((await time.until(errorOf(orders.get('text')))).code).toBe('malformed-json');
  });

  test('a watch restarts after a disconnect, and emits a restart event', async () => {
    const { time, client, network, one, two, three } = await setUp();
    await time.until(client.set('orders', 'k', '1'));
    const events: ViewWatchEvent[] = [];
    const subscription = client.watch('orders').subscribe((event) => {
      events.push(event);
    });
    await time.advance(100);
    expect(events.map((event) => event.type)).toEqual(['put', 'live']);
    for (const gateway of [one, two, three]) network.reset('client', `node-${gateway.id}`);
    await time.advance(1_000);
    expect(events.map((event) => event.type)).toEqual(['put', 'live', 'restart', 'put', 'live']);
    subscription.unsubscribe();
  });

  test('a watch is async iterable, and an abort signal ends the loop at once', async () => {
    const { time, client } = await setUp();
    await time.until(client.set('orders', 'k', '1'));
    const stop = new AbortController();
    const changes = client.watch('orders', { signal: stop.signal })[Symbol.asyncIterator]();
    expect(await time.until(changes.next())).toMatchObject({ value: { type: 'put', partition: 0 } });
    expect(await time.until(changes.next())).toMatchObject({ value: { type: 'live' } });
    const waiting = changes.next();
    stop.abort();
    expect(await time.until(waiting)).toEqual({ done: true, value: undefined });
  });
});

describe('reading the log', () => {
  const follow = (client: TidelineClient, options: Parameters<TidelineClient['tail']>[1], topic = 'orders') => {
    const records: TailRecord[] = [];
    const state = { records, error: null as unknown, stop: () => subscription.unsubscribe() };
    const subscription = client.tail(topic, options).subscribe({
      next: (record) => {
        records.push(record);
      },
      error: (error: unknown) => {
        state.error = error;
      },
    });
    return state;
  };
  const valuesOf = (records: readonly TailRecord[]): string[] => records.map((record) => String(record.value));

  test('a tail resumes on another node without loss or duplicates', async () => {
    const { time, network, client, one, two, three, orders } = await setUp();
    const reader = follow(client, { from: 'earliest', creditBytes: 300 });
    const expected: string[] = [];
    for (let i = 0; i < 40; i++) {
      expected.push(`v${i}`);
      await time.until(client.append('orders', { value: `v${i}` }));
      if (i % 7 === 3) {
        const gateway = [one, two, three][i % 3];
        await time.until(gateway.stop());
        await time.advance(300);
        await gateway.start();
      }
      if (i % 5 === 0) network.reset('client', `node-${(i % 3) + 1}`);
    }
    await time.advance(5_000);
    expect(valuesOf(reader.records)).toEqual(expected);
    expect(orders.values).toEqual(expected);
    expect(reader.error).toBeNull();
    reader.stop();
    await time.advance(100);
    expect(one.openStreams + two.openStreams + three.openStreams).toBe(0);
  });

  test('a tail can start at earliest, latest, an offset inside a batch, or per-partition positions', async () => {
    const { time, client } = await setUp();
    await time.until(
      client.append(
        'orders',
        ['a', 'b', 'c'].map((value) => ({ value })),
      ),
    );
    const earliest = follow(client, { from: 'earliest' });
    const middle = follow(client, { from: 4 });
    const latest = follow(client, {});
    const positions = follow(client, { from: new Map([[0, 5]]) });
    await time.advance(100);
    await time.until(client.append('orders', { value: 'd' }));
    await time.advance(100);
    expect(valuesOf(earliest.records)).toEqual(['a', 'b', 'c', 'd']);
    expect(valuesOf(middle.records)).toEqual(['b', 'c', 'd']);
    expect(valuesOf(latest.records)).toEqual(['d']);
    expect(valuesOf(positions.records)).toEqual(['c', 'd']);
    expect(positionOf(latest.records[0])).toBe('0:6');
    for (const reader of [earliest, middle, latest, positions]) reader.stop();
  });

  test('partitions are merged, each in its own order', async () => {
    const { time, client } = await setUp();
    const reader = follow(client, { from: 'earliest' }, 'wide');
    const records = Array.from({ length: 60 }, (_, i) => ({ key: `k${i % 9}`, value: `${i}` }));
    for (const record of records) await time.until(client.append('wide', record));
    await time.advance(100);
    expect(reader.records).toHaveLength(60);
    for (const key of new Set(records.map((record) => record.key))) {
      const valuesOfKey = reader.records
        .filter((record) => String(record.key) === key)
        .map((record) => Number(record.value));
      expect(valuesOfKey).toEqual([...valuesOfKey].sort((a, b) => a - b));
    }
    expect(new Set(reader.records.map((record) => record.partition)).size).toBeGreaterThan(1);
    reader.stop();
  });

  test('a loop that stops reading applies backpressure, and later gets every record', async () => {
    const { time, client, one, two, three, orders } = await setUp();
    const values = Array.from({ length: 100 }, (_, i) => `${i}`.padEnd(5_000, '.'));
    for (const value of values) await time.until(client.append('orders', { value }));
    const seen: string[] = [];
    const iterator = client.tail('orders', { from: 'earliest', creditBytes: 20_000 })[Symbol.asyncIterator]();
    seen.push(String((await time.until(iterator.next())).value!.value));
    await time.advance(2_000);
    const sent = one.bytesSent + two.bytesSent + three.bytesSent;
    expect(sent).toBeLessThan(60_000);
    while (seen.length < 100) seen.push(String((await time.until(iterator.next())).value!.value));
    expect(seen).toEqual(orders.values);
    await time.until(iterator.return!(undefined));
    await time.advance(100);
    expect(one.openStreams + two.openStreams + three.openStreams).toBe(0);
  });

  test('reconnects do not grow the memory of a tail whose reader releases nothing', async () => {
    const { time, network, client } = await setUp();
    for (let i = 0; i < 60; i++) await time.until(client.append('orders', { value: 'x'.repeat(10_000) }));
    const held: TailBatches[] = [];
    const subscription = client
      .tailBatches('orders', { from: 'earliest', creditBytes: 50_000 })
      .subscribe((chunk) => held.push(chunk));
    for (let i = 0; i < 10; i++) {
      await time.advance(500);
      for (const node of [1, 2, 3]) network.reset('client', `node-${node}`);
    }
    const bytes = held.reduce((sum, chunk) => sum + chunk.batches.length, 0);
    expect(bytes).toBeGreaterThanOrEqual(50_000);
    expect(bytes).toBeLessThanOrEqual(2 * 50_000 + 20_000);
    // Once the batches are released, every record arrives exactly once.
    for (let at = 0; at < held.length; at++) {
      held[at].release();
      await time.advance(500);
    }
    const starts = held.map((chunk) => chunk.nextOffset);
    expect(starts.at(-1)).toBe(63);
    expect(starts).toEqual([...new Set(starts)].sort((a, b) => a - b));
    subscription.unsubscribe();
  });

  test('a trimmed offset and an unknown topic end a tail with an error', async () => {
    const { time, client, orders } = await setUp();
    for (const value of ['a', 'b', 'c']) await time.until(client.append('orders', { value }));
    orders.trimBefore(asOffset(5));
    const gone = follow(client, { from: 2 });
    const earliest = follow(client, { from: 'earliest' });
    const nowhere = follow(client, {}, 'nowhere');
    await time.advance(500);
    expect(gone.error).toMatchObject({ code: 'offset-out-of-range' });
    expect(valuesOf(earliest.records)).toEqual(['c']);
    expect(earliest.error).toBeNull();
    expect(nowhere.error).toMatchObject({ code: 'unknown-topic' });
    earliest.stop();
  });

  test('fetch returns the records from an offset on', async () => {
    const { time, client } = await setUp();
    await time.until(
      client.append(
        'orders',
        ['a', 'b', 'c'].map((value) => ({ value })),
      ),
    );
    const fetched = await time.until(client.fetch('orders', { from: 4 }));
    expect(valuesOf(fetched.records)).toEqual(['b', 'c']);
    expect(fetched.nextOffset).toBe(6);
  });

  test('fetch from 0 starts at the first offset of a trimmed log', async () => {
    const { time, client, orders } = await setUp();
    for (const value of ['a', 'b', 'c']) await time.until(client.append('orders', { value }));
    orders.trimBefore(asOffset(4));
    const fetched = await time.until(client.fetch('orders', { from: 0 }));
    expect(valuesOf(fetched.records)).toEqual(['b', 'c']);
    expect(await time.until(errorOf(client.fetch('orders', { from: 1 })))).toMatchObject({
      code: 'offset-out-of-range',
    });
  });
});
