import { expect, jest, test } from '@jest/globals';
import { VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { ReadPriority } from './read-priority.js';

test('a view gives way only while a read is under way, and goes on once when that read has failed', async () => {
  const [priority, goOn] = [new ReadPriority(new VirtualTime()), jest.fn()];
  expect(priority.givesWay(goOn)).toBe(false);
  const read = priority.during(Promise.reject(new Error('timeout')));
  expect([priority.givesWay(goOn), priority.givesWay(goOn), goOn.mock.calls.length]).toEqual([true, true, 0]);
  await expect(read).rejects.toThrow('timeout');
  expect([goOn.mock.calls.length, priority.givesWay(goOn)]).toEqual([1, false]);
});

test('a read that hangs holds a view up for ten milliseconds at a time', async () => {
  const time = new VirtualTime();
  const [priority, goOn] = [new ReadPriority(time), jest.fn()];
  void priority.during(new Promise(() => undefined));
  for (const times of [1, 2]) {
    priority.givesWay(goOn);
    await time.advance(10);
    expect(goOn).toHaveBeenCalledTimes(times);
  }
});
