import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { TidelineError } from '#kernel';
import { parseJson } from '#platform';
import { decodeRecords, encodeBatch } from '#wire';
import { recordToJson } from '#wire';
import { DEFAULT_LIMITS } from '../gateway-options.js';
import { recordOfJson } from './record-json.js';
import { recordsOfLines } from '../../json/records-body.js';

const isJson = (text: string): boolean => {
  try {
    parseJson(text);
    return true;
  } catch {
    return false;
  }
};

const roundTrip = (json: unknown): Record<string, unknown> => {
  const [record] = decodeRecords(encodeBatch([recordOfJson(json, DEFAULT_LIMITS)], { createTime: 1 }));
  return JSON.parse(recordToJson(record, 0, isJson)) as Record<string, unknown>;
};

/** Values with names that the parser rejects are covered by their own tests. */
const safeJson = fc
  .jsonValue({ maxDepth: 4 })
  .map((value) => JSON.parse(JSON.stringify(value)) as unknown)
  .filter((value) => isJson(JSON.stringify(value)));

describe('a record in JSON', () => {
  test('round-trips its key and value', async () => {
    await fc.assert(
      fc.property(safeJson, fc.string({ minLength: 1, unit: 'grapheme' }), (value, key) => {
        const back = roundTrip({ key, value });
        expect(back['key']).toBe(key);
        expect(back['value']).toEqual(value);
      }),
    );
  });

  test('round-trips arbitrary bytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 1 }), fc.uint8Array(), (key, value) => {
        const back = roundTrip({
          keyBase64: Buffer.from(key).toString('base64'),
          valueBase64: Buffer.from(value).toString('base64url'),
        });
        const bytes = (name: string): Buffer =>
          name in back ? Buffer.from(back[name] as string) : Buffer.from(back[`${name}Base64`] as string, 'base64');
        expect(bytes('key').equals(key)).toBe(true);
        expect(bytes('value').equals(value)).toBe(true);
      }),
    );
  });

  test('is one line, even if its value has line breaks', () => {
    const [record] = decodeRecords(
      encodeBatch(
        [
          {
            value: Buffer.from('{\r\n"a":\n"b\\n"}'),
            headers: [{ name: 'content-type', value: Buffer.from('application/json') }],
          },
        ],
        { createTime: 1 },
      ),
    );
    const text = recordToJson(record, 0, isJson);
    expect(text).not.toMatch(/[\r\n]/);
    expect((JSON.parse(text) as { value: unknown }).value).toEqual({ a: 'b\n' });
  });

  test('with a JSON content type but an invalid value is returned as both text and base64', () => {
    const headers = { 'content-type': 'application/json' };
    expect(roundTrip({ value: '{', headers })).toMatchObject({ value: '{', valueBase64: 'ew==' });
    expect(
      roundTrip({ value: `${'['.repeat(100)}${']'.repeat(100)}`, headers: { 'Content-Type': 'application/json' } })[
        'value'
      ],
    ).toMatch(/^\[\[/);
  });

  test('is parsed or rejected, and no input throws another error', async () => {
    await fc.assert(
      fc.property(fc.oneof(fc.jsonValue(), fc.object()), (json) => {
        try {
          recordOfJson(json, DEFAULT_LIMITS);
        } catch (error) {
          expect(error).toBeInstanceOf(TidelineError);
          expect(error).toMatchObject({ outcome: 'rejected' });
        }
      }),
    );
  });

  test('lines are parsed or rejected, and parsing many yields to the event loop', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), async (bytes) => {
        await recordsOfLines(Buffer.from(bytes), DEFAULT_LIMITS).catch((error: unknown) =>
          expect(error).toMatchObject({ outcome: 'rejected' }),
        );
      }),
    );
    let turns = 0;
    const countTurn = (): void => {
      turns++;
      next = setImmediate(countTurn);
    };
    let next = setImmediate(countTurn);
    const records = await recordsOfLines(Buffer.from('{"value":1}\n'.repeat(50_000)), DEFAULT_LIMITS);
    clearImmediate(next);
    expect(records).toHaveLength(50_000);
    expect(turns).toBeGreaterThanOrEqual(8);
  });
});
