import { expect, test } from '@jest/globals';
import { LeftOutLog, leftOutOf } from './left-out-rows.js';
import { Counts, World, event } from './testing/projection-world.js';

test('the first dead letters of a view are logged at once, and more of them at most every ten minutes', async () => {
  const world = new World();
  const host = world.host([Counts]);
  const lines: string[] = [];
  const log = new LeftOutLog(world.time, (line) => lines.push(line));
  const linesAfter = async (ms: number): Promise<string[]> => {
    await world.time.advance(ms);
    log.note(leftOutOf(host.hosted));
    return lines.splice(0);
  };
  expect(await linesAfter(1000)).toEqual([]);
  await world.append(0, event('a', 'x', 'bad'));
  expect(await linesAfter(1000)).toEqual([
    expect.stringMatching(
      /^view counts leaves out 1 row or event that it cannot compute \(\uFFF9events\uFFFAError: not this one, for key "a"\uFFFB, at .*projection-world\.[jt]s:\d+\): tideline view dead-letters counts$/,
    ),
  ]);
  await world.append(1, event('b', 'x', 'bad'));
  expect(await linesAfter(590_000)).toEqual([]);
  expect(await linesAfter(10_000)).toEqual([expect.stringContaining('leaves out 2 rows or events')]);
  expect(await linesAfter(700_000)).toEqual([]);
});

test('dead letters that follow a discard are logged, although they are fewer than before', async () => {
  const { time } = new World();
  const lines: string[] = [];
  const log = new LeftOutLog(time, (line) => lines.push(line));
  log.note([{ view: 'v', count: 5, error: 'old' }]);
  log.note([]);
  await time.advance(600_000);
  log.note([{ view: 'v', count: 1, error: 'new' }]);
  expect(lines).toEqual([expect.stringContaining('(old)'), expect.stringContaining('(new)')]);
});
