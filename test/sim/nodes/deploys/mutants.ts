import type { Replacement } from '../../mutants.js';

const RELEASES = 'libs/view-files/src/releases';

/** Defects that the runs of `--deploys` must find. */
export const DEPLOY_MUTANTS = {
  'returning-node-trusts-its-release': [
    { file: `${RELEASES}/releases.js`, find: 'whyBehind(at) {', replace: 'whyBehind(at) { return null;' },
  ],
  'cut-off-node-trusts-its-release': [
    { file: `${RELEASES}/releases.js`, find: 'get isUnheard() {', replace: 'get isUnheard() { return false;' },
  ],
  'staged-schema-checks-writes': [
    {
      file: `${RELEASES}/code-host.js`,
      find: 'this.declared.building.next(this.declared.staged.value);',
      replace: 'this.declared.building.next(this.declared.byName = this.declared.staged.value);',
    },
  ],
  'staged-view-answers': [
    {
      file: 'apps/materializer/src/view-code-host.js',
      find: 'host.derived.stage(next.views);',
      replace: 'host.derived.stage(next.views); host.changeProjections([], next.views);',
    },
  ],
} as const satisfies Record<string, readonly Replacement[]>;

/** The fault under which the seeds look for each mutant. */
export const FAULT_OF: Record<keyof typeof DEPLOY_MUTANTS, string> = {
  'returning-node-trusts-its-release': 'down until the end',
  'cut-off-node-trusts-its-release': 'cut off',
  'staged-schema-checks-writes': 'short pause',
  'staged-view-answers': 'short pause',
};
