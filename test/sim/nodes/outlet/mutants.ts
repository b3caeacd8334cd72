import type { Replacement } from '../../mutants.js';

const HELD = 'apps/materializer/src/outlet/held-partition.js';
const OUTLET = 'apps/materializer/src/outlet/topic-outlet.js';

/** Defects that the runs of `--outlet` must find. */
export const OUTLET_MUTANTS = {
  'outlet-skips-missed-changes': [{ file: HELD, find: 'of missed)', replace: 'of [])' }],
  'outlet-keeps-stray-rows': [{ file: HELD, find: 'view.read(key, view.logTime) === null', replace: 'false' }],
  'outlet-writes-from-lagging-view': [
    {
      file: OUTLET,
      find: 'const reach = async (hosted)=>{',
      replace: 'const reach = async (hosted)=>{ return [hosted];',
    },
  ],
  'outlet-misses-truncation': [{ file: OUTLET, find: ' && fingerprint === this.inspected.fingerprint', replace: '' }],
  'idle-outlet-misses-lost-writes': [{ file: OUTLET, find: 'held.text !== texts.get(partition) || ', replace: '' }],
} as const satisfies Record<string, readonly Replacement[]>;
