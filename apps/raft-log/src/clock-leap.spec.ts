import { expect, test } from '@jest/globals';
import { TidelineError, asGroupId, asLogTime, asNodeId } from '#kernel';
import { refuseClockLeap } from './clock-leap.js';

const DAY_MS = 86_400_000;
const CLOCK_MS = Date.parse('2028-01-05T00:00:00Z');

/** Each log ends so many days before the clock, the metadata first. Null is an empty log, and NaN one that cannot be opened. */
const start = (logs: readonly (number | null)[], peers: readonly (number | null)[] = []) =>
  refuseClockLeap(
    {
      clockMs: CLOCK_MS,
      copies: logs.map((_, group) => ({ group: asGroupId(group), name: asNodeId(1) })),
      openLog: ({ group }) => {
        const days = logs[group];
        if (Number.isNaN(days)) throw new TidelineError('storage-damaged', 'the log is damaged');
        return { lastLogTime: asLogTime(days === null ? 0 : CLOCK_MS - days * DAY_MS), close: (done) => done() };
      },
      medians: async () => peers.map((days) => (days === null ? undefined : CLOCK_MS - days * DAY_MS)),
    },
    30 * DAY_MS,
  );

test.each([
  ['the directory is new', [], []],
  ['the logs are empty', [null, null], []],
  ['the pause is as long as the bound', [30], []],
  ['only the metadata are old', [400, NaN, 1], []],
  ['the clock is behind the logs', [-400], []],
  ['the cluster has gone on without the node', [400], [null, 0]],
])('a node starts if %s', async (_, logs, peers) => {
  await expect(start(logs, peers)).resolves.toBeUndefined();
});

test.each([
  ['it is alone', []],
  ['no other node runs', [null, null]],
])('a node whose clock is a year ahead of its logs does not start if %s', async (_, peers) => {
  await expect(start([400, NaN, 365], peers)).rejects.toThrow(
    /says 2028-01-05T00:00:00.000Z, and the node's logs end at 2027-01-05T00:00:00.000Z\. .* by 365d, .*--clock-leap-max 366d$/,
  );
});

test('a node whose clock is a year ahead of the running nodes is told to set it right', async () => {
  await expect(start([365], [null, 365])).rejects.toThrow(
    /The other nodes run at 2027-01-05T00:00:00.000Z, so set this machine's clock right$/,
  );
});
