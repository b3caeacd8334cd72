import { expect, test } from '@jest/globals';
import { readRequest, readRequestHeader, writeRequest, writeResponse } from './api.js';
import { deleteGroups, offsetFetch } from './messages/index.js';

const HEADER = { version: 7, correlationId: 1, clientId: null };

const read = (names: readonly string[], partitions: number) => {
  const topics = names.map((name) => ({ name, partitions: Array.from({ length: partitions }, (_, n) => n) }));
  const { body } = readRequestHeader(writeRequest(offsetFetch, HEADER, { groupId: 'g', topics }).subarray(4));
  body.elementBytesMax = 100 * 1024;
  return readRequest(offsetFetch, HEADER.version, body).topics;
};

test("a request's items count against a limit, each with the names around it but not with those beside it", () => {
  expect(read(['t'], 90)).toHaveLength(1);
  expect(() => read(['t'], 100)).toThrow('at most 99 topics, partitions or other items');
  expect(read(['t'.repeat(10_000), 'u'.repeat(10_000)], 4)).toHaveLength(2);
  expect(() => read(['t'.repeat(10_000)], 10)).toThrow('at most 9 topics');
});

test('an answer ends at its limit', () => {
  const results = Array.from({ length: 100 }, () => ({ groupId: 'g'.repeat(100), errorCode: 0 }));
  const write = (bytesMax: number) => writeResponse(deleteGroups, { ...HEADER, version: 2 }, { results }, bytesMax);
  expect(write(11_000)).toEqual(write(Infinity));
  expect(() => write(10_000)).toThrow('at most 10000 bytes');
});
