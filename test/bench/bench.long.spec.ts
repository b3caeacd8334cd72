import { execFile } from 'node:child_process';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeAll, describe, expect, test } from '@jest/globals';
import { hasPostgres } from '../support/postgres-server.js';
import { median, quantile, type Benchmark, type Contender, type Sample } from './bench.js';
import { application } from './benchmarks/application.js';
import { benchmarks } from './benchmarks/index.js';
import { chartOf } from './chart.js';
import { FIGURES } from './figures.js';
import { jsonOf, resultOf, tableOf } from './result.js';
import { requestKey, tidelineGets } from './wrk-requests.js';

const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..');

/** Runs the compiled benchmark program, as `npm run bench` does. */
const bench = (
  ...args: string[]
): Promise<{ readonly code: number; readonly stdout: string; readonly stderr: string }> =>
  new Promise((resolve) => {
    execFile(
      process.execPath,
      [join(root, 'dist', 'test', 'bench', 'main.js'), ...args],
      { cwd: root, timeout: 190_000, maxBuffer: 16 * 1024 * 1024 },
      (error, stdout, stderr) => resolve({ code: error === null ? 0 : Number(error.code ?? 1), stdout, stderr }),
    );
  });

beforeAll(
  () =>
    new Promise<void>((resolve, reject) => {
      execFile(process.execPath, [join(root, 'apps/package/build/build.mjs'), '--if-needed'], (error) =>
        error ? reject(error) : resolve(),
      );
    }),
);

const SHORT_RUN = ['--first', '--seconds', '0.2', '--runs', '1', '--json'];

interface ResultJson {
  readonly name: string;
  readonly unit: string;
  readonly ours: number;
  readonly peer: number | null;
  readonly ratio: number | null;
  readonly runs: readonly { readonly ours: Sample; readonly peer: Sample | null }[];
}

describe('the benchmark program', () => {
  test('lists the benchmarks when none is named', async () => {
    const { code, stdout } = await bench();
    expect(code).toBe(0);
    const names = ['put-rest', 'get-rest', 'put-native', 'get-native', 'append-batches', 'tail', 'replay'];
    for (const name of [...names, 'memory', 'growth']) expect(stdout).toContain(`  ${name} `);
  });

  test('exits with code 2 for an unknown benchmark, case or peer, and lists the valid names', async () => {
    const unknown = await bench('put-carrier-pigeon');
    expect(unknown.code).toBe(2);
    expect(unknown.stderr).toContain('put-native');
    const wrongCase = await bench('put-native', '--case', '3 in flight');
    expect(wrongCase.code).toBe(2);
    expect(wrongCase.stderr).toContain('256 in flight');
    expect((await bench('put-native', '--vs', 'paper')).code).toBe(2);
    expect(await bench('guard', '--runs', '1')).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('no options'),
    });
  });

  test('compares three nodes with the bare peer and reports the CPU time of each process', async () => {
    const { code, stdout, stderr } = await bench('put-native', ...SHORT_RUN, '--vs', 'bare');
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    const answer = JSON.parse(stdout) as ResultJson;
    expect(answer.name).toBe('put-native');
    expect(answer.ratio).toBeCloseTo(answer.ours / answer.peer!, 6);
    expect(answer.runs).toHaveLength(1);
    const processes = ['servers', 'leader', 'follower-1', 'follower-2', 'load'];
    expect(Object.keys(answer.runs[0].ours.cpuUs!)).toEqual(processes);
    expect(Object.keys(answer.runs[0].peer!.cpuUs!)).toEqual(processes);
  });

  const testWithPostgres = hasPostgres('put-spread') ? test : test.skip;
  testWithPostgres('compares writes over many topics with PostgreSQL and its two standbys', async () => {
    const { code, stdout, stderr } = await bench('put-spread', ...SHORT_RUN, '--vs', 'postgres');
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    expect(stdout).toMatch(/PostgreSQL \S+ ×3, synced/);
    const [{ ours, peer }] = (JSON.parse(stdout) as ResultJson).runs;
    for (const side of [ours, peer!]) {
      expect(side.value).toBeGreaterThan(0);
      expect(Object.keys(side.cpuUs!)).toEqual(['servers', 'load']);
    }
  });

  test('compares a grouped join with db-ivm, and both have the right totals', async () => {
    const { code, stdout, stderr } = await bench(
      'derived',
      ...SHORT_RUN,
      '--case',
      'grouped join, distinct values',
      '--vs',
      'db-ivm',
    );
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    expect((JSON.parse(stdout) as ResultJson).ratio).toBeGreaterThan(0);
  });

  test("keeps a shop's views equal to the model in Tideline, in db-ivm and by hand", async () => {
    // The bare peer runs without Tideline, whose starts take most of the time.
    const bare = await application.peer!({ seconds: 0.2, directory: tmpdir() }, '', 'bare');
    const [{ code, stdout, stderr }, { value }] = await Promise.all([
      bench('application', '--seconds', '0.2', '--runs', '1', '--vs', 'db-ivm'),
      bare!.run(0.2),
    ]);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    expect(stdout).toMatch(/an order's status, µs( +[\d.,]+){3}\n/);
    expect(stdout).toMatch(/one write and a default read, µs +[\d.,]+ +– +–\n/);
    expect(value).toBeGreaterThan(0);
  });

  // To run all benchmarks briefly: npm run bench -- all --first --seconds 0.2 --runs 1
  test('runs several benchmarks in one invocation', async () => {
    const names = ['append-batches', 'tail', 'replay'];
    const { code, stdout, stderr } = await bench(...names, ...SHORT_RUN);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    const { results } = JSON.parse(stdout) as { readonly results: readonly ResultJson[] };
    expect(results.map(({ name }) => name)).toEqual(names);
    for (const { ours } of results) expect(ours).toBeGreaterThan(0);
  });
});

test("each of the manual's figures names a case and a peer that exist", () => {
  for (const [name, which, { vs } = {}] of FIGURES)
    expect(benchmarks.find((benchmark) => benchmark.name === name)).toMatchObject({
      cases: expect.arrayContaining(which ? [which] : []),
      peers: expect.arrayContaining(vs ? [vs] : []),
    });
});

describe('a benchmark result', () => {
  const benchmark: Benchmark = {
    name: 'walk',
    unit: 'steps/s',
    higherIsBetter: true,
    summary: '',
    cases: [''],
    peers: ['etcd'],
    ours: () => Promise.reject(new Error('not started')),
  };
  const contender = (description: string): Contender => ({
    description,
    run: () => Promise.resolve({ value: 0 }),
    stop: () => Promise.resolve(),
  });
  const sides = { ours: contender('us'), peer: contender('them'), peerName: 'etcd' as const };
  const runs = [
    { ours: { value: 10, p50Ms: 1, cpuUs: { leader: 3 } }, peer: { value: 5 } },
    { ours: { value: 30, p50Ms: 3, cpuUs: { leader: 5 } }, peer: { value: 5 } },
    { ours: { value: 20, p50Ms: 2, cpuUs: { leader: 4 } }, peer: { value: 20 } },
  ];

  test('has the medians of its runs, and the median ratio of the pairs', () => {
    const result = resultOf(benchmark, '', sides, runs);
    expect(result).toMatchObject({ ours: 20, peer: 5, ratio: 2 });
    expect(result.details.ours).toMatchObject({ min: 10, max: 30, p50Ms: 2, cpuUs: { leader: 4 } });
    expect(tableOf(result)).toContain('ratio ours / peer, median of 3 pairs: 2.00');
  });

  test('has a line with the medians of each part of the work', () => {
    const parted = [3, 1, 2].map((ms) => ({
      ours: { value: 1, parts: { q1: { ms }, q2: { ms: 10 * ms } } },
      peer: null,
    }));
    const lines = tableOf(resultOf(benchmark, '', { ...sides, peer: null }, parted)).split('\n');
    expect(lines.slice(2)).toEqual(['    q1   ms 2.00', '    q2   ms 20.0']);
  });

  test('is one JSON object, whatever the number of cases', () => {
    const [one, other] = ['a', 'b'].map((which) => resultOf(benchmark, which, sides, runs));
    const parsed = JSON.parse(jsonOf([one, other], { seconds: 1 })) as ResultJson & {
      cases: unknown[];
      seconds: number;
    };
    expect(parsed).toMatchObject({ name: 'walk', unit: 'steps/s', ours: 20, peer: 5, ratio: 2, seconds: 1 });
    expect(parsed.cases).toHaveLength(2);
  });

  test('is drawn with both sides to one scale', () => {
    const svg = chartOf([resultOf(benchmark, 'up & down', sides, runs)], 'a machine');
    expect(svg).toContain('walk, up &#38; down');
    expect(svg).toContain('2.00 × etcd');
    // 20 and 5 steps/s: the longer bar fills the panel, the other a quarter of it.
    expect(svg).toMatch(/width="330\.0"[^]*width="82\.5"/);
  });

  test('uses the standard definitions of median and quantile', () => {
    expect(median([4, 1, 3, 2])).toBe(2.5);
    expect(quantile([5, 1, 3], 0.5)).toBe(3);
    expect(quantile([], 0.5)).toBeNaN();
  });
});

test('requests for wrk have padded keys and are complete HTTP messages', () => {
  expect(requestKey(1)).toBe('bench-key-0000000100');
  expect(tidelineGets('?consistency=stale')).toContain(
    '"GET /v1/views/default/entries/bench-key-0000000100?consistency=stale HTTP/1.1\\r\\nHost: 127.0.0.1\\r\\n\\r\\n"',
  );
});
