import type { Replacement } from '../../mutants.js';

const APP = 'apps/materializer/src';
const COPY = `${APP}/intake/postgres/table-copy.js`;
const KEYS = `${APP}/intake/postgres/copied-keys.js`;
const POSTGRES_TARGET = `${APP}/intake/postgres/postgres-target.js`;
const ROUND = `${APP}/intake/postgres/change-round.js`;
const RUN = `${APP}/intake/postgres/intake-run.js`;
const SEALS = `${APP}/intake/postgres/seals.js`;
const TARGET = `${APP}/intake/intake-target.js`;
const WRITER = `${APP}/intake/postgres/change-writer.js`;

/** Defects of the intake that whole nodes must find. */
export const INTAKE_MUTANTS = {
  /** A run takes over whatever bookmark it finds, so an earlier one can still append. */
  'runs-are-not-fenced': [
    {
      file: TARGET,
      find: 'this.noteMove(partition, await writer.append(records, to ?? writer.bookmark));',
      // A leader on the same node refuses at once, so without a pause no simulated time would pass.
      replace:
        'while (!await writer.read() || !await writer.append(records, to ?? writer.bookmark)) await pause(this.parts.scheduler, POLL_MS); this.noteMove(partition, true);',
    },
  ],
  'changes-are-appended-again': [
    { file: POSTGRES_TARGET, find: 'return rank > 2 * position + 1 ||', replace: 'return ' },
  ],
  'piece-is-appended-again': [{ file: POSTGRES_TARGET, find: 'count <= time', replace: 'false' }],
  'piece-counts-as-whole': [{ file: ROUND, find: 'changes[from]?.position ?? openPosition', replace: 'null' }],
  'received-is-confirmed': [
    { file: WRITER, find: 'this.expected === null ? position : 0', replace: 'this.received.position' },
  ],
  'received-is-stored': [
    { file: RUN, find: 'if (writer.appended.position >', replace: 'if (writer.received.position >' },
    { file: RUN, find: '...writer.appended', replace: '...writer.received' },
  ],
  'read-skips-the-intake': [
    { file: 'libs/view-reads/src/read-points.js', find: 'abilitiesOf(topic).needsDrain', replace: 'false' },
  ],
  'derived-read-skips-the-intake': [
    {
      file: `${APP}/derived/upstream.js`,
      find: 'this.isBound(topic) ? this.drainIntake',
      replace: 'false ? this.drainIntake',
    },
  ],
  'question-in-flight-is-shared': [
    { file: RUN, find: 'this.nextEnd = null;', replace: '' },
    { file: RUN, find: 'await writer.until(position);', replace: 'this.nextEnd = null; await writer.until(position);' },
  ],
  'read-misses-a-migration': [{ file: RUN, find: 'if (!isInspected)', replace: 'if (false)' }],
  'copy-deletes-nothing': [{ file: COPY, find: 'await this.deleteOutdated(partition, keys)', replace: '' }],
  'copy-appends-every-row': [{ file: COPY, find: '!isSameRow(text,', replace: 'true || !isSameRow(text,' }],
  'copy-overwrites-the-stream': [{ file: KEYS, find: 'this.ofStream.has(key)', replace: 'false' }],
  'copy-overtakes-the-stream': [
    {
      file: COPY,
      find: 'async putRows(snapshot, keys) {\n        await this.run.caughtUp();',
      replace: 'async putRows(snapshot, keys) {',
    },
  ],
  'copy-makes-one-pass': [{ file: COPY, find: '!budget.hasRefused', replace: 'true' }],
  'outdated-entry-completes-an-update': [{ file: ROUND, find: 'topic.copiedKeys?.isOutdated(key)', replace: 'false' }],
  'truncation-is-repeated': [{ file: ROUND, find: '!target.has(partition, gathered)', replace: 'true' }],
  'fork-is-not-compared': [{ file: RUN, find: 'takenBefore > (claim.forkedAt ?? 0)', replace: 'true' }],
  'former-row-is-old': [{ file: ROUND, find: 'rows?.set(change.key, record.value ? value : null);', replace: '' }],
  'gap-is-not-reported': [
    { file: `${APP}/intake/postgres/intake-state.js`, find: 'topic.gap ??= reason', replace: '' },
  ],
  'last-transaction-is-not-compared': [
    { file: RUN, find: 'diverged() {', replace: 'diverged() { return;' },
    { file: WRITER, find: 'last !== null && last.position >= keptFrom', replace: 'false' },
  ],
  'streams-go-by-log-time': [
    {
      file: `${APP}/streams/timekeeper.js`,
      find: 'get isBehindIntake() {',
      replace: 'get isBehindIntake() { return false;',
    },
  ],
  'seal-within-transaction': [{ file: WRITER, find: 'if (!divides)', replace: 'if (true)' }],
  /** A new run seals a topic that is ahead of its stream, by an earlier run's batches or by a copy. */
  'seal-before-bookmarks': [{ file: SEALS, find: 'this.position >= this.positionsMin.get(topic)', replace: 'true' }],
  /** A topic that awaits a copy stays sealed, while the others go on. */
  'copy-without-unseal': [{ file: POSTGRES_TARGET, find: 'unseal() {', replace: 'unseal() { return;' }],
} as const satisfies Record<string, readonly Replacement[]>;

/** The fault that reveals each mutant. */
export const FAULT_OF: Record<keyof typeof INTAKE_MUTANTS, string> = {
  'runs-are-not-fenced': 'partition',
  'changes-are-appended-again': 'broken sessions',
  'piece-is-appended-again': 'broken sessions in a large transaction',
  'piece-counts-as-whole': 'large transaction',
  'received-is-confirmed': 'moved leaders',
  'received-is-stored': 'partition',
  'read-skips-the-intake': 'other writes',
  'derived-read-skips-the-intake': 'other writes',
  'question-in-flight-is-shared': 'other writes',
  'read-misses-a-migration': 'migration',
  'copy-deletes-nothing': 'migration',
  'copy-appends-every-row': 'migration',
  'copy-overwrites-the-stream': 'slow copy',
  'copy-overtakes-the-stream': 'slow copy',
  'copy-makes-one-pass': 'slow copy',
  'outdated-entry-completes-an-update': 'slow copy',
  'truncation-is-repeated': 'broken sessions after a truncation',
  'fork-is-not-compared': 'promotion',
  'former-row-is-old': 'large transaction',
  'gap-is-not-reported': 'lost slot',
  'last-transaction-is-not-compared': 'restored disk',
  'streams-go-by-log-time': 'crash',
  'seal-within-transaction': 'large transaction',
  'seal-before-bookmarks': 'broken sessions',
  'copy-without-unseal': 'slow copy',
};
