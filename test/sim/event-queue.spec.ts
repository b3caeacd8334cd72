import { expect, test } from '@jest/globals';
import { EVENTS_MAX, EventQueue } from './event-queue.js';

test('a run whose virtual time stands still fails at the limit on events', () => {
  const queue = new EventQueue();
  const again = (): void => void queue.after(0, 0, again);
  again();
  queue.events = EVENTS_MAX - 2;
  expect([queue.step(1), queue.step(1)]).toEqual([0, 0]);
  expect(() => queue.step(1)).toThrow('a run comes to an end');
});
