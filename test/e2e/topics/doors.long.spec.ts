import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { status } from '@grpc/grpc-js';
import { ClientTCP } from '@nestjs/microservices';
import { type } from 'arktype';
import { Redis } from 'ioredis';
import kafkajs from 'kafkajs';
import { firstValueFrom } from 'rxjs';
import * as v from 'valibot';
import { z } from 'zod';
import type { Transaction } from '#client';
import { hiddenKey, type TidelineError } from '#kernel';
import { topic } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { GrpcClient } from '../grpc/grpc-client.js';

const value = z.object({ n: z.int().positive(), plan: z.string().default('free') });
const TOPICS = [
  topic('valibot', { value: v.object({ n: v.pipe(v.number(), v.integer(), v.minValue(1)) }) }),
  topic('arktype', { value: type({ n: 'number.integer > 0' }) }),
  ...['zod', 'default', 'shared', 'effects', 'strict-letters'].map((name) => topic(name, { value })),
  topic('usage', { events: { used: value, '<b>': z.object({ n: z.int().describe('<script>') }) } }),
  topic('trusting', { value, check: 'client' }),
  topic('opaque', { value: z.custom<string>((given) => given !== null) }),
  topic('sessions', { value, expiredTo: 'ended' }),
  topic('ended', { value: z.string() }),
  topic('invoices', { value: z.object({ n: z.int(), at: z.number().default(() => Date.now()) }) }),
];
/** Spaces and a field that the schemas do not know, which the node must keep. */
const GOOD = '{ "n": 1, "more": true }';
const BAD = '{"n":-1}';

let node: TestNode;
let redis: Redis;
beforeAll(async () => {
  node = await startTestNode({ topics: ['plain'], views: TOPICS });
  redis = new Redis(node.redisPort, '127.0.0.1');
});
afterAll(async () => {
  redis.disconnect();
  await node.stop();
});

const stored = async (view: string, key: string): Promise<string | null> =>
  (await node.client.get(view, key))?.value.toString() ?? null;
const errorOf = (call: Promise<unknown>): Promise<TidelineError | null> =>
  call.then(
    () => null,
    (error: TidelineError) => error,
  );
const rest = async (method: string, path: string, body: unknown, headers: Record<string, string> = {}) => {
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  const response = await fetch(`${node.url}/v1${path}`, {
    method,
    body: text,
    headers: { 'content-type': 'application/json', ...headers },
  });
  return { status: response.status, ...(JSON.parse((await response.text()) || '{}') as object) };
};

describe.each(['zod', 'valibot', 'arktype'])('a topic that is declared with %s', (name) => {
  const named = (key: string): unknown => expect.stringContaining(`topic ${name}, key "${key}", field n: `);

  test('takes good values over REST as they are, and refuses a request with a bad one', async () => {
    expect(await rest('PUT', `/views/${name}/entries/rest`, GOOD)).toMatchObject({ status: 200 });
    for (const headers of [{}, { 'if-match': '*' }, { 'idempotency-key': 'once' }] as Record<string, string>[]) {
      expect(await rest('PUT', `/views/${name}/entries/rest`, BAD, headers)).toMatchObject({
        status: 422,
        code: 'invalid-value',
        outcome: 'rejected',
        detail: named('rest'),
        details: { topic: name, key: 'rest', field: 'n' },
      });
    }
    const records = [
      { key: 'rest', value: { n: 2 } },
      { key: 'second', value: {} },
    ];
    expect(await rest('POST', `/topics/${name}/records`, { records })).toMatchObject({
      status: 422,
      detail: named('second'),
    });
    expect(await rest('POST', `/views/${name}/transactions`, { commands: records })).toMatchObject({ status: 422 });
    expect(await stored(name, 'rest')).toBe(GOOD);
  });

  test('refuses a bad value of Nest TCP, gRPC and the native client', async () => {
    const tcp = new ClientTCP({ host: '127.0.0.1', port: node.nestPort });
    const grpc = new GrpcClient(node.grpcPort);
    try {
      const set = (given: unknown) =>
        firstValueFrom(tcp.send({ cmd: 'set' }, { view: name, key: 'tcp', value: given }));
      await set({ n: 1 });
      expect(await errorOf(set({ n: 0 }))).toMatchObject({ code: 'invalid-value', message: named('tcp') });
      await grpc.call('Put', { view: name, key: 'grpc', value: Buffer.from(GOOD) });
      const bad = { key: 'grpc', value: Buffer.from(BAD) };
      const refused = { code: status.INVALID_ARGUMENT, details: named('grpc') };
      expect(await errorOf(grpc.call('Put', { view: name, ...bad }))).toMatchObject(refused);
      expect(await errorOf(grpc.call('Append', { topic: name, records: [bad] }))).toMatchObject(refused);
    } finally {
      tcp.close();
      grpc.close();
    }
    expect(await errorOf(node.client.set(name, 'native', BAD))).toMatchObject({
      code: 'invalid-value',
      message: named('native'),
    });
    const values = await Promise.all(['tcp', 'grpc', 'native'].map((key) => stored(name, key)));
    expect(values).toEqual(['{"n":1}', GOOD, null]);
  });
});

test('a topic of values refuses a record without a key at every door, and a topic of events takes it', async () => {
  const message = expect.stringContaining('topic zod: the record has no key');
  const refused = await rest('POST', '/topics/zod/records', { records: [{ value: { n: 1 } }] });
  expect(refused).toMatchObject({ status: 422, detail: message });
  for (const given of [GOOD, null])
    expect(await errorOf(node.client.append('zod', { value: given }))).toMatchObject({
      code: 'invalid-value',
      message,
    });
  const tcp = new ClientTCP({ host: '127.0.0.1', port: node.nestPort });
  const grpc = new GrpcClient(node.grpcPort);
  const kafka = new kafkajs.Kafka({ brokers: [`127.0.0.1:${node.kafkaPort}`], logLevel: kafkajs.logLevel.NOTHING });
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner });
  try {
    const appended = firstValueFrom(tcp.send({ cmd: 'append' }, { topic: 'zod', records: [{ value: { n: 1 } }] }));
    expect(await errorOf(appended)).toMatchObject({ message });
    const records = [{ value: Buffer.from(GOOD) }];
    expect(await errorOf(grpc.call('Append', { topic: 'zod', records }))).toMatchObject({ details: message });
    await producer.connect();
    expect(await errorOf(producer.send({ topic: 'zod', messages: records }))).toMatchObject({ type: 'INVALID_RECORD' });
  } finally {
    tcp.close();
    grpc.close();
    await producer.disconnect();
  }
  expect(await node.client.append('usage', { type: 'used', value: GOOD })).toHaveLength(1);
  await node.client.set('default', 'cleared', GOOD);
  await redis.flushdb();
  expect(await stored('default', 'cleared')).toBeNull();
});

test('every door refuses a value that lacks a generated field, and names the field', async () => {
  const message = expect.stringContaining('topic invoices, key "k", field at: the schema generates it');
  const tcp = new ClientTCP({ host: '127.0.0.1', port: node.nestPort });
  const grpc = new GrpcClient(node.grpcPort);
  const kafka = new kafkajs.Kafka({ brokers: [`127.0.0.1:${node.kafkaPort}`], logLevel: kafkajs.logLevel.NOTHING });
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner });
  const record = { key: 'k', value: Buffer.from(GOOD) };
  try {
    expect(await rest('PUT', '/views/invoices/entries/k', GOOD)).toMatchObject({ status: 422, detail: message });
    const set = firstValueFrom(tcp.send({ cmd: 'set' }, { view: 'invoices', key: 'k', value: { n: 1 } }));
    expect(await errorOf(set)).toMatchObject({ message });
    expect(await errorOf(grpc.call('Put', { view: 'invoices', ...record }))).toMatchObject({ details: message });
    await producer.connect();
    const sent = producer.send({ topic: 'invoices', messages: [record] });
    expect(await errorOf(sent)).toMatchObject({ type: 'INVALID_RECORD' });
  } finally {
    tcp.close();
    grpc.close();
    await producer.disconnect();
  }
  expect(await errorOf(node.client.set('invoices', 'k', GOOD))).toMatchObject({ message });
  expect((await node.client.validate('invoices', [record]))!.get(0)).toMatchObject({ message });
  expect(await stored('invoices', 'k')).toBeNull();
  await node.client.set('invoices', 'k', '{"n":1,"at":5}');
});

describe('the native client', () => {
  test('fails only the calls with a bad record, and keeps the order of the others, also in pipelined batches', async () => {
    const isBad = (n: number): boolean => n % 7 === 3 || (n > 1000 && n < 1400);
    const calls: Promise<TidelineError | null>[] = [];
    for (let n = 1; n <= 2000; n++) {
      calls.push(
        errorOf(node.client.set('shared', `k${n}`, JSON.stringify({ n: isBad(n) ? -n : n, pad: 'x'.repeat(400) }))),
      );
      if (n % 100 === 0) await new Promise(setImmediate);
    }
    const numbers = calls.map((_, i) => i + 1);
    const errors = await Promise.all(calls);
    expect(errors.map((error) => error && `${error.code} ${error.outcome} ${String(error.details['key'])}`)).toEqual(
      numbers.map((n) => (isBad(n) ? `invalid-value rejected k${n}` : null)),
    );
    await node.client.set('shared', 'last', GOOD);
    const keys: string[] = [];
    for await (const { key } of node.client.tail('shared', { from: 'earliest' })) {
      if (String(key) === 'last') break;
      keys.push(String(key));
    }
    expect(keys).toEqual(numbers.filter((n) => !isBad(n)).map((n) => `k${n}`));
    await node.client.flush();
  });

  test('has a transaction with a bad value refused as a whole, while its neighbours get their own results', async () => {
    const transaction = (key: string, given: string) =>
      node.client.transaction('effects', {
        conditions: [{ key, ifAbsent: true }],
        commands: [
          { key: `${key}/first`, value: GOOD },
          { key, value: given },
        ],
      });
    const errors = await Promise.all(
      [transaction('a', GOOD), transaction('b', BAD), transaction('a', GOOD)].map(errorOf),
    );
    expect(errors.map((error) => error?.code)).toEqual([undefined, 'invalid-value', 'condition-failed']);
    expect([await stored('effects', 'a'), await stored('effects', 'b/first')]).toEqual([GOOD, null]);
  });

  test('needs a declared type for an event, and JSON', async () => {
    const append = async (record: { type?: string; value: string | null }) =>
      (await errorOf(node.client.append('usage', { key: 'k', ...record })))?.message;
    expect(await append({ type: 'used', value: GOOD })).toBeUndefined();
    expect(await append({ value: null })).toBeUndefined();
    expect(await append({ value: GOOD })).toBe('topic usage, key "k": an event has one of the types used, <b>');
    expect(await append({ type: 'constructor', value: GOOD })).toMatch(/an event has one of the types/);
    expect(await append({ type: 'used', value: null })).toMatch(/event "used": Invalid input/);
    expect(await append({ type: 'used', value: 'text' })).toMatch(/the value is not JSON text/);
  });

  test('may write anything to other topics, and with check: client', async () => {
    for (const name of ['plain', 'trusting']) {
      await node.client.set(name, 'k', BAD);
      expect(await stored(name, 'k')).toBe(BAD);
    }
  });

  test('may keep bookkeeping under hidden keys and under the positions of earlier consumers, but not copy it out', async () => {
    const hidden = hiddenKey('receipts', Buffer.from('k'));
    const conditions = [{ key: 'none', ifAbsent: true }];
    const run = (...commands: Transaction['commands']) =>
      errorOf(node.client.transaction('effects', { conditions, commands }));
    expect(await run({ key: hidden, value: 'x' }, { key: 'consumed/group/7/0', value: '12' })).toBeNull();
    expect(await run({ key: 'consumed/group/7/0', value: BAD })).toMatchObject({ code: 'invalid-value' });
    expect(await run({ key: hidden, op: { name: 'copy', args: ['k'] } })).toMatchObject({ code: 'invalid-value' });
  });

  test('ends a consumer whose dead letter does not fit its declared topic', async () => {
    await node.client.set('plain', 'letter', BAD);
    const logger = { error: () => undefined };
    const options = { group: 'letters', from: 'earliest', deadLetterTopic: 'strict-letters', logger } as const;
    const consumer = node.client.consume('plain', options, () => Promise.reject(new Error('no')));
    expect(await errorOf(consumer)).toMatchObject({ code: 'invalid-value' });
  });
});

test('the cluster appends expired entries without a check', async () => {
  await node.client.set('sessions', 'old', GOOD, { ttlMs: 60_000 });
  await node.advance('2m');
  expect(await stored('ended', 'old')).toBe(GOOD);
});

describe('a Redis client', () => {
  const refusal = async (...[name, ...args]: string[]): Promise<string | undefined> =>
    (await errorOf(redis.call(name, ...args)))?.message;
  const BAD_R = /^ERR topic default, key "r", field n: /;

  test.each([
    'set r ?',
    'set r ? nx',
    'set r ? keepttl get',
    'setex r 100 ?',
    'setnx r ?',
    'getset r ?',
    'mset q ! r ?',
    'msetnx q ! r ?',
  ])('has %s checked', async (command) => {
    const words = (given: string): string[] =>
      command.split(' ').map((word) => ({ '?': given, '!': GOOD })[word] ?? word);
    expect(await refusal(...words(BAD))).toMatch(BAD_R);
    expect(await redis.mget('q', 'r')).toEqual([null, null]);
    expect(await refusal(...words(GOOD))).toBeUndefined();
    expect(await redis.get('r')).toBe(GOOD);
    await redis.del('q', 'r');
  });

  test('may delete entries and change their expiry, and has other commands refused with the reason', async () => {
    await redis.set('r', GOOD);
    for (const command of [
      'incr r',
      'append r x',
      'hset h a b',
      'rename r s',
      'blpop l 1',
      'xadd s * a b',
      'sort l store r',
    ]) {
      const refused = await refusal(...command.split(' '));
      expect([command, refused]).toEqual([
        command,
        expect.stringMatching(/^ERR topic default, .* is refused, because/),
      ]);
    }
    for (const command of ['expire r 100', 'persist r', 'getex r ex 100', 'touch r'])
      expect(await refusal(...command.split(' '))).toBeUndefined();
    expect(await redis.getdel('r')).toBe(GOOD);
  });

  test('loses only the bad command of a pipeline, and a whole MULTI', async () => {
    const piped = await redis.pipeline().set('p1', GOOD).set('r', BAD).set('p2', GOOD).exec();
    expect(piped!.map(([error, reply]) => error?.message ?? reply)).toEqual(['OK', expect.stringMatching(BAD_R), 'OK']);
    expect(await errorOf(redis.multi().set('m', GOOD).set('r', BAD).exec())).toMatchObject({
      message: expect.stringMatching(/^EXECABORT/),
      previousErrors: [{ message: expect.stringMatching(BAD_R) }],
    });
    expect(await redis.mget('p1', 'p2', 'm', 'r')).toEqual([GOOD, GOOD, null, null]);
  });

  test('has the commands of a script checked', async () => {
    const script = 'return redis.call(ARGV[1], KEYS[1], ARGV[2])';
    expect(await refusal('eval', script, '1', 'r', 'set', BAD)).toMatch(BAD_R);
    expect(await refusal('eval', script, '1', 'r', 'append', 'x')).toMatch(/append is refused/);
    expect(await redis.get('r')).toBeNull();
    await redis.eval(script, 1, 'r', 'set', GOOD);
    expect(await redis.get('r')).toBe(GOOD);
  });
});

describe('a Kafka producer', () => {
  test.each([
    ['plain', false, kafkajs.CompressionTypes.None],
    ['compressing', false, kafkajs.CompressionTypes.GZIP],
    ['idempotent', true, kafkajs.CompressionTypes.GZIP],
  ])('that is %s has a batch with a bad record refused, and goes on', async (key, idempotent, compression) => {
    const kafka = new kafkajs.Kafka({ brokers: [`127.0.0.1:${node.kafkaPort}`], logLevel: kafkajs.logLevel.NOTHING });
    const producer = kafka.producer({ idempotent, createPartitioner: kafkajs.Partitioners.DefaultPartitioner });
    const headers = { 'tideline-type': 'used' };
    const send = (...messages: kafkajs.Message[]) => producer.send({ topic: 'usage', compression, messages });
    await producer.connect();
    try {
      await send({ key, value: GOOD, headers });
      for (const bad of [
        { key, value: BAD, headers },
        { key, value: GOOD },
      ])
        expect(await errorOf(send({ key, value: '{"n":2}', headers }, bad))).toMatchObject({ type: 'INVALID_RECORD' });
      expect(await stored('usage', key)).toBe(GOOD);
      await send({ key, value: '{"n":3}', headers });
      expect(await stored('usage', key)).toBe('{"n":3}');
    } finally {
      await producer.disconnect();
    }
  });
});

describe('the documentation', () => {
  test('shows the schemas as text, and says where a validator gives none', async () => {
    const page = await (await fetch(`${node.url}/docs`)).text();
    const sectionOf = (name: string): string => page.split(`<h3><code>${name}</code></h3>`)[1].split('</section>')[0];
    for (const name of ['zod', 'arktype']) expect(sectionOf(name)).toContain('&quot;exclusiveMinimum&quot;: 0');
    expect(sectionOf('valibot')).toContain('The validator, valibot, gives no JSON Schema.');
    expect(sectionOf('opaque')).toContain('The validator, zod, gives no JSON Schema for this schema: ');
    expect(sectionOf('trusting')).toContain('Only typed clients check');
    expect(sectionOf('usage')).toMatch(/type <code>&lt;b&gt;<\/code>.*&lt;script&gt;/s);
    expect(page).not.toContain('<script>');
  });

  test('has them in OpenAPI', async () => {
    expect(await (await fetch(`${node.url}/openapi.json`)).json()).toMatchObject({
      components: {
        schemas: {
          Problem: {},
          'topic.zod': { allOf: [{ required: ['n'], properties: { plan: { default: 'free' } } }] },
          'topic.usage': { oneOf: [{ properties: { type: { const: 'used' }, value: { required: ['n'] } } }, {}] },
        },
      },
    });
  });
});
