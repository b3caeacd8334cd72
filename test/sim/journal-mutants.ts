const JOURNAL = 'libs/storage/src/journal/journal.js';
const CONTENTS = 'libs/storage/src/journal/contents.js';
const MEMBERSHIP = 'libs/storage/src/log/journal-membership.js';
const REPLAY = 'libs/storage/src/directory/journal-replay.js';

/** Defects of the journal. Their names begin alike, by which `swarm.ts` gives them the faults that they need. */
export const JOURNAL_MUTANTS = {
  'journal-acknowledges-when-queued': [
    {
      file: JOURNAL,
      find: 'this.gathered.push(append);',
      replace: 'this.gathered.push({ ...append, done() {} }); this.options.scheduler.defer(() => append.done(null));',
    },
  ],
  'journal-file-deleted-before-logs-settle': [
    { file: JOURNAL, find: 'const member = unsettled.pop();', replace: 'const member = undefined;' },
  ],
  'journal-settles-without-the-backlog': [
    {
      file: MEMBERSHIP,
      find: 'log.appender.writeBacklog(',
      replace: '((then) => (journalFrom ? then(null) : log.appender.writeBacklog(then)))(',
    },
  ],
  'journal-used-before-the-state-names-it': [
    {
      file: MEMBERSHIP,
      find: "return this.stage === 'inside';",
      replace: "return this.stage === 'inside' || this.stage === 'joining';",
    },
  ],
  /** Entries that were cut come back, and a deleted copy's frames go to its successor. */
  'journal-replayed-from-its-start': [{ file: REPLAY, find: 'number >= from.number', replace: 'true' }],
  'journal-files-replayed-backwards': [
    { file: REPLAY, find: 'new JournalContents(fs, files)', replace: 'new JournalContents(fs, files.toReversed())' },
  ],
  'journal-replay-not-synced': [{ file: REPLAY, find: '  file.syncSync();', replace: '' }],
  'journal-damage-taken-for-torn': [
    { file: CONTENTS, find: ' && hasZeroSector(file, position, end - position)', replace: '' },
  ],
  'journal-may-be-missing': [
    {
      file: 'libs/storage/src/log/recovery.js',
      find: 'if (record.journalFrom !== null && !record.mayLackChunks) {',
      replace: 'if (false) {',
    },
  ],
} as const;
