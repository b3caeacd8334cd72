import { expect, test } from '@jest/globals';
import { passedRun } from './passed-run.js';

const VERDICTS = [
  'ok   nothing unexpected while it ran',
  /^ok {3}\d+ operations on \d+ keys are linearizable$/m,
  /^ok {3}\d+ records appended by 9 producers, \d+ in the log: acknowledged ones once and in order, refused ones not$/m,
  'ok   a tail by the SDK saw every record once and in order',
  /^ok {3}a tail by server-sent events, over [1-9]\d* streams, saw every record once and in order$/m,
  /^ok {3}\d+ increments and \d+ pushes took effect once, \d+ were sent again and had the same result$/m,
  /^ok {3}\d+ leases: \d+ looks at them agree with log and log time$/m,
  'ok   the archive of every node holds what expired, once',
  /^ok {3}[12] topics were split: /m,
  'ok   every node reads the same records',
  'ok   views of all nodes have the same digests at the same offsets',
  /^ok {3}the logs of \d+ groups are the same on all disks, byte by byte$/m,
  'ok   the offline check finds no damage on any disk',
];

test('a minute of kills, partitions, pauses and flipped bytes under load passes every check', async () => {
  const output = await passedRun('--quick', '--rate', '200');
  for (const verdict of VERDICTS) expect(output).toMatch(verdict);
  expect(output).toMatch(/^faults .*kill -9 of a leader [1-9]/m);
  expect(output).toMatch(/^operations .*append done [1-9]\d\d/m);
});
