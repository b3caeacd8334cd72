import type { Replacement } from '../mutants.js';

const ROUNDS = 'apps/gateway/src/transactions';
const TIES = 'libs/wire/src/log-ties.js';

/** The defects by which a derived view shows a part of one of Tideline's own transactions, or nothing new. See ../mutants.ts. */
export const CUT_MUTANTS = {
  'marker-without-needs': [
    {
      file: `${ROUNDS}/round.js`,
      find: 'markerOf(this.name, decision)',
      replace: '{ ...markerOf(this.name, decision), needs: [] }',
    },
  ],
  'successor-forgets-needs': [
    {
      file: `${ROUNDS}/rounds.js`,
      find: 'markerOf(decision, decision)',
      replace: '{ ...markerOf(decision, decision), needs: [] }',
    },
  ],
  /** The repeated marker of an earlier round ends the one that is open. */
  'late-marker-closes': [{ file: TIES, find: '(open.get(producerId) ?? Infinity) <= number', replace: 'true' }],
  'needs-not-in-snapshot': [
    {
      file: 'apps/materializer/src/partition/hosted-partition.js',
      find: 'this.backlog.ties.writeTo(this.view.notes);',
      replace: '',
    },
  ],
  /** Two sources of one partition do not wait for each other. */
  'diamond-unaligned': [
    { file: 'apps/materializer/src/derived/view-cut.js', find: 'if (feed.isTwin)', replace: 'if (false)' },
  ],
  'flush-writes-early': [
    { file: 'libs/views/src/derived/dataflow.js', find: 'this.isLastFlush(operator)', replace: 'true' },
  ],
  /** Runs end anywhere, so each one that meets a need brings new needs. */
  'no-boundaries': [{ file: TIES, find: 'if (isReached)', replace: 'if (false)' }],
} as const satisfies Record<string, readonly Replacement[]>;

export const CUT_SCENARIO_OF: Readonly<Record<string, string>> = Object.fromEntries(
  Object.keys(CUT_MUTANTS).map((name) => [name, 'transaction-views']),
);
