import { expect, jest, test } from '@jest/globals';
import { Logger } from '@nestjs/common';
import type { Clock } from '#kernel';
import type { Metrics } from '#platform';
import { ScriptStopped } from '#redis';
import { StoppedScripts } from './stopped-scripts.js';

test('a stopped script is a problem of its view for five minutes, with its limit and remedy', () => {
  const warn = jest.spyOn(Logger.prototype, 'warn').mockImplementation(() => undefined);
  let nowMs = 0;
  const metrics = { counter: () => ({ inc: () => undefined }) } as unknown as Metrics;
  const report = new StoppedScripts(metrics, { monotonicMs: () => nowMs } as Clock);
  report.stopped(
    { view: 'jobs', user: '', digest: 'abc' },
    new ScriptStopped('size', 'used too many keys', 'Use fewer'),
  );
  expect(warn).toHaveBeenCalledWith('the script abc on jobs used too many keys and was stopped');
  warn.mockRestore();
  nowMs = 5 * 60_000 - 1;
  const detail = expect.stringMatching(/on jobs used too many keys .*\. Use fewer$/);
  expect(report.problems).toEqual([{ code: 'script-stopped', view: 'jobs', detail }]);
  nowMs++;
  expect(report.problems).toEqual([]);
});
