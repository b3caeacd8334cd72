import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { RecordLog } from './record-log';

interface PendingRequest {
  readonly url: string;
  readonly answer: (body: object) => void;
  readonly fail: () => void;
}

const { fetch: realFetch } = globalThis;
/** The requests so far. An answer arrives even after an abort, like one that was already received. */
let requests: PendingRequest[];
let log: RecordLog;

const requestsTo = (part: string): PendingRequest[] => requests.filter(({ url }) => url.includes(part));
const endRequests = (): PendingRequest[] => requests.filter(({ url }) => url.endsWith('/orders'));
const answer = async (request: PendingRequest, body: object): Promise<void> => {
  request.answer(body);
  await jest.advanceTimersByTimeAsync(0);
};
const endAt = (commitOffset: number): object => ({ partitions: [{ partition: 0, commitOffset }] });
const pageOf = (offset: number, cursor: string | null): object => ({
  records: [{ partition: 0, offset }],
  cursor,
  searched: 1,
  total: offset,
});

beforeEach(async () => {
  jest.useFakeTimers();
  requests = [];
  globalThis.document = new EventTarget() as Document;
  globalThis.fetch = (url) =>
    new Promise((resolve, reject) => {
      requests.push({
        url: url as string,
        answer: (body) =>
          resolve({ ok: true, headers: new Headers(), text: async () => JSON.stringify(body) } as Response),
        fail: () => reject(new TypeError('Failed to fetch')),
      });
    });
  log = new RecordLog({ topic: 'orders', partition: null, filter: {} as never, from: null, to: null });
  await answer(endRequests()[0], endAt(5));
});
afterEach(() => {
  log.close();
  globalThis.fetch = realFetch;
  Reflect.deleteProperty(globalThis, 'document');
  jest.useRealTimers();
});

test('a jump to now searches from the new end, and drops a late page of the earlier search', async () => {
  void log.jumpToNow();
  await answer(endRequests()[1], endAt(900));
  await answer(requestsTo('/search')[0], pageOf(5, '0:5'));
  expect(log.rows.value).toEqual([]);
  expect(log.searching.value).toBe(true);
  expect(requestsTo('/search').map(({ url }) => url.split('cursor=')[1])).toEqual(['0%3A6', '0%3A901']);
  await answer(requestsTo('/search')[1], pageOf(900, null));
  expect([log.rows.value.length, log.complete.value, log.searching.value]).toEqual([1, true, false]);
});

test('of two jumps only the later one opens a tail', async () => {
  void log.jumpToNow();
  void log.jumpToNow();
  await answer(endRequests()[2], endAt(900));
  await answer(endRequests()[1], endAt(800));
  expect(requestsTo('/tail').map(({ url }) => url.split('lastEventId=')[1])).toEqual(['0%3A5', '0%3A900']);
});

test('a broken tail is not resumed at its old position after a jump', async () => {
  requestsTo('/tail')[0].fail();
  await jest.advanceTimersByTimeAsync(0);
  void log.jumpToNow();
  await jest.advanceTimersByTimeAsync(1000);
  expect(requestsTo('/tail')).toHaveLength(1);
});
