import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Injectable } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import {
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  context,
  createTraceState,
  propagation,
  trace,
} from '@opentelemetry/api';
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import { z } from 'zod';
import type { ConsumeOptions, RecordHandler, RecordOf, TailRecord, TidelineClient } from '#client';
import { OnRecord, TidelineModule } from '#client/nest';
import { events, fold, topic } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';

const notes = topic('notes', { value: z.string() });
const teams = topic('teams', { value: z.object({}) });
const seats = topic('seats', {
  value: z.object({ of: z.string().nullable(), for: z.string().nullable() }),
  belongsTo: { of: teams, for: { topic: teams, onDelete: 'null' } },
});
const visits = topic('visits', { events: { came: z.string() } });
const names = fold(visits, { name: 'names', version: 1, initial: '', on: { came: (_, name) => name } });
const greetings = topic('greetings', { events: { sent: z.string() } });
const greeter = events(visits)
  .fold<number, string>({ initial: 0, on: (count, name, { emit }) => (emit(String(name)), count + 1) })
  .map((name) => `dear ${name}`)
  .to(greetings, { name: 'greeter', version: 1, type: 'sent' });

const exporter = new InMemorySpanExporter();
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
const unregister = (): void => [trace, context, propagation].forEach((api) => api.disable());

let node: TestNode;
let client: TidelineClient;
beforeAll(async () => {
  node = await startTestNode({ views: [notes, seats, visits, names, greetings, greeter], topics: ['failed'] });
  ({ client } = node);
  await client.append('default', { value: 'before the SDK' }, { idempotencyKey: 'early' });
  provider.register();
});
afterAll(async () => {
  unregister();
  await node.stop();
});

const activeTrace = (): string | undefined => trace.getActiveSpan()?.spanContext().traceId;
/** Resolves with the id of the request's trace. */
const request = (work: () => Promise<unknown>): Promise<string> =>
  trace.getTracer('test').startActiveSpan('request', async (span) => {
    await work().finally(() => span.end());
    return span.spanContext().traceId;
  });
const spansOf = (traceId: string | undefined) =>
  exporter.getFinishedSpans().filter((span) => span.spanContext().traceId === traceId);
const headerOf = ({ headers }: TailRecord, wanted: string): string[] =>
  headers.flatMap(({ name, value }) => (name === wanted ? String(value) : []));
const recordsOf = async (name: string): Promise<readonly TailRecord[]> =>
  (await client.fetch(name, { from: 0 })).records;
const newTopic = async (name: string): Promise<string> => (await client.createTopic(name)).name;
/** Consumes until the handler has returned so many times. */
const consume = (name: string, count: number, handler: RecordHandler, options?: Partial<ConsumeOptions>) => {
  const stop = new AbortController();
  return client.consume(name, { group: name, signal: stop.signal, ...options }, async (...args) => {
    await handler(...args);
    if (--count === 0) stop.abort();
  });
};

test('without an SDK a record has no header, and its retry with one is recognised', async () => {
  await request(() => client.append('default', { value: 'before the SDK' }, { idempotencyKey: 'early' }));
  expect(await recordsOf('default')).toMatchObject([{ headers: [] }]);
});

test("each record reaches its consumer in its own caller's trace, although callers share batches and rounds", async () => {
  const writes: Record<string, (value: string) => Promise<unknown>> = {
    set: (value) => client.topic(notes).set(value, value),
    conditional: (value) => client.topic(notes).set(value, value, { ifAbsent: true }),
    update: (value) => client.topic(notes).update('shared', () => value, { idempotencyKey: value }),
    append: (value) => client.append('notes', { key: value, value: JSON.stringify(value) }),
    idempotent: (value) =>
      client.append('notes', { key: value, value: JSON.stringify(value) }, { idempotencyKey: value }),
    send: (value) =>
      new Promise((done) => client.send('notes', { key: value, value: JSON.stringify(value) }, {}, done)),
    commands: (value) => client.topic(notes).transaction({ commands: [{ key: value, value }] }),
    transaction: (value) => client.transaction((tx) => (tx.set(notes, value, value), tx.set('default', value, ''))),
  };
  const calls = Object.entries(writes).flatMap(([kind, write]) =>
    [`${kind} 1`, `${kind} 2`].map(async (value) => [value, await request(() => write(value))] as const),
  );
  const sent = Object.fromEntries(await Promise.all(calls));
  const seen: Record<string, unknown> = {};
  await request(() => consume('notes', calls.length, ({ value }) => (seen[JSON.parse(String(value))] = activeTrace())));
  expect(seen).toEqual(sent);

  const [send, parent, process] = spansOf(sent['set 1']);
  const common = { 'messaging.system': 'tideline', 'messaging.destination.name': 'notes' };
  expect([send.name, send.kind, send.parentSpanContext?.spanId]).toEqual([
    'send notes',
    SpanKind.PRODUCER,
    parent.spanContext().spanId,
  ]);
  expect(send.attributes).toEqual({
    ...common,
    'messaging.operation.name': 'send',
    'messaging.operation.type': 'send',
  });
  expect([process.name, process.kind, process.parentSpanContext?.spanId]).toEqual([
    'process notes',
    SpanKind.CONSUMER,
    send.spanContext().spanId,
  ]);
  expect(process.attributes).toMatchObject({
    ...common,
    'messaging.consumer.group.name': 'notes',
    'messaging.destination.partition.id': '0',
  });
  for (const traceId of Object.values(sent)) expect(spansOf(traceId)).toHaveLength(3);
});

test('a trace goes from decide through a stream with a state to @OnRecord, and on into its transaction', async () => {
  const visit = (name: string) =>
    request(() => client.view(names).decide('door', () => ({ type: 'came', value: name })));
  const [ann, bob] = await Promise.all(['ann', 'bob'].map(visit));
  const mails = await newTopic('mails');
  @Injectable()
  class Mailer {
    @OnRecord(greetings, { group: 'mailer' })
    mail({ value }: RecordOf<typeof greetings>): Promise<void> {
      return client.transaction((tx) => tx.append(mails, { value }));
    }
  }
  await node.drained();
  const imports = [TidelineModule.forRoot({ addresses: [node.address] })];
  const app = await (await Test.createTestingModule({ imports, providers: [Mailer] }).compile()).init();
  await node.caughtUp('mailer').finally(() => app.close());
  expect((await recordsOf(mails)).map((mail) => [String(mail.value), headerOf(mail, 'traceparent')])).toEqual([
    ['dear ann', [expect.stringContaining(ann)]],
    ['dear bob', [expect.stringContaining(bob)]],
  ]);
  expect(spansOf(bob).map(({ name }) => name)).toEqual(['send visits', 'request', 'send mails', 'process greetings']);
});

test('a retry under an idempotency key takes effect once, from any span or none, and another request conflicts', async () => {
  const name = await newTopic('retried');
  const append = (value: string) =>
    client.append(name, [{ value }, { value: value.repeat(300) }], { idempotencyKey: 'a' });
  const commands = () =>
    client.transaction(name, { commands: [{ key: 'n', op: { name: 'incr', args: [] } }], idempotencyKey: 'b' });
  for (let i = 0; i < 2; i++) await request(() => append('x').then(commands));
  await expect(append('y')).rejects.toMatchObject({ code: 'idempotency-conflict' });
  unregister();
  await append('x')
    .then(commands)
    .finally(() => provider.register());
  expect((await recordsOf(name)).map((record) => headerOf(record, 'traceparent').length)).toEqual([1, 1, 1]);
});

test("each attempt has a span with its error, and a dead letter stays in the record's trace", async () => {
  const name = await newTopic('failing');
  const traceId = await request(() => client.append(name, { value: 'bad' }));
  await client.append(name, { value: 'good' });
  const failures = { retries: 1, backoffMs: 0, deadLetterTopic: 'failed', logger: { error: () => undefined } };
  await consume(name, 1, ({ value }) => String(value) === 'bad' && Promise.reject(new RangeError('secret')), failures);
  const failed = ['process failing', { code: SpanStatusCode.ERROR }, 'RangeError'];
  expect(
    spansOf(traceId)
      .slice(2)
      .map((span) => [span.name, span.status, span.attributes['error.type']]),
  ).toEqual([failed, failed, ['send failed', { code: SpanStatusCode.UNSET }, undefined]]);
  expect(headerOf((await recordsOf('failed'))[0], 'traceparent')).toEqual(
    headerOf((await recordsOf(name))[0], 'traceparent'),
  );

  const refused = await request(() => client.set(name, 'k', '', { ifPresent: true }).catch(() => undefined));
  expect(spansOf(refused)[0].attributes['error.type']).toBe('condition-failed');
  expect(spansOf(refused)[0].status.message).toMatch(/^(\w+ failing: )?the condition of the write did not hold$/);
});

test('a query has a span without its conditions, also in a transaction and when it is refused', async () => {
  const name = await newTopic('asked');
  await client.set(name, 'secret', '{"mail":"secret"}');
  const traceId = await request(async () => {
    await client.view(name).find({ where: { $key: 'secret', mail: 'secret' } });
    await client.transaction((tx) => tx.first(name, { $key: 'secret' }));
    await client.find(name, { where: { secret: undefined as never } }).catch(() => undefined);
  });
  const spans = spansOf(traceId).filter(({ kind }) => kind === SpanKind.CLIENT);
  const common = { 'db.system.name': 'tideline', 'db.operation.name': 'find', 'db.collection.name': name };
  const found = ['find asked', { ...common, 'db.response.returned_rows': 1 }, undefined];
  expect(spans.map((span) => [span.name, span.attributes, span.status.message])).toEqual([
    found,
    found,
    ['find asked', { ...common, 'error.type': 'bad-request' }, 'the request is not well formed'],
  ]);
});

test("a live query's first run is in its subscriber's trace, and a later one links to it", async () => {
  const name = await newTopic('followed');
  const traces: (string | undefined)[] = [];
  const traceId = await request(async () => {
    const totals = client.live(async () => {
      traces.push(activeTrace());
      if ((await client.find(name)).total > 0) throw new RangeError('secret');
    });
    const follow = async (): Promise<void> => {
      for await (const _ of totals) await client.set(name, 'k', '1');
    };
    await expect(follow()).rejects.toThrow(RangeError);
  });
  const [[find, first], [, last]] = [spansOf(traceId), spansOf(traces.at(-1))];
  expect([find.name, find.parentSpanContext?.spanId]).toEqual(['find followed', first.spanContext().spanId]);
  expect([first.name, first.attributes]).toEqual(['live', { 'tideline.live.dropped': false }]);
  expect([last.name, last.parentSpanContext, last.links[0].context.traceId]).toEqual(['live', undefined, traceId]);
  expect([last.attributes['error.type'], last.status]).toEqual(['RangeError', { code: SpanStatusCode.ERROR }]);
});

test("a user's headers win, a trace's state and sampling pass, and an invalid header begins a new trace", async () => {
  const name = await newTopic('own');
  const [traceId, spanId] = ['a'.repeat(32), 'b'.repeat(16)];
  const given = [
    `00-${traceId}-${spanId}-01`,
    `01-${traceId}-${spanId}-01-more`,
    `00-${traceId}-${spanId}-01-more`,
    'nonsense',
  ];
  await request(() =>
    client.append(
      name,
      given.map((traceparent) => ({ value: '', headers: { traceparent } })),
    ),
  );
  const unsampled = { traceId, spanId, traceFlags: 0, traceState: createTraceState('shop=1') };
  await context.with(trace.setSpanContext(ROOT_CONTEXT, unsampled), () => client.set(name, 'k', ''));
  const seen: unknown[] = [];
  const consumer = await request(() =>
    consume(name, 5, () => {
      const { traceFlags, traceState } = trace.getActiveSpan()!.spanContext();
      seen.push([activeTrace() === traceId, traceFlags, traceState?.serialize()]);
    }),
  );
  expect(seen).toEqual([
    [true, 1, undefined],
    [true, 1, undefined],
    [false, 1, undefined],
    [false, 1, undefined],
    [true, 0, 'shop=1'],
  ]);
  expect(spansOf(consumer)).toHaveLength(1);
  expect((await recordsOf(name)).slice(0, 4).map((record) => headerOf(record, 'traceparent'))).toEqual(
    given.map((text) => [text]),
  );
});

test("the records of a cascade and of deleteMany are in their cause's trace", async () => {
  for (const remove of [() => client.del('teams', 'red'), () => client.deleteMany('teams', { all: true })]) {
    await client.topic(teams).set('red', {});
    await client.topic(seats).set('gone', { of: 'red', for: null });
    await client.topic(seats).set('kept', { of: null, for: 'red' });
    const traceId = await request(remove);
    const traces = (await recordsOf('seats'))
      .slice(-2)
      .map((record) => headerOf(record, 'traceparent').join().split('-')[1]);
    expect(traces).toEqual([traceId, traceId]);
  }
});

test('a record at its limit is written without a trace', async () => {
  const name = await newTopic('full');
  const { offset } = await client.set(name, 'k', Buffer.alloc(client.cluster.recordBytesMax! - 1));
  await client.append(name, { value: '', headers: { long: 'x'.repeat(16_360) } }, { idempotencyKey: 'long' });
  const last = await client.fetch(name, { from: offset + 1 });
  const [first] = (await client.fetch(name, { from: offset })).records;
  expect([first, ...last.records].map(({ headers }) => headers.length)).toEqual([0, 1]);
});
