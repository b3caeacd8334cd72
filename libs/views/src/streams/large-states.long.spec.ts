import { deepStrictEqual } from 'node:assert/strict';
import { afterEach, describe, expect, test } from '@jest/globals';
import { NO_OFFSET, SeededRng, asLogTime, randomBelow } from '#kernel';
import { DUE_STEP_ITEMS, MapView, blocksOf, encodeErasure, type ViewChange } from '#maps';
import { encodeTimeNote, type RecordInput } from '#wire';
import {
  BLOCK_SIZES,
  BatchSource,
  TINY_BLOCKS,
  restoreMapView,
  snapshotOf,
  withBlocks,
} from '../../../maps/src/testing/index.js';
import { count, countDistinct, events, max, sum, testViews, top, type Events } from '../index.js';
import { encodeDiscard } from '../projection/discard-command.js';
import { projectionMapOptions } from '../projection/indexed-table.js';
import { migrateStates } from '../projection/migration.js';
import { encodeReplay } from '../projection/replay-command.js';
import { PARTNERS_MAX } from './folds.js';
import { STATE_SIZES } from './state-table.js';
import { isTable } from './stored-states.js';
import { columnMover } from './stream-columns.js';
import { StreamDefinition } from './stream-definition.js';
import { StreamProjection } from './stream-projection.js';
import type { StreamOptions } from './stream-steps.js';
import { TEST_BOOKMARK } from './test-stream.js';

const REAL_SIZES = { ...STATE_SIZES };
afterEach(() => void Object.assign(STATE_SIZES, REAL_SIZES));

interface Hit {
  readonly n: number;
  readonly id: string;
  readonly at: number;
}
const [HOUR, START] = [3_600_000, 1_000_000];
const [hits, lefts, rights] = [events<Hit>('hits'), events<Hit>('hits', 'left'), events<Hit>('hits', 'right')];
const at = (hit: Hit): number => hit.at;
const thrown = (): never => {
  throw new Error('no');
};
const pair = (left: Hit, right: Hit): number[] => [left.n, right.n];
const joined = (ms: number, unmatched = ({ n }: Hit): unknown => n) =>
  lefts.joinWithin(rights, ms, pair, { unmatched });
const ids = countDistinct(({ id }: Hit) => id);

describe('random streams give the same records and states in JSON and in tables', () => {
  const columns = { n: count(), ids, sum: sum(({ n }: Hit) => n / 7), last: max(at), top: top(2, at), again: ids };
  const failing = (hit: Hit): Hit[] => (hit.n % 5 === 0 ? [hit, { ...hit, id: `${hit.id}+`, n: -hit.n }] : [hit]);
  const checked = ({ n, id }: Hit): string => (n < 0 && n % 2 === 0 ? thrown() : id);
  const twice = hits.flatMap(failing);
  const CHAINS: Record<string, Events<unknown>> = {
    deduplicate: twice.deduplicate(300, checked),
    joinWithin: lefts.flatMap(failing).joinWithin(rights, 60, (left, right) => [checked(left), ...pair(left, right)], {
      at,
      graceMs: 100,
      unmatched: ({ n }) => n,
    }),
    sessions: twice.sessions(25, { ...columns, checked: countDistinct(checked) }, { at, graceMs: 250 }),
    finalWindows: twice.finalWindows(
      { sizeMs: 60, everyMs: 20, graceMs: 200, keepMs: 500, at },
      { ...columns, checked: countDistinct(checked) },
    ),
  };
  /** The different inputs of a column have no order. */
  const sorted = (state: any): unknown =>
    state.open === undefined
      ? state
      : {
          ...state,
          open: state.open.map((span: any) => ({ ...span, inputs: span.inputs.map((list: any) => list.toSorted()) })),
        };
  const run = (chain: Events<unknown>, seed: number, jsonBytesMax: number) => {
    STATE_SIZES.jsonBytesMax = jsonBytesMax;
    const [rng, stream] = [new SeededRng(seed), chain.to('out', { name: 'out', version: 1 })];
    const views = testViews([stream], { now: START });
    const states: unknown[] = [];
    for (let n = 1, now = START; n <= 120; n++) {
      const pauseMs = randomBelow(rng, 50) === 0 ? 700 : randomBelow(rng, 3) * randomBelow(rng, 15);
      views.advance(pauseMs);
      now += pauseMs;
      const id = ['a', 'ab', 'é"', '\ud800', '\ud801', '{"set":0,"size":1}', `${n % 9}`][randomBelow(rng, 7)];
      const value = { n, id, at: now - randomBelow(rng, 330) };
      views.append('hits', { key: `k${randomBelow(rng, 2)}`, type: randomBelow(rng, 3) ? 'left' : 'right', value });
      if (n % 20 === 0) states.push(Object.values(views.states(stream)).map(sorted));
    }
    views.advance(HOUR);
    const { lateEvents } = (views as any).streamOf(stream).projection.note;
    return {
      records: views.records(stream),
      states,
      left: views.states(stream),
      dead: views.deadLetters(stream),
      lateEvents,
    };
  };

  test.each(Object.entries(CHAINS))('%s', (_name, chain) => {
    for (let seed = 1; seed <= 3; seed++) {
      const expected = run(chain, seed, Infinity);
      expect([expected.records.length > 20, expected.dead.length > 0, expected.left]).toEqual([true, true, {}]);
      const blocks = [TINY_BLOCKS, BLOCK_SIZES, { ...TINY_BLOCKS, packedBytesMax: 300, blockBytesMax: 200 }][seed % 3];
      deepStrictEqual(
        withBlocks({ ...blocks }, () => run(chain, seed, 0)),
        expected,
      );
      if (seed === 1) deepStrictEqual(run(chain, seed, 150), expected);
    }
  });
});

/** One partition of a live stream, over batches that the test makes. */
class Partition {
  readonly source = new BatchSource(START);
  stream: StreamProjection;
  private n = 0;

  constructor(
    chain: Events<unknown>,
    { isOf040 = false, ...options }: Partial<StreamOptions> & { isOf040?: boolean } = {},
  ) {
    const definition = new StreamDefinition(chain.to('out', { name: 'out', version: 1, ...options }).stream);
    this.stream = new StreamProjection(definition, new MapView(projectionMapOptions(definition)), 0);
    if (!isOf040) this.switchRule();
  }

  switchRule(): void {
    const note = { mode: 'live', time: 0, followsFirstRule: true } as const;
    this.stream.applyBatches(this.source.control(encodeTimeNote('stream.out', note, TEST_BOOKMARK.sequence)));
  }

  batchOf(number: number, made: (n: number) => Partial<Hit & { key: string; type: string }> = () => ({})): Buffer {
    const records = Array.from({ length: number }, (): RecordInput => {
      const n = ++this.n;
      const { key = 'busy', type = 'left', ...hit } = made(n);
      return { key: Buffer.from(key), type, value: Buffer.from(JSON.stringify({ n, id: `id-${n}`, ...hit })) };
    });
    return this.source.records(records);
  }

  add(...args: Parameters<Partition['batchOf']>): void {
    this.stream.applyBatches(this.batchOf(...args));
  }

  command(record: RecordInput): void {
    this.stream.applyBatches(this.source.records([record]));
  }

  /** Lets time pass with a pause wherever one can be, and returns the records of each turn. */
  pass(ms: number): unknown[][] {
    this.source.logTime += ms;
    const [batch, turns] = [this.source.timeRecord(), [] as unknown[][]];
    for (let isDone = false; !isDone; turns.push(this.sent())) isDone = this.stream.applyWithin(batch, () => true);
    return turns;
  }

  sent(): any[] {
    const { outbox } = this.stream;
    const items = outbox.filter(() => true);
    outbox.release({ count: items.length });
    return items.map(({ record }) => JSON.parse(String(record.value)));
  }

  restart(): void {
    const { definition, map } = this.stream;
    this.stream = new StreamProjection(
      definition,
      restoreMapView([snapshotOf(map)], projectionMapOptions(definition)),
      0,
    );
  }

  /** Returns why the states cannot be carried over, or null. */
  release(chain: Events<unknown>, options: Partial<StreamOptions> = {}, positions?: number[]): string | null {
    const definition = new StreamDefinition(chain.to('out', { name: 'out', version: 2, ...options }).stream);
    const map = new MapView(projectionMapOptions(definition));
    const how = { forms: definition.formsAfter(this.stream), reshape: positions && columnMover(positions) };
    const steps = migrateStates(definition, this.stream.map, map, how);
    let step = steps.next();
    while (step.done !== true) step = steps.next();
    if (step.value === null) this.stream = new StreamProjection(definition, map, 0);
    return step.value;
  }

  get stored() {
    return this.stream.map.get(BUSY, this.stream.logTime)!;
  }

  get state(): any {
    return JSON.parse(String(this.stream.table.get(BUSY, this.stream.logTime)?.value ?? null));
  }

  get errors(): string[] {
    return this.stream.parkedEvents({ after: NO_OFFSET, limit: Infinity }).events.map(({ error }) => error);
  }
}
const BUSY = Buffer.from('busy');
const upTo = (last: number): number[] => Array.from({ length: last }, (_, i) => i + 1);
const right = () => ({ type: 'right' });

describe('a large state', () => {
  test.each<[string, Events<unknown>]>([
    ['joinWithin', joined(HOUR)],
    ['deduplicate', hits.deduplicate(HOUR, ({ id }) => id)],
    ['countDistinct in a session', hits.sessions(HOUR, { ids })],
    ['countDistinct in a window', hits.finalWindows({ sizeMs: HOUR }, { ids })],
    ['many sessions', hits.sessions(1, { ids }, { at: ({ n }) => 2 * n, graceMs: HOUR })],
    ['many windows', hits.finalWindows({ sizeMs: 1, at: ({ n }) => n, graceMs: HOUR }, { n: count() })],
  ])('of %s has a few of its blocks copied by an event, also after a restart', (_name, chain) => {
    const partition = new Partition(chain);
    partition.add(1500, (n) => ({ id: `${n}`.padEnd(60, '.') }));
    const [{ digest }, { state }] = [partition.stream.map, partition];
    partition.restart();
    partition.stream.stateOf(BUSY);
    deepStrictEqual([partition.stream.map.digest, partition.state], [digest, state]);
    const before = new Set(blocksOf(partition.stored)!.blocks);
    partition.add(1);
    const copied = blocksOf(partition.stored)!.blocks.filter((block) => !before.has(block));
    expect([before.size > 25, copied.length <= 6, partition.errors]).toEqual([true, true, []]);
  });

  test('of 0.4.0 stays JSON until the switch in the log, and goes on as a table', () => {
    const partition = new Partition(joined(HOUR), { isOf040: true });
    partition.add(12, () => ({ id: 'x'.repeat(100_000) }));
    expect([isTable(partition.stored), partition.errors.length]).toEqual([false, 2]);
    partition.restart();
    partition.switchRule();
    partition.add(2, () => ({ id: 'x'.repeat(100_000) }));
    partition.add(1, right);
    expect([isTable(partition.stored), partition.errors.length]).toEqual([true, 2]);
    expect(partition.sent()).toEqual([...upTo(10), 13, 14].map((n) => [n, 15]));
  });

  test('is JSON for reads, scans, commands and listeners, which hear of it once in a turn', () => {
    const partition = new Partition(hits.deduplicate(HOUR, ({ n }) => n));
    const { stream } = partition;
    partition.add(500);
    const changes: ViewChange[] = [];
    stream.table.onChange((change) => changes.push(change));
    partition.add(100);
    const text = JSON.stringify(upTo(600).map((n) => [`${n}`, START + HOUR]));
    const time = asLogTime(START);
    const scan = (values: boolean) =>
      stream.table.page({ kind: 'scan', prefix: BUSY }, { after: null, limit: 9, bytesMax: 9, values, time })
        .entries[0];
    const read = [stream.table.get(BUSY, time)!, scan(true), scan(false)];
    const [answer] = stream.table.readCommands([{ key: BUSY, name: 'strlen', args: [] }], time);
    expect(answer).toMatchObject({ value: { value: text.length } });
    partition.command(encodeErasure('hits', BUSY));
    expect(changes).toMatchObject([{ type: 'put' }, { type: 'delete' }]);
    expect([...read, (changes[0] as any).entry].map(({ value, contentType }) => [String(value), contentType])).toEqual(
      [text, text, '', text].map((each) => [each, 'application/json']),
    );
    expect([partition.state, stream.map.entries]).toEqual([null, 0]);
  });

  test('goes to a new version as it is, or through migrate as JSON of more than 1 MiB', () => {
    const partition = new Partition(joined(HOUR));
    partition.add(30, () => ({ id: 'x'.repeat(50_000) }));
    expect(partition.release(joined(HOUR))).toBeNull();
    expect(partition.release(joined(HOUR), { migrate: { from: 1, state: (old: Hit[]) => ({ old }) } })).toContain(
      'cannot keep',
    );
    expect(partition.release(joined(HOUR), { migrate: { from: 1, state: (old: Hit[]) => old.slice(1) } })).toBeNull();
    partition.add(1, right);
    expect([isTable(partition.stored), partition.sent()]).toEqual([
      true,
      upTo(30)
        .slice(1)
        .map((n) => [n, 31]),
    ]);
  });

  test('keeps its columns when a version reorders them, and all its sessions when one raises the gap', () => {
    const options = { at: ({ n }: Hit) => (n > 300 ? 1500 : 10 * n), graceMs: HOUR };
    const partition = new Partition(hits.sessions(5, { n: count(), ids }, options));
    partition.add(300, (n) => ({ id: `${n % 70}` }));
    expect(partition.release(hits.sessions(HOUR, { ids, n: count() }, options), {}, [1, 0])).toBeNull();
    partition.add(1);
    expect(partition.pass(3 * HOUR).flat()).toEqual([{ key: 'busy', start: 10, end: 3000, ids: 71, n: 301 }]);
  });

  test('gives the events that are due at once in several turns, before the next key gives its own', () => {
    Object.assign(STATE_SIZES, { dueMembersMax: 40 });
    const partition = new Partition(joined(100));
    partition.add(101, (n) => ({ key: n > 100 ? 'ann' : 'busy' }));
    const turns = partition.pass(HOUR).filter(({ length }) => length > 0);
    expect([turns.map(({ length }) => length), turns.flat()]).toEqual([[40, 40, 20, 1], upTo(101)]);
  });

  test('closes the windows that one event has passed in steps, each of them once', () => {
    Object.assign(STATE_SIZES, { dueMembersMax: 40 });
    const partition = new Partition(hits.finalWindows({ sizeMs: 1, at, graceMs: 1000 }, { n: sum(({ n }) => n) }));
    partition.add(101, (n) => ({ at: n > 100 ? 9000 : n }));
    const first = partition.sent();
    // This event is late for a window that is closed and not sent yet.
    partition.add(1, () => ({ at: 99 }));
    const all = [...first, ...partition.pass(2).flat()];
    expect([first.length, all.map(({ n }) => n), partition.stream.note.lateEvents]).toEqual([40, upTo(100), 1]);
  });

  test('loses only the events that were due if their timer fails, and a replay sends them', () => {
    let isMended = false;
    const partition = new Partition(joined(HOUR, ({ n }) => (n === 2 && !isMended ? thrown() : n)));
    partition.add(3);
    partition.pass(10);
    partition.add(97);
    expect([partition.pass(HOUR + 995).flat(), partition.errors, partition.state.length]).toEqual([
      [],
      ['Error: no'],
      97,
    ]);
    isMended = true;
    partition.command(encodeReplay({ view: 'stream.out', offset: null }));
    expect(partition.pass(HOUR).flat()).toEqual(upTo(100));
  });

  test('lists a session whose timer fails with the number of its inputs', () => {
    let isMended = false;
    const partition = new Partition(hits.sessions(10, { ids }).map((visit) => (isMended ? visit.ids : thrown())));
    partition.add(900);
    expect([partition.pass(HOUR).flat(), partition.state]).toEqual([[], null]);
    isMended = true;
    partition.command(encodeReplay({ view: 'stream.out', offset: null }));
    expect([partition.sent(), partition.errors]).toEqual([[900], []]);
  });
});

describe('a key at a limit', () => {
  const hoard = hits.fold<string, number>({
    initial: '',
    on: (state, { n, id }, { key, emit }) => (key === 'busy' ? state + id : void emit(n)),
  });

  test.each<[string, Events<unknown>, number]>([
    ['of a table', joined(HOUR), 20_000],
    ["of a user's fold", hoard, 1024 * 1024],
  ])('%s has one event listed and the others counted, while other keys go on', (_name, chain, limit) => {
    STATE_SIZES.tableBytesMax = 20_000;
    const partition = new Partition(chain);
    const large = () => ({ id: 'x'.repeat(limit * 0.6) });
    partition.add(4, large);
    partition.restart();
    partition.add(2, large);
    partition.add(2, (n) => ({ key: 'ann', type: n % 2 ? 'left' : 'right' }));
    const { fullKeys } = partition.stream;
    expect(partition.errors).toEqual([expect.stringMatching(`^RangeError: the state .* the limit is ${limit}$`)]);
    expect([fullKeys.keys, fullKeys.events, partition.sent().flat()]).toEqual([1, 5, [7, 8]]);
    partition.command(encodeDiscard({ topic: 'hits', view: 'stream.out', version: 1, offset: null }));
    expect(fullKeys.keys).toBe(0);
    partition.add(2, large);
    expect([fullKeys.keys, fullKeys.events, partition.errors.length]).toEqual([1, 7, 1]);
  });

  test('halts a stream that asks for that', () => {
    const partition = new Partition(hoard, { onError: 'halt' });
    partition.add(2, () => ({ id: 'x'.repeat(600_000) }));
    expect(partition.stream.halt!.reason).toContain('the limit is 1048576');
  });

  test('of partners is refused before they are read', () => {
    const partition = new Partition(lefts.joinWithin(rights, HOUR, thrown));
    partition.add(100);
    const state = (old: object[]) => Array.from({ length: PARTNERS_MAX + 1 }, () => old[0]);
    partition.release(lefts.joinWithin(rights, HOUR, thrown), { migrate: { from: 1, state } });
    partition.add(3, right);
    expect([partition.errors, partition.stream.fullKeys.events]).toEqual([
      ['RangeError: the event has more than 15000 partners'],
      3,
    ]);
  });
});

test('the timers of one millisecond are gathered in steps that count as memory, and run in the order of their last events', () => {
  const KEYS = 4 * DUE_STEP_ITEMS;
  const daily = hits.fold<number, number>({
    initial: 0,
    ttlMs: 10,
    on: (_, { n }) => n,
    expired: (n, { emit }) => emit(n),
  });
  const partition = new Partition(daily);
  partition.add(KEYS + 50, (n) => ({ key: `k${n % KEYS}` }));
  const { map } = partition.stream;
  const { bytes } = map;
  partition.source.logTime += 10;
  const batch = partition.source.timeRecord();
  let [turns, heldBytes] = [0, 0];
  for (; partition.stream.outbox.oldest === undefined; turns++) {
    heldBytes = map.bytes - bytes;
    partition.stream.applyWithin(batch, () => true);
  }
  expect([turns > 4, heldBytes > 10 * KEYS, map.heapBytes > 0]).toEqual([true, true, true]);
  partition.stream.applyBatches(batch);
  deepStrictEqual([partition.sent(), map.entries, map.heapBytes], [upTo(KEYS + 50).slice(50), 0, 0]);
});
