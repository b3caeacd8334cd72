import { cpSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** The replacement of a text in a compiled file. */
export interface Replacement {
  readonly file: string;
  /** Must occur exactly once. */
  readonly find: string;
  readonly replace: string;
}

const SIMULATED_DISK = 'libs/storage/src/testing/simulated-disk.js';

/** Defects that prove that the simulator would find them: replacements of text, made in a copy of the compiled program. */
export const MUTANTS = {
  'ack-before-sync': [
    {
      file: 'libs/replica/src/group/held-messages.js',
      find: 'if (number <= this.group.queue.durable)',
      replace: 'if (true)',
    },
  ],
  'no-noop-on-election': [
    { file: 'libs/raft/src/election.js', find: "state.appendControl('noop')", replace: 'state.commit' },
    {
      file: 'libs/raft/src/replication.js',
      find: "assert(state.log.termAt(offset) === state.term, 'an entry of this term is committed by counting');",
      replace: 'if (state.log.termAt(offset) !== state.term) return;',
    },
  ],
  /** The vote follows with the next write, which no answer waits for. */
  'term-and-vote-apart': [
    {
      file: 'libs/storage/src/log/segmented-log.js',
      find: 'record.term = state.term;',
      replace: 'const isNewTerm = state.term !== record.term; record.term = state.term;',
    },
    {
      file: 'libs/storage/src/log/segmented-log.js',
      find: 'record.vote = state.vote;',
      replace: 'record.vote = isNewTerm ? 0 : state.vote;',
    },
  ],
  'truncate-on-any-checksum-error': [
    {
      file: 'libs/storage/src/log/recovery.js',
      find: 'if (lastOffset < record.durable) {',
      replace: 'if (false) {',
    },
    {
      file: 'libs/storage/src/segment/torn-write.js',
      find: 'if (gap !== scan.gaps[0]',
      replace: 'return true; if (gap !== scan.gaps[0]',
    },
  ],
  /** A new coordinator ignores the state that its predecessor has stored. */
  'groups-begin-anew': [
    {
      file: 'apps/gateway/src/groups/group-coordinator.js',
      find: 'new ConsumerGroup(record, this.nowMs)',
      replace: "new ConsumerGroup({ generation: 0, protocolType: '', assigned: false, members: [] }, this.nowMs)",
    },
  ],
  /** The commands of a transaction take effect though a condition does not hold. */
  'transaction-without-conditions': [
    { file: 'libs/views/src/map/record-commands.js', find: 'this.skipped = skipped;', replace: '' },
  ],
  /** A script takes effect although undeclared entries that it has read have changed. */
  'scripts-guard-declared-keys-alone': [
    {
      file: 'apps/gateway/src/redis/scripts/script-queue.js',
      find: 'copies.conditions()',
      replace: 'copies.conditions().slice(0, 1)',
    },
  ],
  /** A script's writes all go to the partition of its first key. */
  'scripts-write-anywhere': [
    {
      file: 'apps/gateway/src/redis/scripts/scripted-commands.js',
      find: 'this.server.onePartition(keys, this.session, this.place.partition);',
      replace: '',
    },
  ],
  /** An element that belongs behind the first one of a block is looked for in the block before it. */
  'elements-in-the-block-before': [
    {
      file: 'libs/views/src/types/row.js',
      find: 'firstBlockNot(row, isUpToKey) - 1',
      replace: 'firstBlockNot(row, isUpToKey) - 2',
    },
  ],
  'expiry-on-local-clock': [
    {
      file: 'apps/gateway/src/service/read-points.js',
      find: 'return barrier;',
      replace: 'return { ...barrier, time: this.parts.time.clock.wallMs() };',
    },
  ],
  'log-time-waits-for-the-clocks': [
    {
      file: 'libs/replica/src/log-state/log-time.js',
      find: 'Math.max(slower, this.floor - nowMs)',
      replace: 'slower',
    },
  ],
  'looks-back-in-the-archive-alone': [
    {
      file: 'apps/materializer/src/reads/readable.js',
      find: '(projection ?? view).awaitingArchive(key, at.time ?? view.logTime)',
      replace: 'null',
    },
  ],
  'archives-not-copied': [
    {
      file: 'apps/materializer/src/partition/partition-start.js',
      find: 'if (copy !== null && archiveIncomplete)',
      replace: 'if (false)',
    },
  ],
  'any-directory-is-taken': [
    { file: 'libs/cluster/src/metadata-leader.js', find: 'known !== beat.directory', replace: 'false' },
  ],
  'older-disks-are-taken': [
    {
      file: 'libs/storage/src/directory/directory-runs.js',
      find: 'const isNewest = known.every((sighting)=>contains(history, sighting));',
      replace: 'const isNewest = true;',
    },
  ],
  'trim-with-one-snapshot': [
    { file: 'libs/cluster/src/log-needs.js', find: 'newest[newest.length >> 1]', replace: 'newest[0]' },
  ],
  'reads-without-offset': [
    {
      file: 'apps/gateway/src/service/read-points.js',
      find: 'offset: seen,\n            time: null',
      replace: 'offset: 0,\n            time: null',
    },
  ],
  'age-of-barriers-from-their-answers': [
    {
      file: 'apps/gateway/src/service/read-points.js',
      find: 'if (!cached || cached.askedMs < askedMs)',
      replace: 'const answeredMs = this.parts.time.clock.monotonicMs(); if (true)',
    },
    {
      file: 'apps/gateway/src/service/read-points.js',
      find: 'barrier,\n            askedMs',
      replace: 'barrier,\n            askedMs: answeredMs',
    },
  ],
  'far-snapshots-count': [
    { file: 'libs/cluster/src/log-needs.js', find: 'home === null || near.length === 0', replace: 'true' },
  ],
  /** Partitions are recovered elsewhere as soon as a region does not answer, before an operator declares it lost. */
  'partitions-revived-before-nodes-are-gone': [
    {
      file: 'libs/cluster/src/recovery.js',
      find: "nodes.get(id)?.leaving === 'lost'",
      replace: "nodes.get(id)?.state === 'away'",
    },
    {
      file: 'libs/cluster/src/recovery.js',
      find: "const isLeft = (id)=>nodes.get(id)?.state !== 'gone';",
      replace: "const isLeft = (id)=>nodes.get(id)?.state === 'up';",
    },
  ],
  /** The surviving nodes keep accepting messages from the nodes that they are about to exclude. */
  'lost-regions-still-heard': [
    {
      file: 'apps/raft-log/src/region-recovery.js',
      find: 'if (!this.log.directory.isolatedFrom.includes(node)) return null;',
      replace: 'return null;',
    },
  ],
  'acts-on-metadata-before-they-are-saved': [
    {
      file: 'libs/replica/src/group/group.js',
      find: 'return this.id === META_GROUP;',
      replace: 'return false;',
    },
  ],
  'recorded-addresses-come-first': [
    {
      file: 'apps/raft-log/src/known-nodes.js',
      find: 'this.heard.get(id)',
      replace: 'record ?? this.heard.get(id)',
    },
  ],
  'lost-copies-begin-anew': [
    { file: 'libs/cluster/src/hosted-copies.js', find: '<= directory.createdUpTo', replace: '< 0' },
  ],
  'names-used-again': [{ file: 'libs/cluster/src/balance.js', find: 'copyName(id, ++added)', replace: 'id' }],
  'copies-go-before-others-vote': [
    {
      file: 'libs/cluster/src/moves.js',
      find: 'if (sameMembers(voters, wanted))',
      replace: 'if (move.in.every((name)=>learners.includes(name)))',
    },
  ],
  'moves-under-way-not-counted': [
    {
      file: 'libs/cluster/src/balance.js',
      find: 'const resting = partitions.filter(({ place })=>place.move === null);',
      replace: 'const resting = partitions;',
    },
  ],
  'stale-reads-without-a-floor': [
    { file: 'apps/gateway/src/cluster-views/shown-offsets.js', find: 'offset <= at.offset', replace: 'true' },
  ],
  'sessions-left-out-of-snapshots': [
    {
      file: 'libs/replica/src/log-state/log-state.js',
      find: '...this.sessions.encode()',
      replace: '...new SessionTable().encode()',
    },
  ],
  /** A batch that was sent again, or has overtaken another, goes into the log. */
  'producers-at-any-number': [
    {
      file: 'libs/replica/src/log-state/session-table.js',
      find: 'return followsProducer(batch, producer) ? APPEND : this.checkRepeated(batch);',
      replace: 'return APPEND;',
    },
  ],
  'no-directory-sync': [
    { file: SIMULATED_DISK, find: 'syncDirectorySync(path) {', replace: 'syncDirectorySync(path) { return;' },
  ],
  /** Bytes that were not written stay in the page cache, and the second attempt finds nothing to do. */
  'retry-after-failed-sync': [
    { file: SIMULATED_DISK, find: 'if (error && randomChance(this.rng, 0.5)) return error;', replace: '' },
    { file: SIMULATED_DISK, find: 'return error ?? full;', replace: 'return full;' },
    { file: SIMULATED_DISK, find: 'if (!error) inode.sync();', replace: 'if (!error) inode.sync(); return null;' },
  ],
  'read-without-round': [
    {
      file: 'libs/replica/src/group/reads.js',
      find: 'if (!core.requestRead(shared.id)) this.failBarriers();',
      replace: 'barriers.proved(shared.id, group.commitOffset);',
    },
  ],
  'promises-broken': [
    { file: 'libs/raft/src/read-lease.js', find: 'state.nowMs < state.promisedUntilMs', replace: 'false' },
  ],
  'lease-outlives-transfer': [{ file: 'libs/raft/src/read-lease.js', find: ' || state.leaseGivenUp', replace: '' }],
  /** The code is unchanged, but clocks drift more than leases assume. */
  'clocks-beyond-the-bound': [],
  'commit-by-counting-old-terms': [
    { file: 'libs/raft/src/replication.js', find: 'if (offset < state.termFirstOffset) return;', replace: '' },
    {
      file: 'libs/raft/src/replication.js',
      find: "assert(state.log.termAt(offset) === state.term, 'an entry of this term is committed by counting');",
      replace: '',
    },
  ],
} as const satisfies Record<string, readonly Replacement[]>;

export type MutantName = keyof typeof MUTANTS;

/** Defects of the Raft core that need a rare order of messages, each named after the scenario in `test/scenarios` that finds it. */
export const SCENARIO_MUTANTS = {
  'joint-configuration-until-it-is-committed': [
    {
      file: 'libs/raft/src/membership.js',
      find: "state.role !== 'leader' || configurations.currentOffset > state.commit || !state.committedInTerm",
      replace: "state.role !== 'leader' || !state.committedInTerm",
    },
  ],
  'prevotes-are-no-votes': [
    { file: 'libs/raft/src/election.js', find: 'if (state.role !== expected) return;', replace: '' },
    { file: 'libs/raft/src/election.js', find: 'response.term !== nextTerm(state)', replace: 'false' },
  ],
  'replaced-log-acknowledges-nothing': [
    { file: 'libs/raft/src/follower.js', find: 'outbox.forgetAcknowledgements(state.commit);', replace: '' },
  ],
} as const satisfies Record<string, readonly Replacement[]>;

export const isMutantName = (name: string): name is MutantName => Object.hasOwn(MUTANTS, name);

/**
 * Returns the new texts of the compiled files that the replacements change.
 * @throws when a text is not in its file exactly once
 */
export const replaceTexts = (replacements: readonly Replacement[], dist: string): Map<string, string> => {
  const changed = new Map<string, string>();
  for (const { file, find, replace } of replacements) {
    const parts = (changed.get(file) ?? readFileSync(join(dist, file), 'utf8')).split(find);
    const times = parts.length - 1;
    if (times !== 1) throw new Error(`a mutant is out of date: ${file} has ${times} times instead of once: ${find}`);
    changed.set(file, parts.join(replace));
  }
  return changed;
};

/** Copies the compiled program, with the defect in it, to `dist` in a new folder. The caller removes the folder. */
export const copyWithMutant = (mutant: readonly Replacement[], root: string): string => {
  const changed = replaceTexts(mutant, join(root, 'dist'));
  const folder = mkdtempSync(join(tmpdir(), 'tideline-mutant-'));
  cpSync(join(root, 'dist'), join(folder, 'dist'), { recursive: true, filter: (path) => !path.endsWith('.map') });
  cpSync(join(root, 'package.json'), join(folder, 'package.json'));
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'));
  for (const [file, text] of changed) writeFileSync(join(folder, 'dist', file), text);
  return folder;
};
