import { deepStrictEqual } from 'node:assert/strict';
import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { asLogTime, asOffset } from '#kernel';
import { decodeResult, encodeOp, encodeResult, resultToJson, type RecordInput } from '#wire';
import type { Command, CommandEffect, CommandRecord, CommandState, DataType } from '../types/data-type.js';
import { arityOf } from '../types/usage.js';
import { MapView } from '../map/map-view.js';
import { restoreMapView } from './snapshot-bytes.js';
import { BatchSource } from './batch-source.js';

const ARGUMENTS = [
  '',
  '0',
  '1',
  '-1',
  '7',
  '2.5',
  '(1',
  'inf',
  'a',
  'b',
  'nx',
  'withscores',
  'before',
  '/a',
  '/a/0',
  '{"a":[1]}',
  '"t"',
];

const effectOf = (
  command: Command,
  state: CommandState | null,
  args: readonly Buffer[],
  record: CommandRecord,
): CommandEffect => {
  if ('apply' in command) return command.apply(state, args, record, { allowsLarge: true, allowsLargeStream: true });
  const states = 'keys' in command ? [state, ...command.keys(args).map(() => null)] : [state];
  if ('applyAll' in command) {
    const made = command.applyAll(states, args, record);
    return 'effect' in made ? made : ({ ...made.effects[0], result: made.result } as CommandEffect);
  }
  const at = { key: record.key, time: record.logTime };
  const answer = 'read' in command ? command.read(state, args, at) : command.readAll(states, args, at);
  return 'effect' in answer ? answer : { effect: 'none', result: answer };
};

/** The tests that every data type must pass. `words` are arguments that its commands understand, in addition to the generic ones. */
export const dataTypeConformance = (type: DataType, words: readonly string[] = []): void => {
  const argument = fc.oneof(
    { weight: 9, arbitrary: fc.constantFrom(...ARGUMENTS, ...words).map((text) => Buffer.from(text)) },
    { weight: 1, arbitrary: fc.uint8Array({ maxLength: 12 }).map((bytes) => Buffer.from(bytes)) },
  );
  const call = fc.record({
    name: fc.constantFrom(...Object.keys(type.commands)),
    args: fc.array(argument, { maxLength: 5 }),
  });

  test(`${type.name}: a command is pure, changes nothing it is given, and throws nothing`, async () => {
    await fc.assert(
      fc.property(fc.array(call, { maxLength: 30 }), (calls) => {
        let state: CommandState | null = null;
        for (const { name, args } of calls) {
          const command = type.commands[name];
          const { min, max } = arityOf(command.usage);
          if (args.length < min || args.length > max) continue;
          const record: CommandRecord = {
            key: Buffer.from('key'),
            value: null,
            offset: asOffset(5),
            logTime: asLogTime(1000),
            expiresAt: null,
          };
          const inputsBefore: unknown = structuredClone({ state, args });
          if (command.validate !== undefined && command.validate(args, record) !== null) continue;
          const run = (): CommandEffect => effectOf(command, state, args, record);
          const effect = run();
          deepStrictEqual(run(), effect);
          deepStrictEqual(structuredClone({ state, args }), inputsBefore);
          if (effect.effect === 'reject') continue;
          if (effect.result !== undefined) {
            deepStrictEqual(decodeResult(encodeResult(effect.result)), effect.result);
            JSON.parse(resultToJson(effect.result));
          }
          if (effect.effect === 'delete') state = null;
          if (effect.effect === 'put') {
            const { value, expiresAt = null } = effect;
            const { offset, logTime } = record;
            state = {
              value: Buffer.from(Buffer.isBuffer(value) ? value : value.toBuffer()),
              expiresAt,
              offset,
              logTime,
              version: offset,
              dataType: type.name,
              contentType: null,
            };
          }
        }
      }),
      { numRuns: 150 },
    );
  });

  test(`${type.name}: replicas agree, also one that began from a snapshot`, async () => {
    const key = fc.constantFrom('k', 'l').map((text) => Buffer.from(text));
    const record: fc.Arbitrary<RecordInput> = fc.oneof(
      {
        weight: 9,
        arbitrary: fc
          .tuple(key, call, fc.constantFrom(undefined, undefined, 3))
          .map(([key, { name, args }, ttlMs]) => ({ key, op: encodeOp(name, args), ...(ttlMs && { ttlMs }) })),
      },
      { weight: 1, arbitrary: fc.tuple(key, fc.option(argument)).map(([key, value]) => ({ key, value })) },
    );
    await fc.assert(
      fc.property(
        fc.array(fc.array(record, { minLength: 1, maxLength: 5 }), { minLength: 1, maxLength: 12 }),
        (batches) => {
          const source = new BatchSource();
          const options = { dataTypes: [type] };
          const one = new MapView(options);
          let other = new MapView(options);
          for (const [i, records] of batches.entries()) {
            const batch = source.records(records);
            source.logTime += 1;
            one.applyBatches(batch);
            other.applyBatches(batch);
            if (i === batches.length >>> 1) other = restoreMapView(other.freeze(), options);
          }
          expect(other.digest).toBe(one.digest);
          const all = { firstOffset: asOffset(1), lastOffset: one.offset };
          expect(other.results(all)).toEqual(one.results(all));
          expect(one.defectCount).toBe(0);
        },
      ),
      { numRuns: 60 },
    );
  });
};
