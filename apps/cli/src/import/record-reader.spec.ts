import { describe, expect, test } from '@jest/globals';
import { TypedValue, type RecordToAppend } from '#client';
import { JsonValues } from './json-values.js';
import { RecordReader, type RecordOptions } from './record-reader.js';

const recordsOf = (text: string, options: Partial<RecordOptions> = {}): RecordToAppend[] => {
  const reader = new RecordReader({ shape: null, ...options });
  const values = new JsonValues();
  return [...values.push(text), ...values.end()].map((row) => reader.recordOf(row));
};
const keysOf = (text: string): unknown[] => recordsOf(text, { key: 'id' }).map(({ key }) => key);

describe('records imported from JSON values', () => {
  test("keep the value's digits, member order and names, without whitespace", () => {
    expect(recordsOf('{ "b": 1.10, "1": 12345678901234567890,\n "t": "a \\u00e9\\n" , "big":1e400}')).toEqual([
      { value: '{"b":1.10,"1":12345678901234567890,"t":"a é\\n","big":1e400}' },
    ]);
    expect(recordsOf('"text"\n5', { type: 'seen' })).toEqual([
      { value: '"text"', type: 'seen' },
      { value: '5', type: 'seen' },
    ]);
  });

  test('get distinct keys for distinct numbers, and the same key for equal ones', () => {
    expect(keysOf('{"id":9007199254740992}{"id":9007199254740993}')).toEqual(['9007199254740992', '9007199254740993']);
    expect(keysOf('{"id":1}{"id":1.0}{"id":1e0}{"id":0.5}{"id":"x"}')).toEqual(['1', '1', '1', '0.5', 'x']);
    expect(keysOf('{"a":{"id":7},"id":0.12345678901234567890}')).toEqual(['0.12345678901234567890']);
    expect(keysOf('{"id":1e400}{"id":1e-400}')).toEqual(['1e400', '1e-400']);
  });

  test('find their key in a nested member and in another letter case, but prefer the exact name', () => {
    const text = `{"user":{"id":9007199254740993}} {"User":{"ID":"b"}} {"user.id":"c","user":{"id":"x"}}
      {"user":{"ID":"x","id":"d"}}`;
    expect(recordsOf(text, { key: 'user.id' }).map(({ key }) => key)).toEqual(['9007199254740993', 'b', 'c', 'd']);
  });

  test('are rejected if the key member is missing or not a valid key', () => {
    for (const text of ['{"a":1}', '5', '{"id":null}', '{"id":""}', '{"id":{}}'])
      expect(() => keysOf(text)).toThrow('it has no member "id" that is a string or number');
    expect(() => keysOf('{"ID":1,"Id":2}')).toThrow('string or number; it has "ID", "Id"');
    expect(() => keysOf('{"id":"\\ud800"}')).toThrow('surrogate');
  });
});

describe('records imported from an exported log', () => {
  test('are recognised in the formats that the CLI and REST print', () => {
    const place = '"partition":0,"offset":1,"timestamp":"2026-03-01T09:00:00.000Z"';
    const timestamp = Date.UTC(2026, 2, 1, 9);
    const text = [
      `{${place},"key":"a","type":"placed","user":"ann","value":{"n":12345678901234567890}}`,
      `{${place},"key":"a","value":null}`,
      `{${place},"keyBase64":"/w==","valueBase64":"/v8=","headers":{"h":["x",{"base64":"/w=="}]},"ttlMs":500}`,
      `{${place},"key":"n","value":null,"op":{"name":"incrby","args":["5"]}}`,
      `{${place},"key":"n","value":null,"opBase64":"AQZpbmNyYnkBATU="}`,
      `{${place},"key":"//8=","keyEncoding":"base64","value":"/w==","valueEncoding":"base64"}`,
    ].join('\n');
    const json = new TypedValue(Buffer.from('{"n":12345678901234567890}'), 'application/json');
    const op = { name: 'incrby', args: [Buffer.from('5')] };
    expect(recordsOf(text)).toEqual([
      { key: 'a', value: json, type: 'placed', timestamp },
      { key: 'a', value: null, timestamp },
      {
        key: Buffer.from([255]),
        value: Buffer.from([254, 255]),
        headers: { h: ['x', Buffer.from([255])] },
        ttlMs: 500,
        timestamp,
      },
      { key: 'n', value: null, timestamp, op },
      { key: 'n', value: null, timestamp, op },
      { key: Buffer.from([255, 255]), value: Buffer.from([255]), timestamp },
    ]);
  });

  test('get their stored bytes back when a string has a JSON content type', () => {
    const text = '"value":"a\\nb","headers":{"content-type":"application/json"}';
    const valuesOf = (line: string): unknown[] => recordsOf(line, { shape: 'records' }).map(({ value }) => value);
    expect(valuesOf(`{"offset":1,${text}}`)).toEqual(['"a\\nb"']);
    expect(valuesOf(`{${text}}`)).toEqual(['a\nb']);
  });

  test('are read as plain values if a key member is named or the first line has unknown members', () => {
    const line = '{"partition":0,"offset":1,"timestamp":5,"key":"a","value":1}';
    expect(recordsOf(line, { key: 'offset' })).toEqual([{ key: '1', value: line }]);
    const other = line.replace('value', 'message');
    expect(recordsOf(other)).toEqual([{ value: other }]);
    expect(() => recordsOf(`${line}\n${other}`)).toThrow('a record has no member "message"');
  });

  test('are rejected if their write was conditional on an offset', () => {
    const line = (op: string): string =>
      `{"partition":0,"offset":1,"timestamp":5,"key":"a","value":"x","op":{"name":"put-if","args":[{"base64":"${op}"}]}}`;
    expect(recordsOf(line('AQ=='))).toHaveLength(1);
    expect(() => recordsOf(line('AwEAAAAAAAAA'))).toThrow(/holds in its own log only/);
  });

  test("are recognised in kcat's JSON format", () => {
    const line =
      '{"topic":"t","partition":0,"offset":7,"tstype":"create","ts":1700000000000,"broker":1,"headers":["a","1","a","2"],"key":"k","payload":"{\\"x\\":1}"}';
    expect(recordsOf(`${line}\n${line.replace(/"payload".*/, '"payload":null}')}`)).toEqual([
      { key: 'k', value: '{"x":1}', headers: { a: ['1', '2'] }, timestamp: 1_700_000_000_000 },
      { key: 'k', value: null, headers: { a: ['1', '2'] }, timestamp: 1_700_000_000_000 },
    ]);
  });
});
