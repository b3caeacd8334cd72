import { expect, test } from '@jest/globals';
import { list, text, wait } from '../commands/command.js';
import type { RedisSession } from '../redis-session.js';
import { OutsideAnswers } from './outside-answers.js';

test('a scan of 1,000 pages waits ten times, and a single page is fetched alone', async () => {
  const fetched: boolean[] = [];
  const scan = {
    plan: ([cursor]: readonly Buffer[], { readOnly }: RedisSession) =>
      wait(() => {
        fetched.push(readOnly);
        return list([text(String((Number(cursor) + 1) % 1000)), list([])]);
      }),
  };
  const server = { commands: new Map([['scan', scan]]), partitions: () => 1 };
  const answers = new OutsideAnswers({ server, readOnly: false } as unknown as RedisSession);
  const fetchedAtWaits: number[] = [];
  for (let cursor = 0; cursor < 1000; cursor++) {
    const answer = answers.ask([Buffer.from('SCAN'), Buffer.from(String(cursor))]);
    if ('tag' in answer) continue;
    await answer;
    fetchedAtWaits.push(fetched.length);
  }
  expect(fetchedAtWaits).toEqual([1, 3, 7, 15, 31, 63, 127, 255, 511, 1000]);
  expect(fetched.filter((isStale) => !isStale)).toHaveLength(10);
});
