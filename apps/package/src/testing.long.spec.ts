import { once } from 'node:events';
import { connect } from 'node:net';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { json, type ConsumeOptions, type RecordHandler, type TailRecord } from '#client';
import { Apply, View, count, events } from '#views';
import { startTestNode, type TestNode } from './testing.js';

let node: TestNode;
beforeAll(async () => {
  node = await startTestNode({ topics: ['carts:2+archive', 'dead'] });
});
afterAll(() => node.stop());

const recordsOf = async (topic: string): Promise<readonly TailRecord[]> =>
  (await node.client.fetch(topic, { from: 0 })).records;

describe('a test node', () => {
  test('expires at once what is due after an advance, and nothing else', async () => {
    const { client } = node;
    await client.set('carts', 'soon', 'tea', { ttlMs: 30 * 60_000 });
    await client.set('carts', 'late', 'rice', { ttlMs: 60 * 60_000 });
    await node.advance('29m');
    expect(await client.get('carts', 'soon')).not.toBeNull();
    await node.advance(60_000);
    expect(await client.get('carts', 'soon', { consistency: 'stale' })).toBeNull();
    expect((await client.archive('carts').next()).value?.keyText()).toBe('soon');
    expect((await client.get('carts', 'late'))?.text()).toBe('rice');
    await client.set('carts', 'brief', 'salt', { ttlMs: 50 });
    await node.advance('50ms');
    expect(await client.get('carts', 'brief')).toBeNull();
    await expect(node.advance('soon')).rejects.toMatchObject({ code: 'bad-request' });
  });

  test('forgets an idempotency key after an advance of five minutes', async () => {
    const append = () => node.client.append('carts', { key: 'daily', value: 'run' }, { idempotencyKey: 'daily' });
    const first = await append();
    await node.advance('4m');
    expect(await append()).toEqual(first);
    await node.advance('1m');
    expect(await append()).not.toEqual(first);
  });

  test('sees a group caught up although the log ends with a rejected write, or is empty', async () => {
    const { client } = node;
    await client.createTopic('locks', { partitions: 2 });
    await client.set('locks', 'a', 'me');
    await expect(client.set('locks', 'a', 'you', { ifAbsent: true })).rejects.toMatchObject({
      code: 'condition-failed',
    });
    const stopping = new AbortController();
    const seen: string[] = [];
    const ended = client.consume('locks', { group: 'locks', signal: stopping.signal }, ({ value }) =>
      seen.push(String(value)),
    );
    await node.caughtUp('locks', { timeoutMs: 20_000 }).finally(() => stopping.abort());
    await ended;
    expect(seen).toEqual(['me']);
  });

  test('listens at its Kafka and gRPC ports', async () => {
    expect(new Set([node.kafkaPort, node.grpcPort, node.redisPort, node.nestPort]).size).toBe(4);
    for (const port of [node.kafkaPort, node.grpcPort]) {
      const socket = connect(port, '127.0.0.1');
      await once(socket, 'connect');
      socket.destroy();
    }
  });

  test.each([
    ['orders:2', 'which has 2 partitions'],
    ['other', 'there is no topic orders'],
  ])('with the topic %s does not start, and says why its view is rejected', async (topic, reason) => {
    @View({ topic: 'orders', name: 'revenue', version: 1, key: () => 'ann' })
    class Revenue {
      @Apply()
      any(): number {
        return 1;
      }
    }
    const started = startTestNode({ topics: [topic], views: [Revenue], options: { 'log-level': 'fatal' } });
    await expect(started).rejects.toMatchObject({ code: 'bad-option', message: expect.stringContaining(reason) });
  });
});

describe('a consumer whose handler fails', () => {
  /** Consumes a new topic that has the records `bad` and `good`, in a group of the same name. */
  const consuming = async (group: string, options: Partial<ConsumeOptions>, handler: RecordHandler) => {
    await node.client.createTopic(group);
    const [{ firstOffset }] = await node.client.append(group, [
      { key: 'bad', type: 'placed', value: json({}), headers: { trace: 't1' }, ttlMs: 60_000 },
      { key: 'good', value: '1' },
    ]);
    const lines: string[] = [];
    const logger = { error: (line: string): void => void lines.push(line) };
    const stopping = new AbortController();
    const ended = node.client.consume(group, { group, logger, signal: stopping.signal, ...options }, handler);
    return { firstOffset, lines, ended, stop: () => (stopping.abort(), ended) };
  };
  const failAtBad: RecordHandler = ({ key }) => {
    if (String(key) === 'bad') throw new Error('no items');
  };

  test('rejects by default, and names the record', async () => {
    const { ended, lines, firstOffset } = await consuming('plain', {}, failAtBad);
    await expect(ended).rejects.toThrow(/^no items$/);
    expect(lines).toEqual([
      `group plain failed at topic plain, partition 0, offset ${firstOffset}, key "bad" (attempt 1): no items`,
    ]);
    await expect(node.caughtUp('plain', { timeoutMs: 0 })).rejects.toMatchObject({ code: 'timeout' });
  });

  test('retries with growing pauses, and applies the record’s transaction once', async () => {
    let attempts = 0;
    const options = { retries: Infinity, backoffMs: 1, backoffMsMax: 3 };
    const { lines, stop } = await consuming('flaky', options, async (_record, { transaction }) => {
      await transaction('default', { commands: [{ key: 'sum', op: { name: 'incrby', args: [5] } }] });
      if (++attempts <= 3) throw new Error('busy');
    });
    await node.caughtUp('flaky');
    await stop();
    expect(lines.map((line) => /again in (\d+) ms/.exec(line)?.[1])).toEqual(['1', '2', '3']);
    expect((await node.client.get('default', 'sum'))?.text()).toBe('10');
  });

  test('moves the record to the dead-letter topic after the last attempt, and goes on', async () => {
    const { firstOffset, stop } = await consuming(
      'hopeless',
      { retries: 1, backoffMs: 1, deadLetterTopic: 'dead' },
      failAtBad,
    );
    await node.caughtUp('hopeless');
    await stop();
    const letters = await recordsOf('dead');
    expect(letters).toMatchObject([
      { key: Buffer.from('bad'), value: Buffer.from('{}'), type: 'placed', ttlMs: undefined },
    ]);
    expect(Object.fromEntries(letters[0].headers.map(({ name, value }) => [name, String(value)]))).toMatchObject({
      trace: 't1',
      'dead-letter-group': 'hopeless',
      'dead-letter-topic': 'hopeless',
      'dead-letter-partition': '0',
      'dead-letter-offset': String(firstOffset),
      'dead-letter-attempts': '2',
      'dead-letter-error': 'no items',
    });
  });

  test('stops during a pause, and leaves the record to the next member', async () => {
    const first = await consuming('paused', { retries: 1, backoffMs: 30_000 }, (record, context) => {
      setImmediate(first.stop);
      return failAtBad(record, context);
    });
    await first.ended;
    const again = node.client.consume('paused', { group: 'paused', logger: { error: () => undefined } }, failAtBad);
    await expect(again).rejects.toThrow('no items');
  });

  test.each([
    [{ deadLetterTopic: 'missing' }, 'unknown-topic'],
    [{ deadLetterTopic: 'default' }, 'bad-option'],
    [{ retries: -1 }, 'bad-option'],
    [{ group: undefined }, 'bad-option'],
  ])('does not start with %j', async (options, code) => {
    const all = { group: 'never', ...options } as ConsumeOptions;
    await expect(node.client.consume('default', all, failAtBad)).rejects.toMatchObject({ code });
  });
});

describe('the client’s methods', () => {
  test('take text, numbers, JSON and the records of a tail alike', async () => {
    const { client } = node;
    await client.createTopic('kinds');
    await client.command('kinds', 'h', 'hset', ['a', json({ n: 1 })]);
    await client.append('kinds', { key: 'h', op: { name: 'hset', args: ['b', 2] } });
    client.send('kinds', { key: 'sent', value: json([1]), headers: { trace: 't' } }, {}, () => undefined);
    await client.flush();
    await client.createTopic('copies');
    await client.append('copies', await recordsOf('kinds'));
    expect((await client.get('copies', 'sent'))?.json()).toEqual([1]);
    for (const [field, value] of [
      ['a', '{"n":1}'],
      ['b', '2'],
    ])
      expect(String((await client.command('copies', 'h', 'hget', [field])).result)).toBe(value);
  });

  test('name the right way for what they would misread, and write nothing', async () => {
    await node.client.createTopic('untouched');
    const client = node.client as unknown as Record<string, (...args: unknown[]) => Promise<unknown>>;
    const mistakes: [string, unknown[], string][] = [
      ['set', ['k', { a: 1 }], 'json(value)'],
      ['set', ['k', 0], 'json(value)'],
      ['set', ['k', undefined], 'the value is undefined'],
      ['set', [7, 'v'], 'String(id)'],
      ['get', [7], 'String(id)'],
      ['del', [undefined], 'the key is undefined'],
      ['set', ['k', 'v', { ttl: '5m' }], '`ttlMs`'],
      ['set', ['k', 'v', { idempotencyKey: 'i' }], '`append`'],
      ['append', [{ customer: 'ann' }], 'json(event)'],
      ['append', ['text'], '{ key, value }'],
      ['append', [{ key: 'k', value: 'v' }, { ifAbsent: true }], '`transaction`'],
      ['append', [{ key: 'k', value: 'v', ifOffset: 3 }], '`transaction`'],
      ['append', [{ key: 'k', value: 'v', headers: { n: 1 } }], 'the header n is a number'],
      ['command', ['k', 'rpush', [{ a: 1 }]], 'json(value)'],
    ];
    for (const [method, args, advice] of mistakes) {
      const message = expect.stringContaining(advice);
      await expect(client[method]('untouched', ...args)).rejects.toMatchObject({ code: 'bad-request', message });
    }
    expect(await recordsOf('untouched')).toEqual([]);
  });
});

test('a test node refuses a certificate, which its own client could not verify', async () => {
  const options = { 'tls-cert': 'node.pem', 'tls-key': 'node.key' };
  await expect(startTestNode({ options })).rejects.toMatchObject({ code: 'bad-option' });
});

test.each([
  ['of old events that are still on their way', 7 * 86_400_000, '1m'],
  ['that the records of other timers set', 0, '2h'],
])('an advance runs the timers %s', async (_timers, ageMs, duration) => {
  const gapMs = 30 * 60_000;
  const days = events<{ user: string }>('clicks')
    .keyBy(({ user }) => user)
    .to('by-user', { name: 'by-user', version: 1 })
    .sessions(gapMs, { n: count() })
    .to('visits', { name: 'visits', version: 1 })
    .sessions(gapMs, { n: count() })
    .to('days', { name: 'days', version: 1 });
  const own = await startTestNode({ topics: ['clicks:4', 'by-user:4', 'visits:1', 'days:1'], views: [days] });
  try {
    const timestamp = own.clock.wallMs() - ageMs;
    const clickOf = (n: number) => ({ key: `page-${n}`, value: json({ user: `user-${n % 20}` }), timestamp });
    await own.client.append(
      'clicks',
      Array.from({ length: 200 }, (_, n) => clickOf(n)),
    );
    await own.advance(duration);
    expect((await own.client.fetch('days', { from: 0 })).records).toHaveLength(20);
  } finally {
    await own.stop();
  }
});
