import type { Replacement } from '../mutants.js';

const UPSTREAM = 'apps/materializer/src/derived/upstream.js';
const PROJECTION = 'libs/views/src/streams/stream-projection.js';

/** The defects of streams. See ../mutants.ts. */
export const STREAM_MUTANTS = {
  /** The records that an event has given before it throws are sent. */
  'emit-after-throw': [
    {
      file: 'libs/views/src/streams/stream-chain.js',
      find: 'return failedWith(failure);',
      replace: 'return { ...failedWith(failure), outputs: this.outputs };',
    },
  ],
  'batch-ends-within-event': [
    {
      file: 'apps/materializer/src/streams/stream-sender.js',
      find: ' && comparePlaces(items[end - 1], items[end]) < 0',
      replace: '',
    },
  ],
  /** A version goes on after it has given its turn away. */
  'both-versions-emit': [{ file: PROJECTION, find: 'this.giveWayTo(note.version);', replace: '' }],
  'snapshot-with-full-outbox': [
    {
      file: 'apps/materializer/src/maintenance/snapshot-rounds.js',
      find: 'hosted.queuedBytes > 0',
      replace: 'view.archiveQueueBytes > 0',
    },
  ],
  /** After a split of the target, an event whose failure may be listed is looked up again. */
  'splits-forget-failure-marks': [
    {
      file: 'apps/materializer/src/partition/sending/forwarder.js',
      find: 'outbox.afterSplits !== undefined',
      replace: 'false',
    },
  ],
  'timers-run-past-the-fence': [
    { file: 'libs/views/src/projection/projection.js', find: ' || map.fence !== null', replace: '' },
  ],
  'lookup-without-barrier': [
    {
      file: 'apps/materializer/src/streams/table-rows.js',
      find: 'await this.points.pointFor(topic, partition, LINEARIZABLE, deadlineMs)',
      replace: '{ offset: 0, time: null }',
    },
  ],
  /** A read takes the barriers of its view first, and waits for the streams afterwards. */
  'barrier-before-drain': [
    {
      file: UPSTREAM,
      find: 'const answer = this.drainAll(topics, timeoutMs).then(',
      replace:
        'const early = read(timeoutMs); read = ()=>early; const answer = early.then(()=>this.drainAll(topics, timeoutMs)).then(',
    },
  ],
  'drain-one-hop': [{ file: UPSTREAM, find: 'await this.drainTopic(writer.source, run);', replace: ';' }],
  'drain-skips-publishers': [
    { file: UPSTREAM, find: 'writers.of(topic)', replace: "writers.of(topic).filter(({ kind })=>kind === 'stream')" },
  ],
  /** A partition tells a time beyond the records that are still in its outbox. */
  'mark-before-its-records': [{ file: PROJECTION, find: ', outbox.earliest)', replace: ')' }],
  'greatest-mark': [
    {
      file: 'apps/materializer/src/streams/marks.js',
      find: 'each.before < least.before',
      replace: 'each.before > least.before',
    },
  ],
  'senders-never-pause': [
    { file: 'apps/materializer/src/streams/stream-sender.js', find: 'await this.lead.untilRoom();', replace: ';' },
  ],
  'waiting-lost-in-split': [
    { file: 'libs/views/src/streams/waiting-events.js', find: 'partitionOfKey(key) === partition', replace: 'false' },
  ],
  'waiting-lost-in-version': [
    { file: 'libs/views/src/streams/stream-definition.js', find: ' || note === WAITING_NOTE', replace: '' },
  ],
  /** A large state does not store that a waiting event has found a partner. */
  'tables-forget-changes': [
    {
      file: 'libs/views/src/streams/large-states.js',
      find: 'table.set(old.field, JSON.stringify(member));',
      replace: ';',
    },
  ],
  'tables-lost-in-version': [
    { file: 'libs/views/src/projection/migration.js', find: 'map.set(key, unchanged,', replace: 'map.set(key, null,' },
  ],
} as const satisfies Record<string, readonly Replacement[]>;

export const STREAM_SCENARIO_OF: Readonly<Record<string, string>> = {
  ...Object.fromEntries(Object.keys(STREAM_MUTANTS).map((name) => [name, 'stream-stalls'])),
  'both-versions-emit': 'stream-changes',
  'timers-run-past-the-fence': 'stream-late-fence',
  'mark-before-its-records': 'chain-lags',
  'greatest-mark': 'chain-lags',
  'senders-never-pause': 'chain-lags',
  'tables-forget-changes': 'chain-lags',
  'tables-lost-in-version': 'chain-changes',
  'waiting-lost-in-split': 'chain-changes',
  'waiting-lost-in-version': 'chain-changes',
};
