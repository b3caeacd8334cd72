import type { Replacement } from '../../mutants.js';

const OUTLET = 'apps/gateway/src/outlet';

/** Defects that the runs of `--publish` must find. */
export const PUBLISH_MUTANTS = {
  'publisher-reads-before-fencing': [
    { file: `${OUTLET}/outlet-run.js`, find: 'const inKafka = await', replace: 'const inKafka = seen ?? await' },
  ],
  'publisher-resumes-at-its-copy': [
    { file: `${OUTLET}/resumption.js`, find: '? copy : stored.position', replace: '? copy : copy' },
  ],
  'publisher-copies-what-it-has-read': [
    { file: `${OUTLET}/partition-backlog.js`, find: 'this.pages[0]?.from ?? ', replace: '' },
  ],
  'unpublished-records-are-trimmed': [
    { file: 'libs/cluster/src/log-needs.js', find: 'from < (needs.get(group)?.from ?? 0)', replace: 'false' },
  ],
} as const satisfies Record<string, readonly Replacement[]>;
