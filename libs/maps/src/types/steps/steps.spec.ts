import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { asLogTime } from '#kernel';
import { COPY_ENTRY, encodeGuard, encodeOp, type RecordInput } from '#wire';
import { MapView } from '../../map/map-view.js';
import { BatchSource } from '../../testing/batch-source.js';
import { BUILT_IN_COMMANDS, BUILT_IN_TYPES, otherKeysOf } from '../built-in-types.js';
import { EntryCopies, MissingCopy, copiedState } from './entry-copies.js';

const KEYS = ['a', 'b', 'c'].map((key) => Buffer.from(key));
const key = fc.constantFrom(...KEYS.map(String));
const word = fc.constantFrom('1', '2.5', 'x', 'long '.repeat(20));

/** Commands that work on each other's entries, including multi-key commands. */
const command = fc.oneof(
  fc.tuple(
    fc.constantFrom('append', 'rpush', 'lpush', 'sadd', 'incrby', 'setnx', 'getset', 'zincrby'),
    key,
    word,
    word,
  ),
  fc.tuple(fc.constantFrom('incr', 'lpop', 'rpop', 'getdel', 'del', 'persist', 'get', 'lrange', 'type'), key),
  fc.tuple(fc.constantFrom('hset', 'zadd'), key, fc.constantFrom('1', '2'), word),
  fc.tuple(fc.constantFrom('expire'), key, fc.constantFrom('-5', '100', '100000')),
  fc.tuple(fc.constantFrom('rename', 'copy', 'rpoplpush', 'renamenx'), key, key),
  fc.tuple(fc.constantFrom('lmove'), key, key, fc.constantFrom('left', 'right'), fc.constantFrom('left', 'right')),
  fc.tuple(fc.constant('sunionstore'), key, key, key),
  fc.tuple(fc.constant('zrangestore'), key, key, fc.constant('0'), fc.constant('-1')),
);

const recordsOf = ([name, own, ...args]: readonly string[]): (RecordInput & { readonly key: Buffer })[] => {
  const arity = BUILT_IN_COMMANDS.find(name)!.arity;
  const bytes = args.slice(0, arity.max).map((arg) => Buffer.from(arg));
  const others = otherKeysOf(name, bytes).map((other) => ({ key: other, op: encodeOp('also', []) }));
  return [...others, { key: Buffer.from(own), op: encodeOp(name, bytes) }];
};

class Entries {
  readonly view = new MapView({ dataTypes: BUILT_IN_TYPES });
  readonly source = new BatchSource();

  /** Results of the records, in their order. */
  append(records: readonly (RecordInput & { readonly key: Buffer })[]) {
    const batch = this.source.records(records);
    this.view.applyBatches(batch);
    const lastOffset = this.view.offset;
    return this.view.results({ firstOffset: (lastOffset - records.length + 1) as never, lastOffset });
  }

  copies(time = this.view.logTime): EntryCopies {
    const copies = new EntryCopies(BUILT_IN_COMMANDS, asLogTime(time));
    const commands = KEYS.map((each) => ({ key: each, name: COPY_ENTRY, args: [] }));
    const copied = this.view.readCommands(commands, asLogTime(time));
    for (const [i, { value }] of copied.entries()) copies.add(KEYS[i], copiedState(value!), this.view.offset);
    return copies;
  }

  /** The entries without offsets and times, which depend on the number of records. */
  get content(): unknown {
    return this.copies()
      .keys.map((each) => this.view.get(each, this.view.logTime))
      .map((entry) => entry && [entry.value, entry.contentType, entry.expiresAt === null]);
  }
}

describe('commands on entry copies', () => {
  test('return the same results as a view, and their steps leave the same entries', async () => {
    await fc.assert(
      fc.property(fc.array(command, { maxLength: 12 }), fc.array(command, { maxLength: 12 }), (before, drawn) => {
        const [one, other] = [new Entries(), new Entries()];
        for (const entries of [one, other]) for (const each of before) entries.append(recordsOf(each));
        const copies = other.copies();
        for (const each of drawn) {
          const records = recordsOf(each);
          const { ok, code, value } = one.append(records).at(-1)!;
          const tried = records.map((record) => copies.apply(record)).at(-1)!;
          expect({ each, ok: tried.ok, code: tried.code, value: tried.value }).toEqual({ each, ok, code, value });
        }
        const records = copies.records();
        if (records.length > 0) {
          const guard = { key: records[0].key, op: encodeGuard([...copies.conditions()], records.length) };
          expect(other.append([guard, ...records]).filter(({ ok }) => !ok)).toEqual([]);
        }
        expect(other.content).toEqual(one.content);
      }),
      { numRuns: 300 },
    );
  });

  test('have no effect where an entry was written since it was copied', () => {
    const entries = new Entries();
    entries.append(recordsOf(['incr', 'a']));
    const copies = entries.copies();
    copies.apply({ key: KEYS[1], value: Buffer.from('new') });
    entries.append(recordsOf(['incr', 'a']));
    const records = copies.records();
    const [guard] = entries.append([
      { key: KEYS[1], op: encodeGuard([...copies.conditions()], records.length) },
      ...records,
    ]);
    expect(guard.code).toBe('condition-failed');
    expect(entries.view.get(KEYS[1], entries.view.logTime)).toBeNull();
  });

  test('are reverted to the last mark', () => {
    const copies = new Entries().copies();
    copies.apply({ key: KEYS[0], value: Buffer.from('kept') });
    copies.mark();
    copies.apply({ key: KEYS[0], value: Buffer.from('lost') });
    copies.apply({ key: KEYS[1], value: Buffer.from('lost') });
    copies.revert();
    expect(copies.records().map(({ key: each }) => each.toString())).toEqual(['a']);
    expect(copies.read({ key: KEYS[0], name: 'get', args: [] }).value).toMatchObject({ value: Buffer.from('kept') });
  });

  test('are refused if an entry would be too large, while the other commands take effect', () => {
    const entries = new Entries();
    const copies = entries.copies();
    const append = { key: KEYS[0], op: encodeOp('append', [Buffer.alloc(700_000)]) };
    expect([copies.apply(append), copies.apply(append)].map(({ code }) => code)).toEqual(['', 'record-too-large']);
    copies.apply({ key: KEYS[1], value: Buffer.from('kept') });
    expect(entries.append(copies.records()).every(({ ok }) => ok)).toBe(true);
    const found = [KEYS[0], KEYS[1]].map((each) => entries.view.get(each, entries.view.logTime)?.value.length);
    expect(found).toEqual([700_000, 4]);
  });

  test('throw MissingCopy for an entry that was not copied', () => {
    const copies = new EntryCopies(BUILT_IN_COMMANDS, asLogTime(1));
    expect(() => copies.read({ key: KEYS[0], name: 'sunion', args: [KEYS[1]] })).toThrow(MissingCopy);
  });

  test('are refused as a record if a step is malformed', () => {
    const entries = new Entries();
    for (const step of [Buffer.from([9]), Buffer.alloc(0)]) {
      expect(entries.append([{ key: KEYS[0], op: encodeOp('steps', [step]) }])[0].code).toBe('bad-request');
    }
  });
});
