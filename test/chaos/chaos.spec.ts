import { spawn } from 'node:child_process';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, expect, test } from '@jest/globals';
import { CHORES } from './life/chores.js';

const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..');
const RUN_MS_MAX = 280_000;
/** One round of all chores takes eight minutes beside other specs. Each chore has its own limit. */
const LIFE_MS_MAX = 780_000;

let child: ReturnType<typeof spawn> | null = null;

// On SIGTERM the chaos program stops its nodes, too.
afterAll(async () => {
  if (child === null || child.exitCode !== null || child.signalCode !== null) return;
  const ended = new Promise((resolve) => child!.once('exit', resolve));
  child.kill('SIGTERM');
  await ended;
});

/** Runs the chaos program, expects it to pass, and resolves with its output. */
const passedRun = async (...args: readonly string[]): Promise<string> => {
  child = spawn(process.execPath, [join(root, 'dist', 'test', 'chaos', 'main.js'), ...args], {
    cwd: root,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let output = '';
  for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (chunk: Buffer) => (output += String(chunk)));
  const code = await new Promise((resolve) => child!.once('exit', resolve));
  // The problems come first, since a reader of a long output may see only its beginning.
  const problems = output.split('\n').filter((line) => /PROBLEM|^FAIL|^ {7}/.test(line));
  expect([...problems, output].join('\n')).toMatch(/chaos passed/);
  expect(code).toBe(0);
  return output;
};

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

test(
  'a minute of kills, partitions, pauses and flipped bytes under load passes every check',
  async () => {
    const output = await passedRun('--quick', '--rate', '200');
    for (const verdict of VERDICTS) expect(output).toMatch(verdict);
    expect(output).toMatch(/^faults .*kill -9 of a leader [1-9]/m);
    expect(output).toMatch(/^operations .*append done [1-9]\d\d/m);
  },
  RUN_MS_MAX,
);

test(
  'an application lives through every chore of the manual, and gets only the errors that it announces',
  async () => {
    const output = await passedRun('--life', '--minutes', '2');
    for (const chore of Object.keys(CHORES)) expect(output).toMatch(new RegExp(`^chores .*${chore} [1-9]`, 'm'));
    expect(output).toMatch(/^errors +storage-full \S+ \d+ · view-halted \S+ \d+$/m);
    expect(output).toMatch(/^calls .*write to ledger [1-9]\d\d/m);
  },
  LIFE_MS_MAX,
);
