import type { Replacement } from '../mutants.js';

const COORDINATOR = 'libs/groups/src/transactions';

/** The defects of Kafka's transactions. See ../mutants.ts. */
export const TRANSACTION_MUTANTS = {
  'offsets-before-decision': [
    { file: `${COORDINATOR}/pending-offsets.js`, find: 'commits: []', replace: 'commits: after.commits' },
  ],
  /** A commit stores its offsets, whatever has been committed since they were sent. */
  'late-commit-counts': [{ file: `${COORDINATOR}/pending-offsets.js`, find: 'order >= claim', replace: 'true' }],
  /** A new coordinator takes a decided transaction for ended, and sends no markers. */
  'successor-forgets-decision': [
    {
      file: `${COORDINATOR}/producer-table.js`,
      find: 'this.term.mark(transaction.partitions, ',
      replace: 'this.term.mark(transaction.decision < this.term.version ? [] : transaction.partitions, ',
    },
  ],
  'stable-past-open': [
    {
      file: 'libs/wire/src/transaction-table.js',
      find: 'this.oldest.firstOffset - 1',
      replace: 'this.oldest.firstOffset',
    },
  ],
  'aborts-not-in-checkpoint': [
    {
      file: 'libs/wire/src/transaction-table.js',
      find: 'this.aborted.write(to);',
      replace: 'new AbortedRanges().write(to);',
    },
  ],
  'forward-transactional': [
    {
      file: 'apps/gateway/src/service/writes/producer-appends.js',
      find: 'if (isTransactional(producer)) throw misplacedInTransaction(target);',
      replace: '',
    },
  ],
  'no-sweep': [{ file: `${COORDINATOR}/sweep.js`, find: 'this.abort(open);', replace: ';' }],
  'sweep-without-fence': [{ file: `${COORDINATOR}/sweep.js`, find: 'await this.term.confirm();', replace: ';' }],
  'marker-ignores-number': [
    { file: 'libs/wire/src/transaction-table.js', find: 'marker.number < last.number || ', replace: '' },
  ],
  'append-without-begin': [
    {
      file: 'libs/replica/src/group/appends.js',
      find: 'const refusal = outside ?? (',
      replace: 'const refusal = (',
    },
  ],
  /** A member is checked before its offsets are stored, but the write does not depend on the group. */
  'pending-without-generation': [
    {
      file: `${COORDINATOR}/producer-coordinator.js`,
      find: '.catch(refuse)',
      replace: '.then(() => [], refuse)',
    },
  ],
  'end-without-open': [
    {
      file: 'apps/gateway/src/service/records/record-reader.js',
      find: 'barrier?.held === undefined',
      replace: 'true',
    },
  ],
  /** Full disks refuse the write that aborts a transaction, so its log is never trimmed. */
  'decisions-need-room': [
    { file: 'libs/replica/src/group/appends.js', find: 'isMarker || usesReserve', replace: 'isMarker' },
  ],
  /** A restore keeps commit markers whose decisions its groups lack. */
  'restore-passes-decision': [
    {
      file: 'libs/backup/src/founding/transaction-cut.js',
      find: 'this.ends.get(log) ?? Infinity',
      replace: 'Infinity',
    },
  ],
} as const satisfies Record<string, readonly Replacement[]>;

/** These need a late request or marker, which only random faults bring. */
const RANDOM = ['marker-ignores-number', 'append-without-begin'];

export const TRANSACTION_SCENARIO_OF: Readonly<Record<string, string>> = {
  ...Object.fromEntries(
    Object.keys(TRANSACTION_MUTANTS).map((name) => [
      name,
      RANDOM.includes(name) ? 'transaction-steps' : 'transaction-stalls',
    ]),
  ),
  'late-commit-counts': 'transaction-order',
  'restore-passes-decision': 'transaction-restores',
};
