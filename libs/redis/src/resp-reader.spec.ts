import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { RespProtocolError, RespReader, type RespLimits } from './resp-reader.js';

const limits: RespLimits = {
  argumentsMax: 1000,
  argumentBytesKeptMax: 100,
  argumentBytesMax: 1_000_000,
  commandBytesMax: 5000,
};

const encode = (args: readonly Buffer[]): Buffer =>
  Buffer.concat([
    Buffer.from(`*${args.length}\r\n`),
    ...args.flatMap((arg) => [Buffer.from(`$${arg.length}\r\n`), arg, Buffer.from('\r\n')]),
  ]);

/** Commands as text, in latin1. */
const read = (reader: RespReader, ...chunks: readonly (string | Buffer)[]): string[][] => {
  const commands: string[][] = [];
  for (const chunk of chunks) {
    reader.push(Buffer.from(chunk as string, 'latin1'));
    for (let args = reader.next(); args !== null; args = reader.next()) {
      commands.push(args.map((arg) => arg.toString('latin1')));
    }
  }
  return commands;
};

describe('RESP commands', () => {
  test('are parsed from arrays of bulk strings, several in one chunk', () => {
    const text = '*2\r\n$3\r\nGET\r\n$3\r\na\0b\r\n*1\r\n$4\r\nPING\r\n';
    expect(read(new RespReader(limits), text)).toEqual([['GET', 'a\0b'], ['PING']]);
  });

  test('are parsed inline, with quotes and escapes, and empty lines are skipped', () => {
    const text = "PING\r\n\r\n  SET k \"a b\\x00\\n\" 'it\\'s'\nGET k\r\n";
    expect(read(new RespReader(limits), text)).toEqual([['PING'], ['SET', 'k', 'a b\0\n', "it's"], ['GET', 'k']]);
  });

  test('that are empty arrays are skipped', () => {
    expect(read(new RespReader(limits), '*0\r\n*-1\r\n*1\r\n$4\r\nPING\r\n')).toEqual([['PING']]);
  });

  test('parse the same however the input is chunked', async () => {
    const command = fc.array(fc.uint8Array({ maxLength: 40 }), { minLength: 1, maxLength: 6 });
    await fc.assert(
      fc.property(fc.array(command, { maxLength: 8 }), fc.array(fc.integer({ min: 1, max: 60 })), (commands, cuts) => {
        const bytes = Buffer.concat(commands.map((args) => encode(args.map((arg) => Buffer.from(arg)))));
        const chunks: Buffer[] = [];
        let at = 0;
        for (const cut of cuts) chunks.push(bytes.subarray(at, (at += cut)));
        chunks.push(bytes.subarray(at));
        const expected = commands.map((args) => args.map((arg) => Buffer.from(arg).toString('latin1')));
        const given = chunks.filter(({ length }) => length > 0);
        const reader = new RespReader(limits);
        // Earlier arguments must not change when later bytes come.
        const seen: (readonly Buffer[])[] = [];
        for (const chunk of given) {
          reader.push(Buffer.from(chunk));
          for (let args = reader.next(); args !== null; args = reader.next()) seen.push(args);
        }
        expect(seen.map((args) => args.map((arg) => arg.toString('latin1')))).toEqual(expected);
      }),
    );
  });
});

describe('RESP limits', () => {
  test('an oversized argument is skipped, and its command is flagged', () => {
    const reader = new RespReader(limits);
    const large = encode([Buffer.from('SET'), Buffer.from('k'), Buffer.alloc(101)]);
    reader.push(large.subarray(0, 50));
    expect(reader.next()).toBeNull();
    reader.push(Buffer.concat([large.subarray(50), Buffer.from('*1\r\n$4\r\nPING\r\n')]));
    expect(reader.next()).toHaveLength(3);
    expect(reader.oversized).toBe(true);
    expect(reader.next()!.map(String)).toEqual(['PING']);
    expect(reader.oversized).toBe(false);
  });

  test.each([
    ['*1001\r\n', 'invalid multibulk length'],
    ['*99999999999999999999999\r\n', 'invalid multibulk length'],
    ['*1x\r\n', 'invalid multibulk length'],
    ['*1\r\n$1000001\r\n', 'invalid bulk length'],
    ['*1\r\n$-1\r\n', 'invalid bulk length'],
    ['*1\r\n!1\r\n', "expected '$', got '!'"],
    ['"a\r\n', 'unbalanced quotes in request'],
    ['a'.repeat(65_537), 'too big inline request'],
    [encode(Array.from({ length: 51 }, () => Buffer.alloc(100))), 'command larger than 5000 bytes'],
  ])('%j is a protocol error', (bytes, message) => {
    expect(() => read(new RespReader(limits), bytes)).toThrow(new RespProtocolError(message));
  });

  test('random input yields commands, a protocol error or nothing, and buffers no more than was received', async () => {
    const piece = fc.oneof(
      fc.uint8Array({ maxLength: 30 }).map((bytes) => Buffer.from(bytes)),
      fc
        .constantFrom('*', '$', '\r\n', '*3\r\n', '$1\r\n', '$-1\r\n', '"', "'", '\\x', '$500\r\n', '\n')
        .map(Buffer.from),
    );
    await fc.assert(
      fc.property(fc.array(piece, { maxLength: 40 }), (pieces) => {
        const reader = new RespReader(limits);
        let given = 0;
        try {
          for (const bytes of pieces) {
            given += bytes.length;
            reader.push(Buffer.from(bytes));
            while (reader.next() !== null);
            expect(reader.pendingBytes).toBeLessThanOrEqual(given);
          }
        } catch (error) {
          expect(error).toBeInstanceOf(RespProtocolError);
        }
      }),
      { numRuns: 2000 },
    );
  });
});
