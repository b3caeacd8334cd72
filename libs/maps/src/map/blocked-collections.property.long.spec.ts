// A value that is compared thousands of times goes to `strictEqual`: `expect` takes a hundred times as long.
import { deepStrictEqual, strictEqual } from 'node:assert/strict';
import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { THIS_PROGRAM, asLogTime, asOffset } from '#kernel';
import { ALSO, encodeOp, flaggedOp, type RecordInput } from '#wire';
import { BatchSource } from '../testing/batch-source.js';
import { ONE_BLOCK, TINY_BLOCKS, withBlocks } from '../testing/block-sizes.js';
import { restoreMapView, snapshotOf } from '../testing/snapshot-bytes.js';
import { BUILT_IN_TYPES, isReadCommand, otherKeysOf } from '../types/built-in-types.js';
import { MapView, type MapViewOptions } from './map-view.js';

/** The command with a record in front for each of its other keys. */
const recordsOf = ([name, key, ...args]: readonly string[]): RecordInput[] => {
  const bytes = args.map((arg) => Buffer.from(arg));
  const others = otherKeysOf(name, bytes).map((other) => ({ key: other, op: encodeOp(ALSO, []) }));
  return [...others, { key: Buffer.from(key), op: flaggedOp(encodeOp(name, bytes), THIS_PROGRAM.level) }];
};

const collection = (name: string): fc.Arbitrary<string> => fc.constantFrom(`${name}1`, `${name}2`);
const member = fc.oneof(
  { weight: 9, arbitrary: fc.integer({ min: 0, max: 30 }).map((n) => 'm'.repeat(n % 4) + String(n)) },
  { weight: 1, arbitrary: fc.constantFrom('', 'x'.repeat(50), 'y'.repeat(200)) },
);
const score = fc.constantFrom('-inf', '-1', '0', '0', '1', '1', '2.5', '7', 'inf');
const index = fc.integer({ min: -12, max: 12 }).map(String);
const count = fc.integer({ min: 0, max: 5 }).map(String);
const several = (...parts: fc.Arbitrary<string>[]): fc.Arbitrary<string[]> =>
  fc.array(fc.tuple(...parts), { minLength: 1, maxLength: 8 }).map((each) => each.flat());
const call = (name: string, key: fc.Arbitrary<string>, ...args: fc.Arbitrary<string | string[]>[]) =>
  fc.tuple(key, ...args).map((parts) => [name, ...parts.flat()]);

const [hash, set, sorted, list] = ['hash', 'set', 'sorted', 'list'].map(collection);
const word = (...words: string[]): fc.Arbitrary<string> => fc.constantFrom(...words);
const bound = fc.oneof(
  score,
  score.map((one) => `(${one}`),
);
const lexBound = fc.oneof(
  word('-', '+'),
  member.map((one) => `[${one}`),
  member.map((one) => `(${one}`),
);

const stream = collection('stream');
const id = fc.integer({ min: 0, max: 25 }).map((n) => `1-${n}`);

const command = fc.oneof(
  { weight: 12, arbitrary: call('xadd', stream, word('1-*'), several(member, member)) },
  call('xadd', stream, word('maxlen'), count, word('1-*'), member, member),
  call('xtrim', stream, word('minid'), id),
  call('xdel', stream, several(id)),
  call('xrange', stream, id, word('+'), word('count'), count),
  call('xrevrange', stream, id, word('-'), word('count'), count),
  call('xread', stream, id),
  call('xinfo', stream),
  call('copy', stream, stream, word('replace')),
  { weight: 12, arbitrary: call('hset', hash, several(member, member)) },
  { weight: 12, arbitrary: call('sadd', set, several(member)) },
  { weight: 12, arbitrary: call('zadd', sorted, several(score, member)) },
  { weight: 5, arbitrary: call('rpush', list, several(member)) },
  { weight: 5, arbitrary: call('lpush', list, several(member)) },
  call('hdel', hash, several(member)),
  call('hincrby', hash, member, index),
  call('hsetnx', hash, member, member),
  call('hmget', hash, several(member)),
  call('hgetall', hash),
  call('hrandfield', hash, index, index, word('withvalues')),
  call('srem', set, several(member)),
  call('smismember', set, several(member)),
  call('smembers', set),
  call('spop', set, index, count),
  call('srandmember', set, index, index),
  call('smove', set, set, member),
  call('sunionstore', set, set, set),
  call('zadd', sorted, word('nx', 'xx', 'gt', 'lt', 'ch'), several(score, member)),
  call('zincrby', sorted, word('1', '-2', '0.5'), member),
  call('zrem', sorted, several(member)),
  call('zmscore', sorted, several(member)),
  call('zrank', sorted, member, word('withscore')),
  call('zrevrank', sorted, member),
  call('zrange', sorted, index, index, word('withscores')),
  call('zrange', sorted, index, index, word('rev')),
  call('zrangebyscore', sorted, bound, bound),
  call('zrangebylex', sorted, lexBound, lexBound),
  call('zcount', sorted, bound, bound),
  call('zlexcount', sorted, lexBound, lexBound),
  call('zremrangebyscore', sorted, bound, bound),
  call('zremrangebyrank', sorted, index, index),
  call('zremrangebylex', sorted, lexBound, lexBound),
  call('zpopmin', sorted, count),
  call('zpopmax', sorted, count),
  call('zrandmember', sorted, index, index),
  call('zrangestore', sorted, sorted, index, index),
  call('zunionstore', sorted, word('2'), sorted, set),
  call('lpop', list, count),
  call('rpop', list),
  call('lrange', list, index, index),
  call('lindex', list, index),
  call('lset', list, index, member),
  call('linsert', list, word('before', 'after'), member, member),
  call('lrem', list, index, member),
  call('ltrim', list, index, index),
  call('lpos', list, member, word('rank'), word('1', '-1', '2'), word('count'), count),
  call('lmove', list, list, word('left', 'right'), word('left', 'right')),
  call('rename', fc.oneof(hash, set, sorted, list), fc.oneof(hash, set, sorted, list)),
  call('copy', fc.oneof(hash, set, sorted, list), fc.oneof(hash, set, sorted, list), word('replace')),
  call('expire', fc.oneof(hash, set, sorted, list), word('3', '20')),
  call('persist', fc.oneof(hash, set, sorted, list)),
  call('touch', fc.oneof(hash, set, sorted, list)),
  call('del', fc.oneof(hash, set, sorted, list)),
);

/** A view, and the changes that its listener received. */
class Host {
  view: MapView;
  readonly changes: unknown[] = [];

  constructor(
    private readonly sizes: typeof ONE_BLOCK,
    private readonly options: MapViewOptions,
  ) {
    this.view = new MapView(options);
    this.listen();
  }

  private listen(): void {
    this.view.onChange((change) => {
      this.changes.push(change.type === 'put' ? { ...change.entry } : change);
    });
  }

  use<T>(work: (view: MapView) => T): T {
    return withBlocks(this.sizes, () => work(this.view));
  }

  restart(): void {
    this.view = restoreMapView([snapshotOf(this.view)], this.options);
    this.listen();
  }
}

/** Removes a few expired entries, and returns those that were archived. */
const removedFrom = (view: MapView): readonly unknown[] => {
  if (!view.archives) return [view.expire({ until: view.logTime, max: 3 })];
  const batch = view.toArchive({ max: 3, bytesMax: 1_000_000 });
  view.archived(batch);
  return batch;
};

const KEYS = ['hash', 'set', 'sorted', 'list', 'stream']
  .flatMap((name) => [`${name}1`, `${name}2`])
  .map((key) => Buffer.from(key));

describe('a collection in blocks', () => {
  const step = fc.oneof(
    { weight: 30, arbitrary: fc.record({ command, laterMs: fc.constantFrom(0, 0, 1, 5) }) },
    { weight: 1, arbitrary: fc.constant('restart' as const) },
    { weight: 1, arbitrary: fc.constant('snapshot' as const) },
    { weight: 3, arbitrary: fc.constant('expire' as const) },
  );
  const options = fc.constantFrom<MapViewOptions>({}, { maxBytes: 1200 }, { archive: true }, { maxIdleMs: 30 });

  test('gives the same results, changes, digests and snapshots as one stored in a single block', async () => {
    await fc.assert(
      fc.property(options, fc.array(step, { minLength: 1, maxLength: 60 }), (viewOptions, steps) => {
        const source = new BatchSource();
        const all = { ...viewOptions, dataTypes: BUILT_IN_TYPES };
        const whole = new Host(ONE_BLOCK, all);
        const blocked = new Host(TINY_BLOCKS, all);
        const hosts = [whole, blocked];
        const frozen: { readonly blocks: Iterable<Buffer>; readonly digest: string }[] = [];
        for (const each of steps) {
          if (each === 'restart') blocked.restart();
          else if (each === 'expire') {
            const [expected, gone] = hosts.map(({ view }) => removedFrom(view));
            // The queue of the archive is in no snapshot.
            if (!steps.includes('restart')) deepStrictEqual(gone, expected);
          } else if (each === 'snapshot') frozen.push({ blocks: blocked.view.freeze(), digest: whole.view.digest });
          else {
            source.logTime += each.laterMs;
            const [name, key, ...args] = each.command;
            const time = asLogTime(source.logTime);
            if (isReadCommand(name)) {
              const reads = [{ key: Buffer.from(key), name, args: args.map((arg) => Buffer.from(arg)) }];
              const [expected, actual] = hosts.map((host) => host.use((view) => view.readCommands(reads, time)));
              deepStrictEqual(actual, expected, name);
              continue;
            }
            const batch = source.records(recordsOf(each.command));
            const [expected, actual] = hosts.map((host) =>
              host.use((view) => {
                view.applyBatches(batch);
                return view.results({ firstOffset: view.offset, lastOffset: view.offset });
              }),
            );
            deepStrictEqual(actual, expected, name);
          }
        }
        strictEqual(blocked.view.digest, whole.view.digest);
        strictEqual(blocked.view.entries, whole.view.entries);
        for (let slot = 0; slot < 256; slot++) strictEqual(blocked.view.matchesDigest(slot), true);
        for (const key of KEYS) {
          const [expected, found] = hosts.map(({ view }) => ({ ...view.get(key, view.logTime) }));
          deepStrictEqual(found, expected);
        }
        deepStrictEqual(blocked.changes, whole.changes);
        // Snapshots that were begun earlier hold the state of that moment.
        for (const { blocks, digest } of frozen) strictEqual(restoreMapView(blocks, all).digest, digest);
        strictEqual(restoreMapView(blocked.view.freeze(), all).digest, whole.view.digest);
        strictEqual(blocked.view.defectCount, 0);
      }),
      { numRuns: 400 },
    );
  });

  test('takes memory in proportion to its elements, and frees it when deleted', () => {
    const source = new BatchSource();
    const view = new MapView({ dataTypes: BUILT_IN_TYPES });
    const members = Array.from({ length: 20_000 }, (_, n) => Buffer.from(`member ${n}`));
    view.applyBatches(source.records([{ key: Buffer.from('set'), op: encodeOp('sadd', members) }]));
    const value = view.get(Buffer.from('set'), asLogTime(source.logTime))!.value.length;
    expect(view.bytes).toBeGreaterThan(value);
    expect(view.bytes).toBeLessThan(1.5 * value);
    view.applyBatches(source.records([{ key: Buffer.from('set'), op: encodeOp('del', []) }]));
    expect(view.bytes).toBeLessThan(10_000);
    expect(view.offset).toBe(asOffset(2));
  });

  test('that was restored with unsorted elements gives the same digest on every host', () => {
    const source = new BatchSource();
    const view = new MapView({ dataTypes: BUILT_IN_TYPES });
    // The two elements are in an order that `sadd` never produces.
    const value = Buffer.concat([
      Buffer.from([1, 2, 20]),
      Buffer.alloc(20, 'b'),
      Buffer.from([20]),
      Buffer.alloc(20, 'a'),
    ]);
    const key = Buffer.from('set');
    const restored = { key, value, op: encodeOp('restore-entry', [Buffer.from('set')]) };
    const batches = source.records([restored, { key, op: encodeOp('sadd', [Buffer.from('c')]) }]);
    withBlocks(TINY_BLOCKS, () => view.applyBatches(batches));
    const other = restoreMapView(view.freeze(), { dataTypes: BUILT_IN_TYPES });
    const batch = source.records([{ key, op: encodeOp('srem', [Buffer.alloc(20, 'a')]) }]);
    for (const host of [view, other]) withBlocks(TINY_BLOCKS, () => host.applyBatches(batch));
    expect(other.digest).toBe(view.digest);
    expect(view.defectCount).toBe(0);
  });
});
