import { expect, test } from '@jest/globals';
import type { TidelineError } from '#kernel';
import { NEVER } from 'rxjs';
import { FollowedHosts } from './followed-hosts.js';

test('a watch ends when another host answers a read of its partition, and only then', () => {
  const followed = new FollowedHosts<string>();
  const part = { view: 'cards', partition: 0 };
  const ends: string[] = [];
  followed.follow(part, 'first', NEVER).subscribe({ error: ({ code }: TidelineError) => ends.push(code) });
  followed.noteAnswer(part, 'first');
  followed.noteAnswer({ ...part, partition: 1 }, 'second');
  expect([followed.hostOf(part), ends]).toEqual(['first', []]);
  followed.noteAnswer(part, 'second');
  expect([followed.hostOf(part), ends]).toEqual([null, ['not-ready']]);
});
