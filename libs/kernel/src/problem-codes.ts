/**
 * The problems that the cluster's status can name. A warning names a danger, while everything works.
 * Scripts and alerts match these codes, so they never change. Each has a section in docs/troubleshooting.md.
 */
export const PROBLEM_KINDS = {
  'archive-failing': 'problem',
  'cache-undeletable': 'problem',
  'catalog-down': 'problem',
  'constraint-broken': 'problem',
  'constraints-pending': 'problem',
  'copy-damaged': 'problem',
  'copy-lost': 'problem',
  'copy-missing': 'problem',
  'directory-outdated': 'problem',
  'disk-full': 'problem',
  'disk-nearly-full': 'problem',
  'group-stuck': 'problem',
  'home-too-small': 'problem',
  'index-missing': 'warning',
  'intake-filter': 'warning',
  'intake-gap': 'problem',
  'intake-left-out': 'problem',
  'intake-stopped': 'problem',
  'intake-unbound': 'problem',
  'kafka-no-timestamps': 'warning',
  'kafka-rows-expire': 'problem',
  'kafka-topic-hidden': 'problem',
  'kafka-unreadable': 'problem',
  'keys-misplaced': 'problem',
  'keys-trimmed': 'problem',
  'log-held': 'problem',
  'memory-full': 'problem',
  'memory-nearly-full': 'problem',
  'move-held': 'problem',
  'no-host': 'problem',
  'no-leader': 'problem',
  'node-away': 'problem',
  'other-cluster': 'problem',
  'outlet-other-writer': 'problem',
  'outlet-retention': 'problem',
  'outlet-skipped': 'warning',
  'outlet-stopped': 'problem',
  'outlet-throttled': 'warning',
  'postgres-missing': 'warning',
  'postgres-outdated': 'warning',
  'projection-outdated': 'problem',
  'region-cut-off': 'problem',
  'region-lacks-split': 'problem',
  'script-stopped': 'problem',
  'slot-large': 'problem',
  'slot-unbounded': 'warning',
  'topic-differs': 'problem',
  'topic-large': 'problem',
  'topic-missing': 'problem',
  'transaction-open': 'problem',
  'view-code-changed': 'problem',
  'view-dead-letters': 'problem',
  'view-differs': 'problem',
  'view-halted': 'problem',
  'view-held': 'warning',
  'view-incomplete': 'problem',
  'view-key-full': 'problem',
  'view-keys-moved': 'problem',
  'view-lag': 'problem',
  'view-late-events': 'problem',
  'view-mistake': 'problem',
  'view-not-whole': 'warning',
  'view-rejected': 'problem',
  'view-stalled': 'problem',
  'view-unbuildable': 'problem',
  'view-waiting': 'problem',
  'views-differ': 'problem',
  'wrong-clock': 'problem',
} as const;

export type ProblemCode = keyof typeof PROBLEM_KINDS;

export const isProblemCode = (code: string): code is ProblemCode => Object.hasOwn(PROBLEM_KINDS, code);

export interface ClusterProblem {
  readonly code: ProblemCode;
  /** Says what has happened, why, and what to do. */
  readonly detail: string;
}
