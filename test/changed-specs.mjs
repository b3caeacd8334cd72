// Chooses the long specs of `npm run test:changed`. Imports cannot do that, because every node imports nearly everything.
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { posix, sep } from 'node:path';
import { sourcesIn } from '../apps/package/build/folders.mjs';

/**
 * The paths of each area's sources, and of its specs in `test/`. Each is the start of a path. A file belongs to the first area that has it,
 * and a file of no area is shared code.
 */
export const AREAS = {
  Redis: {
    sources: ['libs/redis/', 'apps/gateway/src/redis/'],
    specs: ['e2e/redis/', 'e2e/data-types/', 'processes/script-limits', 'processes/repartition/scripts'],
  },
  "Kafka's protocol": {
    sources: ['libs/kafka/', 'apps/gateway/src/kafka/'],
    specs: ['e2e/kafka/', 'processes/kafka-retention', 'processes/compaction'],
  },
  'PostgreSQL and external Kafka': {
    sources: [
      'libs/postgres/',
      'libs/kafka-log/',
      'apps/gateway/src/outlet/',
      'apps/materializer/src/intake/',
      'apps/materializer/src/outlet/',
    ],
    specs: [
      'e2e/postgres/',
      'e2e/kafka-topics/',
      'processes/postgres/',
      'sim/nodes/intake/',
      'sim/nodes/follow/',
      'sim/nodes/outlet/',
      'sim/nodes/publish/',
      'sim/nodes/bound-topics',
    ],
  },
  streams: {
    sources: ['libs/views/src/streams/', 'apps/materializer/src/streams/'],
    specs: [
      'e2e/streams/',
      'nexmark/',
      'recipes/',
      'processes/stream-upgrade',
      'processes/metering/',
      'sim/nodes/stream-status',
    ],
  },
  views: {
    sources: [
      'libs/views/',
      'libs/view-files/',
      'libs/view-reads/',
      'libs/client/src/live/',
      'examples/tpch/',
      'apps/materializer/src/derived/',
      'apps/materializer/src/projections/',
      'apps/materializer/src/reads/',
    ],
    specs: [
      'e2e/declared/',
      'e2e/derived/',
      'e2e/projections/',
      'e2e/watch/',
      'processes/declared-topics',
      'processes/derived-views',
      'processes/mistakes',
      'processes/release-check',
      'queries/',
      'sim/nodes/queries',
      'sim/nodes/slow-builds',
      'sim/nodes/live',
      'sim/nodes/erasing',
      'sim/nodes/restarts/',
      'tpch/',
    ],
  },
  'transactions and groups': {
    sources: [
      'libs/groups/',
      'libs/client/src/transactions/',
      'libs/client/src/rounds/',
      'apps/gateway/src/constraints/',
      'apps/gateway/src/transactions/',
      'apps/gateway/src/groups/',
    ],
    specs: [
      'e2e/transactions/',
      'e2e/groups/',
      'processes/transfers',
      'processes/open-transactions',
      'processes/failing-groups',
      'sim/nodes/constraints',
      'sim/nodes/joined-transactions',
    ],
  },
  tools: {
    sources: [
      'apps/cli/',
      'apps/console/',
      'apps/package/',
      'libs/backup/',
      'deploy/',
      'Dockerfile',
      'docker-compose.yml',
    ],
    specs: [
      'e2e/backup/',
      'e2e/console/',
      'e2e/import/',
      'packages/',
      'processes/backup/',
      'processes/command',
      'processes/deployments',
      'releases/verify',
      'sim/nodes/verify/',
    ],
  },
  'the manual': {
    sources: ['README.md', 'docs/', 'examples/'],
    specs: ['repository/', 'recipes/', 'packages/', 'processes/manual'],
  },
};

/** These specs use most of a node, so they stand in for all others when shared code has changed. */
export const SPECS_OF_SHARED_CODE = ['sim/nodes/every-chore', 'releases/', 'processes/failover'];
/** `.ci/run --versions` repeats stories on other versions of these programs. Each has the starts of the paths that depend on its version. */
export const VERSIONED = {
  PostgreSQL: [
    'libs/postgres/',
    'apps/materializer/src/intake/postgres/',
    'apps/materializer/src/outlet/',
    'test/e2e/postgres/',
    'test/processes/postgres/',
  ],
  Nest: [
    'apps/package/',
    'libs/client/src/nest/',
    'libs/net/src/nest/',
    'test/packages/',
    'docs/nest.md',
    'docs/tutorial.md',
  ],
  Windows: ['apps/package/', 'apps/cli/bin/', 'libs/sqlite/', 'libs/storage/', 'libs/view-files/src/supervision/'],
  Tideline: ['libs/wire/', 'libs/kernel/src/level.ts'],
};
/** The reference is generated from the comments and tables of any source. */
const REFERENCE = 'test/reference/';

const git = (folder, ...args) =>
  execFileSync('git', args, { cwd: folder, encoding: 'utf8', stdio: 'pipe' })
    .split(/[\0\n]/)
    .filter(Boolean);

/** Returns `origin/main`, so that commits on a local `main` count as changes too, or else `main`. */
export const mainBranch = (folder = '.') => {
  const found = git(folder, 'for-each-ref', '--format=%(refname:short)', 'refs/heads/main', 'refs/remotes/origin/main');
  if (found.length === 0)
    throw new Error('There is no branch main to compare with. Name a commit with --since=COMMIT.');
  return found.at(-1);
};

/** Lists the files that have changed since the work branched off the commit, whether they are committed or not. */
export const filesChangedSince = (commit, folder = '.') => [
  ...git(folder, 'diff', '-z', '--name-only', '--no-renames', '--merge-base', commit, '--'),
  ...git(folder, 'ls-files', '-z', '--others', '--exclude-standard'),
];

const startsWithAny = (path, starts) => starts.some((start) => path.startsWith(start));
const inTestFolder = (starts) => starts.map((start) => `test/${start}`);
const areaOf = (file) => Object.keys(AREAS).find((name) => startsWithAny(file, AREAS[name].sources));

/** Returns the area of a changed file, and the starts of the paths of the long specs that it calls for. */
const reachOf = (file) => {
  if (file.endsWith('.spec.ts')) return { starts: [file] };
  const area = areaOf(file);
  if (file.endsWith('.md') && area !== 'the manual') return { starts: [] };
  if (area !== undefined)
    return { area, starts: [...AREAS[area].sources, ...inTestFolder(AREAS[area].specs), REFERENCE] };
  // A fixture serves the specs of its folder, and a shared source those of its library or app.
  const [own] = /^(apps|libs)\/[^/]+\/|^test\/(e2e\/)?[^/]+\//.exec(file) ?? [file];
  if (own.startsWith('test/') && own !== file && posix.basename(own) !== 'support') return { starts: [own] };
  return { area: 'shared code', starts: [own, ...inTestFolder(SPECS_OF_SHARED_CODE), REFERENCE] };
};

export const chooseLongSpecs = (files) => {
  const reaches = files.map(reachOf);
  const starts = reaches.flatMap((reach) => reach.starts);
  const all = ['apps', 'libs', 'test']
    .flatMap(sourcesIn)
    .filter((path) => path.endsWith('.long.spec.ts'))
    .map((path) => path.replaceAll(sep, '/'));
  return {
    areas: [...new Set(reaches.flatMap(({ area = [] }) => area))],
    specs: all.filter((path) => startsWithAny(path, starts)),
    leftOut: all.filter((path) => !startsWithAny(path, starts)),
  };
};

export const describeChoice = ({ areas, specs, leftOut }, since) => {
  const counts = new Map();
  for (const path of leftOut) {
    const [folder] = /^(apps|libs|test\/[^/]+)/.exec(path);
    counts.set(folder, (counts.get(folder) ?? 0) + 1);
  }
  return [
    `Areas that differ from ${since}: ${areas.join(', ') || 'none'}. --since=COMMIT compares with another commit.`,
    `Running the quick specs, and then ${specs.length} of the ${specs.length + leftOut.length} long ones.`,
    `Left to CI: ${[...counts].map(([folder, count]) => `${folder} (${count})`).join(', ') || 'nothing'}.`,
  ].join('\n');
};

const hasTaggedTests = (file) =>
  file.endsWith('.long.spec.ts') && existsSync(file) && readFileSync(file, 'utf8').includes('[versions]');

/** Says whether the changed files call for `.ci/run --versions`, which CI does not run. */
export const describeVersions = (files) => {
  const reasons = Object.entries(VERSIONED).flatMap(([program, starts]) => {
    const file = files.find((path) => startsWithAny(path, starts) && posix.basename(path) !== 'README.md');
    return file === undefined ? [] : `${file} depends on the version of ${program}`;
  });
  reasons.push(...files.filter(hasTaggedTests).map((file) => `${file} has tests that only that run has`));
  return reasons.length === 0
    ? 'This change does not call for `.ci/run --versions`.'
    : ['Also run `.ci/run --versions`, which CI does not run:', ...reasons].join('\n  ');
};
