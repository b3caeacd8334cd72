import type { Replacement } from '../mutants.js';

const CLOCKS = 'libs/replica/src/log-state/log-time.js';
const CONSTRAINTS = 'apps/gateway/src/constraints';
const NODE_REQUESTS = 'libs/cluster/src/node-requests.js';
const ROUND = 'apps/gateway/src/transactions/round.js';
const TOPIC_DIRECTORY = 'apps/gateway/src/service/topic-directory.js';

/** Races that whole nodes must find. Each of them once made a test of real processes fail now and then. */
export const NODE_MUTANTS = {
  /** Two steps guard against this race, and each of them hides the lack of the other. */
  'late-node-denies-new-topic': [
    { file: TOPIC_DIRECTORY, find: 'only !== undefined && this.known(only) === null', replace: 'false' },
    { file: TOPIC_DIRECTORY, find: 'cluster?.catchUp()', replace: 'cluster?.refresh()' },
  ],
  'changes-wait-for-no-node': [
    { file: 'libs/command-log/src/leader-calls.js', find: 'await Promise.all(waits);', replace: '' },
  ],
  'stopping-node-is-ready': [{ file: 'libs/platform/src/health.js', find: 'hasBegun', replace: 'hasNotBegun' }],
  'stop-cuts-requests-off': [
    { file: 'libs/platform/src/stop.js', find: 'while(!isDone() &&', replace: 'while(false &&' },
  ],
  'new-leader-hears-lost-node': [
    { file: NODE_REQUESTS, find: 'await this.leader.commit(()=>[]);', replace: '' },
    {
      file: NODE_REQUESTS,
      find: 'const { reports } = this.leader.leading();\n        const askedAtMs = clock.monotonicMs();',
      replace: 'const askedAtMs = clock.monotonicMs(); const { reports } = this.leader.leading();',
    },
  ],
  'health-needs-earlier-read': [
    {
      file: 'apps/gateway/src/cluster-views/routing-view-query.js',
      find: 'this.topicOf(nameOf(each))',
      replace: 'null',
    },
  ],
  'first-reporter-is-alone': [{ file: 'libs/command-log/src/beats.js', find: '>= OWN_AFTER_ANSWERS', replace: '>= 1' }],
  'removed-node-still-reports': [
    { file: 'libs/cluster/src/reports.js', find: "beat !== null && state !== 'gone' &&", replace: 'beat !== null &&' },
  ],
  'former-failure-refuses-read': [
    {
      file: 'apps/materializer/src/streams/hosted-streams.js',
      find: 'if (hosted.haltedError !== null) return reject(',
      replace: 'if (hosted.haltedError !== null || hosted.sendProblem?.retriable === false) return reject(',
    },
  ],
  'ready-before-first-topics': [
    { file: 'apps/raft-log/src/log-service.js', find: 'if (log.awaitsFirstTopics())', replace: 'if (false)' },
  ],
  'each-write-looks-up': [
    {
      file: 'libs/client/src/write-look-ups.js',
      find: 'return new Promise(',
      replace: 'return lookUp().then(write); new Promise(',
    },
  ],
  'last-attempt-begins-too-late': [
    {
      file: 'libs/client/src/routing/gateway-router.js',
      find: 'const isTooLate = ',
      replace: 'const isTooLate = false && ',
    },
  ],
  'conflict-pauses-as-long-as-run': [
    { file: 'libs/client/src/transactions/transactions.js', find: 'Math.min(runMs, PAUSE_MS_MAX)', replace: 'runMs' },
  ],
  'status-gives-up-on-new-leader': [
    {
      file: 'libs/command-log/src/routing-command-log.js',
      find: 'attemptMs: 4_000,\n        afterSilenceMs: 2_000',
      replace: '',
    },
  ],
  /** A round takes a request whose range an earlier one of the round writes to. */
  'ranges-overlap': [
    { file: 'libs/views/src/ranges/range-check.js', find: '!this.mayBeTouched(ranges)', replace: 'true' },
  ],
  /** Ranges are read only before the round's records are appended, so a plain write can come between. */
  'ranges-read-once': [
    { file: ROUND, find: 'findings.verdict()', replace: "appends.size > 0 ? 'holds' : findings.verdict()" },
  ],
  'ranges-ignore-totals': [
    { file: 'apps/gateway/src/transactions/range-findings.js', find: 'total !== null', replace: 'false' },
  ],
  'constraint-guards-no-range': [
    {
      file: `${CONSTRAINTS}/guarded-reads.js`,
      find: 'get ranges() {',
      replace: 'get ranges() { return [];',
    },
  ],
  'row-guards-no-parent': [
    { file: `${CONSTRAINTS}/violations.js`, find: 'reads.guardPresence(topic, key, entry);', replace: '' },
  ],
  'unchanged-value-is-unguarded': [
    {
      file: `${CONSTRAINTS}/violations.js`,
      find: 'if (!isNew) reads.guardOffset(',
      replace: 'if (false) reads.guardOffset(',
    },
  ],
  'change-lacks-former-row': [
    { file: 'libs/views/src/queries/row-changes.js', find: 'textOf(leaving, fields, readRow)', replace: 'null' },
  ],
  'lag-is-never-named': [
    { file: 'apps/materializer/src/lag-watch.js', find: 'ageMs >= REPORTED_AFTER_MS', replace: 'false' },
  ],
  'outage-ages-keys': [
    { file: 'libs/wire/src/outage-records.js', find: '!batchIsControl(batch) || lastLogTime === 0', replace: 'true' },
  ],
  'own-groups-expire': [
    { file: 'apps/gateway/src/groups/group-retention.js', find: "record.usedBy !== 'kafka'", replace: 'false' },
  ],
  /** A leader stamps by its own clock, and follows that at once. */
  'log-follows-one-clock': [
    { file: CLOCKS, find: 'if (lead !== undefined) leads.push(lead);', replace: '' },
    { file: CLOCKS, find: 'CORRECTION_RATE * passedMs', replace: 'Infinity' },
  ],
} as const satisfies Record<string, readonly Replacement[]>;

/** These mutants show in one chore only, and not in each run of it. Fifty seeds may draw that chore just once, so their runs do no other. */
export const CHORE_OF: Readonly<Record<string, string>> = {
  'ranges-overlap': 'racing queries',
  'ranges-read-once': 'racing queries',
  'ranges-ignore-totals': 'racing queries',
  'constraint-guards-no-range': 'racing writers',
  'row-guards-no-parent': 'racing writers',
  'unchanged-value-is-unguarded': 'racing writers',
  'lag-is-never-named': 'stuck view',
  'outage-ages-keys': 'outage of a month',
  'log-follows-one-clock': 'wrong clock',
} satisfies Partial<Record<keyof typeof NODE_MUTANTS, string>>;
