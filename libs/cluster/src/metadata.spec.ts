import { describe, expect, test } from '@jest/globals';
import { LINEARIZABLE_READS, VIEW_DEFAULTS, asGroupId, asLogTime, asOffset, asTerm } from '#kernel';
import { ControlKind, encodeBatch, encodeControlBatch, stampBatch, type RecordInput } from '#wire';
import { ClusterMetadata } from './metadata.js';
import { parseTopicEntry } from './records.js';

const log = (...batches: (readonly RecordInput[] | null)[]): Buffer => {
  let next = 1;
  return Buffer.concat(
    batches.map((records) => {
      const batch =
        records === null
          ? encodeControlBatch(ControlKind.Noop, Buffer.alloc(0), 0)
          : encodeBatch(records, { createTime: 0 });
      stampBatch(batch, { firstOffset: asOffset(next), term: asTerm(1), logTime: asLogTime(1), group: asGroupId(0) });
      next += records?.length ?? 1;
      return batch;
    }),
  );
};

const topic = (name: string, partitions: number[], overrides: object = {}): RecordInput => ({
  key: Buffer.from(`topic/${name}`),
  value: Buffer.from(JSON.stringify({ name, partitions, ...overrides })),
});

const place = (group: number | string, value: object | null): RecordInput => ({
  key: Buffer.from(`place/${group}`),
  value: value && Buffer.from(JSON.stringify(value)),
});

describe('the metadata', () => {
  test('holds the topics that were created and not deleted', () => {
    const metadata = new ClusterMetadata();
    const run = log(null, [topic('a', [1]), topic('b', [2, 3])], [{ key: Buffer.from('topic/a'), value: null }]);
    expect(metadata.apply(run)).toBe(true);
    expect([...metadata.topics.keys()]).toEqual(['b']);
    expect(metadata.topics.get('b')).toEqual({
      name: 'b',
      partitions: [2, 3],
      copies: 3,
      regions: [],
      spread: false,
      reads: LINEARIZABLE_READS,
      retention: { ms: null, bytes: null },
      view: { kind: 'map', ...VIEW_DEFAULTS },
    });
    expect(metadata.knows('a')).toBe(true);
    expect(metadata.offset).toBe(4);
  });

  test('fills in default view settings, and skips a topic with invalid ones', () => {
    const metadata = new ClusterMetadata();
    const view = { kind: 'map', archive: true, defaultTtlMs: 5000, maxEntries: 10, later: 'unknown' };
    const wrong = [{ maxEntries: 0 }, { defaultTtlMs: '5s' }, { maxIdleMs: 1.5 }, { maxBytes: -1 }, { archive: 1 }];
    metadata.apply(
      log([topic('a', [1], { view }), ...wrong.map((each, i) => topic(`w${i}`, [i + 2], { view: each }))]),
    );
    expect([...metadata.topics.values()].map((each) => each.view)).toEqual([
      { kind: 'map', ...VIEW_DEFAULTS, archive: true, defaultTtlMs: 5000, maxEntries: 10 },
    ]);
  });

  test('gives group numbers that were never used, not even by deleted topics', () => {
    const metadata = new ClusterMetadata();
    expect(metadata.nextGroup).toBe(1);
    metadata.apply(log([topic('a', [1, 2, 7])], [{ key: Buffer.from('topic/a'), value: null }]));
    expect(metadata.nextGroup).toBe(8);
  });

  test('skips batches that it has already applied', () => {
    const run = log([topic('a', [1])], [topic('b', [2])]);
    const whole = new ClusterMetadata();
    whole.apply(run);
    const twice = new ClusterMetadata();
    twice.apply(run);
    expect(twice.apply(run)).toBe(false);
    expect([...twice.topics]).toEqual([...whole.topics]);
  });

  test('skips records that are not valid topics', () => {
    const metadata = new ClusterMetadata();
    const invalid: RecordInput[] = [
      { key: Buffer.from('topic/a'), value: Buffer.from('{') },
      { key: Buffer.from('topic/b'), value: Buffer.from('null') },
      { key: Buffer.from('member/1'), value: Buffer.from('{}') },
      { key: null, value: Buffer.from('{}') },
      { ...topic('other name', [1]), key: Buffer.from('topic/c') },
      topic('d', []),
      topic('e', [0]),
      topic('f', [1.5]),
      topic('h', [1], { view: { kind: 'odd' } }),
      topic('i', [1], { retention: { ms: -1 } }),
    ];
    expect(metadata.apply(log(invalid))).toBe(false);
    expect(metadata.topics.size).toBe(0);
    expect(metadata.nextGroup).toBe(1);
  });

  test('drops unknown JSON properties of a topic', () => {
    const json = JSON.stringify({ name: 'a', partitions: [1], __proto__x: 1, extra: {} });
    expect(Object.keys(parseTopicEntry(json)!)).not.toContain('extra');
  });

  test('keeps the place of a partition until its topic is deleted', () => {
    const first = { first: [1, 2, 3], added: 0, voters: [1, 2, 3], far: {}, hosts: [], move: null };
    const moving = { ...first, added: 1, move: { in: [65_540], out: [2] } };
    const batches = [[topic('a', [1, 2]), place(1, first), place(2, first)], [place(2, moving)]];
    const metadata = new ClusterMetadata();
    expect(metadata.apply(log(...batches))).toBe(true);
    expect([...metadata.places.values()]).toEqual([first, moving]);
    metadata.apply(log(...batches, [{ key: Buffer.from('topic/a'), value: null }]));
    expect(metadata.places.size).toBe(0);
  });

  test('skips invalid places, and places of partitions that belong to no topic', () => {
    const metadata = new ClusterMetadata();
    const valid = { first: [1], voters: [1] };
    metadata.apply(log([topic('a', [1]), place(1, valid)]));
    const invalid = [
      place(2, valid),
      place('01', valid),
      place(1, null),
      place(1, { first: [1] }),
      place(1, { first: [], voters: [1] }),
      place(1, { first: [1], voters: [0] }),
      place(1, { first: [1], voters: ['2'] }),
      place(1, { ...valid, added: -1 }),
      place(1, { ...valid, hosts: 2 }),
      place(1, { ...valid, far: { us: 2 } }),
      place(1, { ...valid, move: { in: [2] } }),
    ];
    metadata.apply(log([topic('a', [1]), place(1, valid)], invalid));
    expect([...metadata.places]).toEqual([[1, { ...valid, added: 0, far: {}, hosts: [], move: null }]]);
  });
});
