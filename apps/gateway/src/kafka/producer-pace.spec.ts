import { beforeEach, expect, test } from '@jest/globals';
import { VirtualTime } from '../../../../libs/kernel/src/testing/index.js';
import { ProducerPace } from './producer-pace.js';

const BATCH_BYTES = 16 * 1024;
const TOOK_MS = 8;

let time: VirtualTime;
let pace: ProducerPace;
let waiting: number;
let underWay: number;
/** How many requests began together, each time. */
let begun: number[];

const begin = (): void => {
  if (waiting === 0 || !pace.mayBegin(Array<number>(waiting).fill(BATCH_BYTES), underWay)) return;
  begun.push(waiting);
  underWay += waiting;
  waiting = 0;
};
const come = (requests: number): void => {
  for (let i = 0; i < requests; i++) {
    waiting++;
    begin();
  }
};
/** Answers all requests in flight. */
const answer = (): void => {
  time.pass(TOOK_MS);
  underWay = 0;
  pace.ended(waiting);
  begin();
};

beforeEach(() => {
  time = new VirtualTime();
  pace = new ProducerPace({ clock: time, scheduler: time }, begin);
  [waiting, underWay, begun] = [0, 0, []];
});

test('a client that waits for each answer is served at once', () => {
  for (let i = 0; i < 3; i++) {
    come(1);
    answer();
  }
  expect(begun).toEqual([1, 1, 1]);
});

test('five requests of a client begin together, again and again', () => {
  for (let i = 0; i < 5; i++) {
    come(5 - waiting);
    answer();
  }
  expect(begun).toEqual([1, 4, 5, 5, 5, 5]);
});

test('requests wait no longer than the last ones took', () => {
  come(1);
  answer();
  come(2);
  answer();
  begun = [];
  come(1);
  time.pass(TOOK_MS - 1);
  expect(begun).toEqual([]);
  time.pass(1);
  expect(begun).toEqual([1]);
});

test('large requests do not wait', () => {
  expect(pace.mayBegin([BATCH_BYTES], 0)).toBe(true);
  expect(pace.mayBegin([BATCH_BYTES], 1)).toBe(false);
  expect(pace.mayBegin([8 * BATCH_BYTES], 1)).toBe(true);
});
