import { parseArgs } from 'node:util';
import { FULL_SIZE_SECONDS, PEER_NAMES, type PeerName } from './bench.js';
import { benchmarks } from './benchmarks/index.js';
import { FIGURES, FIGURES_SUMMARY, VIEW_FIGURES, VIEW_FIGURES_SUMMARY, runFigures } from './figures.js';
import { GUARD_SUMMARY, runGuard } from './guard.js';
import { machine } from './machine.js';
import { RELEASE } from './release.js';
import { jsonOf, tableOf, type CaseResult } from './result.js';
import { runCase, stopCase } from './run-case.js';

/**
 * `npm run bench` lists the benchmarks; `npm run bench -- NAME [--vs PEER] [--case C | --first] [--seconds S] [--runs R] [--json]
 * [--rows N] [--profile DIR]` runs one, or several, or `all`. `npm run bench -- guard` compares this build with the last release.
 */

/** V8 compiles what is hot in the first 15 to 20 s, in the servers and in the load. The first run would measure that. */
const WARM_UP_SECONDS = 15;

const INTERRUPTED = 130;

const interrupted = (): void => {
  void stopCase().finally(() => process.exit(INTERRUPTED));
};

const list = (): void => {
  console.log(
    'npm run bench -- NAME|all [--vs PEER] [--case CASE | --first] [--seconds 5] [--runs 3] [--rows N] [--json] [--profile DIR]\n',
  );
  console.log(`  ${'guard'.padEnd(16)} ${GUARD_SUMMARY}`);
  console.log(`  ${'figures'.padEnd(16)} ${FIGURES_SUMMARY}`);
  console.log(`  ${'view-figures'.padEnd(16)} ${VIEW_FIGURES_SUMMARY}`);
  for (const benchmark of benchmarks) {
    console.log(`  ${benchmark.name.padEnd(16)} ${benchmark.summary}`);
    const details = [
      benchmark.cases.length > 1 ? `cases: ${benchmark.cases.join(', ')}` : '',
      benchmark.peers.length > 0 ? `peers: ${benchmark.peers.join(', ')}` : '',
    ].filter(Boolean);
    if (details.length > 0) console.log(`  ${''.padEnd(16)} ${details.join(' · ')}`);
  }
};

const main = async (): Promise<number> => {
  process.once('SIGINT', interrupted);
  process.once('SIGTERM', interrupted);
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      vs: { type: 'string' },
      case: { type: 'string' },
      seconds: { type: 'string', default: '5' },
      runs: { type: 'string', default: '3' },
      rows: { type: 'string' },
      json: { type: 'boolean', default: false },
      first: { type: 'boolean', default: false },
      profile: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help || positionals.length === 0) {
    list();
    return 0;
  }
  const wholeRuns = {
    guard: runGuard,
    figures: () => runFigures(FIGURES),
    'view-figures': () => runFigures(VIEW_FIGURES),
  };
  for (const [name, run] of Object.entries(wholeRuns)) {
    if (!positionals.includes(name)) continue;
    if (process.argv.length === 3) return run();
    console.error(`${name} runs alone and takes no options`);
    return 2;
  }
  const seconds = Number(values.seconds);
  const runs = Number(values.runs);
  if (!(seconds > 0 && seconds <= 600) || !(Number.isInteger(runs) && runs >= 1 && runs <= 100)) {
    console.error('--seconds takes 0 … 600, --runs 1 … 100');
    return 2;
  }
  const rows = values.rows === undefined ? undefined : Number(values.rows);
  if (rows !== undefined && !(Number.isInteger(rows) && rows >= 1000 && rows <= 1e8)) {
    console.error('--rows takes 1000 … 100000000');
    return 2;
  }
  if (values.vs !== undefined && !PEER_NAMES.some((peer) => peer === values.vs)) {
    console.error(`--vs ${values.vs}: one of ${PEER_NAMES.join(', ')}`);
    return 2;
  }
  const chosen = positionals.includes('all')
    ? benchmarks
    : benchmarks.filter((benchmark) => positionals.includes(benchmark.name));
  const strange = positionals.find(
    (name) => name !== 'all' && !benchmarks.some((benchmark) => benchmark.name === name),
  );
  if (strange !== undefined) {
    console.error(
      `${strange}: no such benchmark; there are ${benchmarks.map((benchmark) => benchmark.name).join(', ')}`,
    );
    return 2;
  }
  const results: CaseResult[] = [];
  for (const benchmark of chosen) {
    const cases = benchmark.cases.filter((which, i) =>
      values.case === undefined
        ? (i === 0 || !values.first) && !benchmark.onRequest?.includes(which)
        : which === values.case,
    );
    if (cases.length === 0) {
      console.error(`${benchmark.name} has no case ${String(values.case)}; there are ${benchmark.cases.join(', ')}`);
      return 2;
    }
    const vs = (values.vs as PeerName | undefined) ?? null;
    for (const which of cases) {
      const isAlone = (vs === RELEASE.version ? benchmark.notInRelease : benchmark.alone)?.includes(which);
      const usable = vs && benchmark.peers.includes(vs) && !isAlone ? vs : null;
      if (vs && !usable && chosen.length === 1)
        console.error(`${benchmark.name} ${which} is not measured against ${vs}`);
      const result = await runCase(benchmark, which, {
        vs: usable,
        // A short run only shows that a benchmark works, so it warms up no longer than it runs.
        warmUpSeconds: seconds < FULL_SIZE_SECONDS ? seconds : (benchmark.warmUpSeconds ?? WARM_UP_SECONDS),
        seconds,
        runs,
        rows,
        profileTo: values.profile ?? null,
      });
      results.push(result);
      if (!values.json) console.log(tableOf(result));
    }
  }
  if (values.json) console.log(jsonOf(results, { machine: machine(), seconds, at: new Date().toISOString() }));
  return 0;
};

const failed = (error: unknown): number => {
  const wrongOption = String((error as { code?: unknown }).code).startsWith('ERR_PARSE_ARGS');
  console.error(wrongOption ? (error as Error).message : error);
  return wrongOption ? 2 : 1;
};

process.exitCode = await main().catch(failed);
