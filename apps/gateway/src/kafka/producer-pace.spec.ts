import { beforeEach, expect, test } from '@jest/globals';
import { VirtualTime } from '../../../../libs/kernel/src/testing/index.js';
import { ProducerPace } from './producer-pace.js';

const BATCH_BYTES = 16 * 1024;
const LATENCY_MS = 8;

let time: VirtualTime;
let pace: ProducerPace;
let waiting: number;
let inFlight: number;
/** The size of each group of requests that started together. */
let groupSizes: number[];

const begin = (): void => {
  if (waiting === 0 || !pace.mayBegin(Array<number>(waiting).fill(BATCH_BYTES), inFlight)) return;
  groupSizes.push(waiting);
  inFlight += waiting;
  waiting = 0;
};
const receive = (requests: number): void => {
  for (let i = 0; i < requests; i++) {
    waiting++;
    begin();
  }
};
/** Answers all requests in flight. */
const answer = (): void => {
  time.pass(LATENCY_MS);
  inFlight = 0;
  pace.ended(waiting);
  begin();
};

beforeEach(() => {
  time = new VirtualTime();
  pace = new ProducerPace({ clock: time, scheduler: time }, begin);
  [waiting, inFlight, groupSizes] = [0, 0, []];
});

test('a client that waits for each answer is served at once', () => {
  for (let i = 0; i < 3; i++) {
    receive(1);
    answer();
  }
  expect(groupSizes).toEqual([1, 1, 1]);
});

test("a client's five pipelined requests keep starting together", () => {
  for (let i = 0; i < 5; i++) {
    receive(5 - waiting);
    answer();
  }
  expect(groupSizes).toEqual([1, 4, 5, 5, 5, 5]);
});

test('requests are held no longer than the previous ones took', () => {
  receive(1);
  answer();
  receive(2);
  answer();
  groupSizes = [];
  receive(1);
  time.pass(LATENCY_MS - 1);
  expect(groupSizes).toEqual([]);
  time.pass(1);
  expect(groupSizes).toEqual([1]);
});

test('large requests do not wait', () => {
  expect(pace.mayBegin([BATCH_BYTES], 0)).toBe(true);
  expect(pace.mayBegin([BATCH_BYTES], 1)).toBe(false);
  expect(pace.mayBegin([8 * BATCH_BYTES], 1)).toBe(true);
});
