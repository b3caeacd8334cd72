import { expect, test } from '@jest/globals';
import { VirtualTime } from '../../../../../libs/command-log/src/testing/index.js';
import { ScriptTurns } from './script-turns.js';

/** `work` passes time within one pass of the event loop. */
const open = () => {
  const time = new VirtualTime();
  let workedMs = 0;
  const clock = { wallMs: () => time.wallMs(), monotonicMs: () => time.monotonicMs() + workedMs };
  const nextPass = () => time.until(new Promise<void>((resolve) => time.defer(resolve)));
  return { turns: new ScriptTurns({ clock, scheduler: time }), nextPass, work: (ms: number) => (workedMs += ms) };
};

test('a group that has waited for I/O gets a whole turn', async () => {
  const { turns, nextPass, work } = open();
  turns.beginIfIdle();
  work(9);
  await nextPass();
  turns.beginIfIdle();
  work(9);
  expect(turns.isOver).toBe(false);
});

test('groups that run in one pass of the event loop share a turn', () => {
  const { turns, work } = open();
  turns.beginIfIdle();
  work(9);
  turns.beginIfIdle();
  work(9);
  expect(turns.isOver).toBe(true);
});
