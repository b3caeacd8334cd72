import { cpSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { JOURNAL_MUTANTS } from './journal-mutants.js';
import { STREAM_MUTANTS, STREAM_SCENARIO_OF } from './streams/mutants.js';
import { CUT_MUTANTS, CUT_SCENARIO_OF } from './transactions/cut-mutants.js';
import { ROUND_MUTANTS, ROUND_SCENARIO_OF } from './transactions/round-mutants.js';
import { TRANSACTION_MUTANTS, TRANSACTION_SCENARIO_OF } from './transactions/mutants.js';

/** The replacement of a text in a compiled file. */
export interface Replacement {
  readonly file: string;
  /** Must occur exactly once. */
  readonly find: string;
  readonly replace: string;
}

const SIMULATED_DISK = 'libs/storage/src/testing/simulated-disk.js';
const SNAPSHOT_STORE = 'apps/materializer/src/snapshots/snapshot-store.js';
const SPLITS = 'libs/cluster/src/splits.js';
const TOPIC_BOOKMARKS = 'apps/materializer/src/partition/sending/topic-bookmarks.js';

/** Defects that prove that the simulator would find them: replacements of text, made in a copy of the compiled program. */
export const MUTANTS = {
  ...CUT_MUTANTS,
  ...JOURNAL_MUTANTS,
  ...ROUND_MUTANTS,
  ...STREAM_MUTANTS,
  ...TRANSACTION_MUTANTS,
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
  /** The leader counts a spare follower as having the entries that it holds back. */
  'held-entries-count': [
    {
      file: 'libs/raft/src/replication.js',
      find: 'if (peer.isHeldBack) break;',
      replace: 'if (peer.isHeldBack) { peer.match = log.lastOffset; break; }',
    },
  ],
  'held-entries-are-never-sent': [
    { file: 'libs/raft/src/replication.js', find: '!announces && mayWait(', replace: 'mayWait(' },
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
      file: 'libs/groups/src/group-coordinator.js',
      find: 'new ConsumerGroup(record, this.nowMs)',
      replace: "new ConsumerGroup({ generation: 0, protocolType: '', assigned: false, members: [] }, this.nowMs)",
    },
  ],
  /** The commands of a transaction take effect though a condition does not hold. */
  'transaction-without-conditions': [
    { file: 'libs/maps/src/map/record-commands.js', find: 'this.skipped = skipped;', replace: '' },
  ],
  'no-retraction': [{ file: 'libs/views/src/derived/group-by.js', find: 'this.count(before, -1);', replace: ';' }],
  'join-keeps-old-key': [
    {
      file: 'libs/views/src/derived/join.js',
      find: 'from !== to && from !== null',
      replace: 'to === null && from !== null',
    },
  ],
  /** A view that reads in place takes the source's present entry for the one that it has applied. */
  'former-entry-not-kept': [
    { file: 'libs/views/src/derived/in-place-partition.js', find: 'view.onLeaving(this.noteLeaving),', replace: '' },
  ],
  'expired-row-subtracted-twice': [
    {
      file: 'libs/views/src/derived/in-place-partition.js',
      find: '}\n        this.retractedTime = time;',
      replace: '}',
    },
  ],
  'plain-float-sum': [{ file: 'libs/views/src/derived/exact-sum.js', find: 'lost !== 0', replace: 'false' }],
  'lazy-expiry': [
    { file: 'libs/views/src/derived/dataflow.js', find: 'input.nextExpiry <= input.time', replace: 'false' },
  ],
  'window-expires-by-pane': [
    { file: 'libs/views/src/derived/group-by.js', find: 'this.options.partials?.time ?? 0', replace: '0' },
  ],
  'skip-one-barrier': [
    {
      file: 'apps/materializer/src/derived/read-rounds.js',
      find: 'feed.hasReached(offsetOf(barriers[i]))',
      replace: 'i === 0 || feed.hasReached(offsetOf(barriers[i]))',
    },
  ],
  'join-running-round': [
    {
      file: 'apps/materializer/src/derived/read-rounds.js',
      find: 'asOffset(this.asked + 1)',
      replace: 'asOffset(this.asked)',
    },
  ],
  /** Readers are answered before the rows have the changes that they waited for. */
  'offset-before-flush': [
    {
      file: 'apps/materializer/src/derived/running-view.js',
      find: 'const answerReaders = rounds.takeReached();',
      replace: 'const answerReaders = rounds.takeReached(); answerReaders();',
    },
  ],
  /** The rows are published between two chunks of one run. */
  'publish-half-run': [
    { file: 'libs/views/src/derived/source-partition.js', find: 'this.isWithinRun = true;', replace: '' },
  ],
  'no-sweep-after-reconnect': [
    { file: 'libs/views/src/derived/source-partition.js', find: 'isFirst && this.keys.size > 0', replace: 'false' },
  ],
  'feed-from-lagging-host': [
    {
      file: 'apps/materializer/src/derived/feed-reader.js',
      find: 'this.isExternal ? NO_OFFSET : this.offset',
      replace: '0',
    },
  ],
  /** A host that takes over the topic of `publishTo` does not wait for the last host's records. */
  'publish-without-comparing': [
    {
      file: 'apps/materializer/src/derived/view-publisher.js',
      find: 'if (isTakeover) await this.takeOver();',
      replace: 'if (isTakeover) await writer.read();',
    },
  ],
  /** A host that takes over does not bring its own rows up to date. */
  'publish-from-lagging-view': [
    {
      file: 'apps/materializer/src/derived/view-publisher.js',
      find: 'isTakeover || view.dataflow.followsClock ? LATEST : AS_IT_IS',
      replace: 'AS_IT_IS',
    },
  ],
  /** Hosts are ranked by the version of the publishing view alone. */
  'rank-without-inner-versions': [
    { file: 'apps/materializer/src/derived/publisher-rank.js', find: 'raises === 0', replace: 'true' },
  ],
  'rejected-reaches-projection': [
    {
      file: 'apps/materializer/src/partition/projection-input.js',
      find: 'new OffsetSet().addBlocks(rejected)',
      replace: 'new OffsetSet()',
    },
  ],
  'accepted-misses-projection': [
    {
      file: 'apps/materializer/src/partition/projection-input.js',
      find: "form: 'events'",
      replace: "form: 'accepted'",
    },
  ],
  'outcomes-not-in-snapshot': [
    { file: 'libs/maps/src/state/outcome-record.js', find: 'this.rejected.copy();', replace: '[];' },
  ],
  'tombstone-not-kept': [
    { file: 'libs/maps/src/map/compacted-log.js', find: 'this.record.keyStart < 0', replace: 'true' },
  ],
  'tombstones-not-in-snapshot': [
    { file: 'libs/maps/src/memory/tombstones.js', find: 'slot.count === 0', replace: 'true' },
  ],
  'order-not-rebuilt': [
    { file: 'libs/maps/src/map/compacted-log.js', find: 'this.order.through < from', replace: 'false' },
    { file: 'libs/maps/src/map/compacted-log.js', find: 'Math.min(below, this.order.through + 1)', replace: 'below' },
  ],
  'read-before-boundary-applied': [
    { file: 'apps/materializer/src/reads/view-reader.js', find: 'asOffset(below - 1)', replace: '0' },
    { file: 'libs/maps/src/map/compacted-log.js', find: 'Math.min(below, this.order.through + 1)', replace: 'below' },
  ],
  'effect-of-a-later-command': [
    { file: 'libs/maps/src/map/compacted-log.js', find: 'live.offset === offset', replace: 'true' },
  ],
  'deleted-records-are-read': [
    {
      file: 'libs/replica/src/group/reads.js',
      find: 'request.from < this.group.state.deletedBefore',
      replace: 'false',
    },
  ],
  'entries-keep-their-ttl': [
    { file: 'libs/maps/src/map/view-retention.js', find: 'ttlEnd - logTime === oldMs', replace: 'false' },
  ],
  'expired-entries-get-a-new-ttl': [
    { file: 'libs/maps/src/map/view-retention.js', find: 'entry.expiresAt > logTime && ', replace: '' },
  ],
  'ttl-not-in-snapshots': [
    { file: 'libs/maps/src/snapshots/snapshot-v3.js', find: 'ttl === null ?', replace: 'true ?' },
  ],
  'deleted-records-keep-their-entries': [
    { file: 'libs/maps/src/map/view-retention.js', find: 'entry.offset < before', replace: 'false' },
  ],
  'records-deleted-before-their-time': [
    { file: 'apps/materializer/src/maintenance/retention-upkeep.js', find: 'found !== null ||', replace: 'true ||' },
  ],
  'deletions-not-in-checkpoints': [
    { file: 'libs/replica/src/log-state/log-state.js', find: '.u64(this.deletedBefore)', replace: '.u64(0)' },
  ],
  /** A script takes effect although undeclared entries that it has read have changed. */
  'scripts-guard-declared-keys-alone': [
    {
      file: 'apps/gateway/src/redis/scripts/partition-copies.js',
      find: 'copies.conditions()',
      replace: '[...copies.conditions()].slice(0, 1)',
    },
  ],
  /** Scripts that began without a barrier and wrote nothing are answered unchecked. */
  'scripts-read-without-barrier': [
    {
      file: 'apps/gateway/src/redis/scripts/partition-copies.js',
      find: 'this.isAtBarrier && this.copies.isOfOneOffset',
      replace: 'this.copies.isOfOneOffset',
    },
  ],
  /** A script that is repeated after a failover runs again, although its receipt is there. */
  'scripts-ignore-receipts': [
    {
      file: 'apps/gateway/src/redis/scripts/script-queue.js',
      find: 'partition.earlierReply(identity)',
      replace: 'null',
    },
  ],
  /** A script whose outcome is unknown is answered with an error. */
  'scripts-are-not-repeated': [
    { file: 'apps/gateway/src/redis/scripts/scripts.js', find: 'isUnknown && identity === null', replace: 'isUnknown' },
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
      file: 'libs/maps/src/types/row.js',
      find: 'firstBlockNot(row, isUpToKey) - 1',
      replace: 'firstBlockNot(row, isUpToKey) - 2',
    },
  ],
  'expiry-on-local-clock': [
    {
      file: 'libs/view-reads/src/read-points.js',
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
      find: 'content.awaitingArchive(key, timeAt(view, at))',
      replace: 'null',
    },
  ],
  'expired-leave-before-they-arrive': [
    {
      file: 'libs/maps/src/removal/removals.js',
      find: 'Math.min(this.state.logTime, this.forwarded.time)',
      replace: 'this.state.logTime',
    },
  ],
  /** A batch is appended although another host has moved the bookmark since it was read. */
  'any-host-moves-a-bookmark': [
    { file: 'libs/wire/src/bookmark.js', find: 'batchSequence(batch) === sequenceAfter(current)', replace: 'true' },
  ],
  'children-ignore-frozen-bookmarks': [
    { file: TOPIC_BOOKMARKS, find: 'return this.allFrozen.reduce(', replace: 'return [].reduce(' },
  ],
  'one-writer-for-all-counts': [{ file: TOPIC_BOOKMARKS, find: 'splits * WRITERS_PER_COUNT', replace: '0' }],
  'bookmarked-batches-state-no-count': [
    {
      file: 'apps/materializer/src/partition/sending/bookmarked-writer.js',
      find: 'const { partitions } = this.target;',
      replace: 'const partitions = undefined;',
    },
  ],
  'frozen-bookmarks-of-any-replica': [{ file: TOPIC_BOOKMARKS, find: 'this.splits[split].to', replace: '0' }],
  'children-ignore-published-versions': [
    {
      file: 'apps/materializer/src/derived/view-publisher.js',
      find: '? this.inherited : writer.bookmark',
      replace: '? NO_BOOKMARK : writer.bookmark',
    },
  ],
  'fences-before-regions-know': [{ file: SPLITS, find: 'async (id)=>hasRecord(id)', replace: 'async ()=>true' }],
  'births-before-far-fences': [
    {
      file: SPLITS,
      find: 'const point = await this.ask(group, step);',
      replace: 'const point = await this.ask(group, step); if (step.after === null) return point;',
    },
  ],
  'counts-before-far-births': [
    {
      file: SPLITS,
      find: 'const point = await this.ask(group, step);',
      replace: 'const point = await this.ask(group, step); if (step.after !== null) return point;',
    },
  ],
  'torn-splits-are-revived': [
    { file: 'libs/cluster/src/recovery.js', find: 'return groups.every(', replace: 'return [].every(' },
  ],
  'archives-not-copied': [
    {
      file: 'apps/materializer/src/partition/starting/partition-start.js',
      find: 'if (copy !== null && archive !== undefined)',
      replace: 'if (false)',
    },
  ],
  'unread-snapshots-are-wrong': [
    {
      file: 'apps/materializer/src/snapshots/snapshot-list.js',
      find: 'this.failures.set(path, failure);',
      replace: 'this.failures.set(path, failure); this.setAside(path);',
    },
  ],
  'unread-snapshots-are-kept-ones': [
    { file: SNAPSHOT_STORE, find: 'other.verified && other.offset >= offset', replace: 'other.offset >= offset' },
  ],
  'archive-progress-not-compared': [
    { file: 'apps/materializer/src/archive/archive-record.js', find: 'filledUntil < expected', replace: 'false' },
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
      file: 'libs/view-reads/src/read-points.js',
      find: 'offset: seen,\n            time: null',
      replace: 'offset: 0,\n            time: null',
    },
  ],
  'age-of-barriers-from-their-answers': [
    {
      file: 'libs/view-reads/src/read-points.js',
      find: 'if (!cached || cached.askedMs < askedMs)',
      replace: 'const answeredMs = this.parts.time.clock.monotonicMs(); if (true)',
    },
    {
      file: 'libs/view-reads/src/read-points.js',
      find: 'barrier,\n            askedMs',
      replace: 'barrier,\n            askedMs: answeredMs',
    },
  ],
  'far-snapshots-count': [
    { file: 'libs/cluster/src/regions.js', find: 'home === null || near.length === 0', replace: 'true' },
  ],
  /** Partitions are recovered elsewhere as soon as a region does not answer, before an operator declares it lost. */
  'partitions-revived-before-nodes-are-gone': [
    {
      file: 'libs/cluster/src/recovery.js',
      find: "node?.leaving === 'lost'",
      replace: "node?.state === 'away'",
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
  'salvage-skips-no-offsets': [
    {
      file: 'libs/backup/src/founding/found-cluster.js',
      find: 'Math.min(lost, SKIPPED_OFFSETS_MAX)',
      replace: '1',
    },
  ],
  'unfinished-salvage-starts': [
    { file: 'libs/backup/src/founding/salvage.js', find: "markUnfinished(site, 'salvage');", replace: '' },
    {
      file: 'libs/backup/src/founding/found-cluster.js',
      find: 'fs.unlinkSync(`${dataDir}/${UNFINISHED_FILE}`);',
      replace: '',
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
  'fences-let-old-counts-pass': [
    {
      file: 'libs/replica/src/group/appends.js',
      find: 'stated < count ? this.refusalOfOldCount(count) : null',
      replace: 'null',
    },
  ],
  'births-skip-no-offsets': [
    {
      file: 'libs/replica/src/group/appends.js',
      find: 'fence.offset + 1 - group.uncommitted.lastOffset',
      replace: '1',
    },
  ],
  'births-skip-no-time': [
    { file: 'libs/replica/src/group/appends.js', find: 'group.logClock.continueFrom(fence.logTime);', replace: '' },
  ],
  'children-stay-behind': [{ file: SPLITS, find: 'followParents(topic, now.metadata)', replace: '[]' }],
  'parents-snapshotted-first': [
    {
      file: 'apps/materializer/src/view-host.js',
      find: 'awaitsChildren(view, hosted, snapshots.store)',
      replace: 'false',
    },
  ],
  'uncommitted-fences-let-writes-pass': [
    {
      file: 'libs/replica/src/group/appends.js',
      find: 'uncommitted.changesCount || stated > count',
      replace: 'stated > count',
    },
  ],
  'counts-before-sessions': [
    {
      file: 'libs/replica/src/group/appends.js',
      find: "verdict.kind === 'duplicate'",
      replace: "verdict.kind === 'duplicate' && !(statedCount !== null && this.refusalOfCount(statedCount))",
    },
  ],
  'guards-keys-unchecked': [
    {
      file: 'libs/wire/src/split-batches.js',
      find: 'op === undefined || conditionOpAt(op, 0, op.length) !== GUARD',
      replace: 'true',
    },
  ],
  'views-answer-old-counts': [
    {
      file: 'apps/materializer/src/reads/log-view.js',
      find: 'if (isMisrouted(hosted, request))',
      replace: 'if (false)',
    },
  ],
  'shares-keep-expired-entries': [
    { file: 'apps/materializer/src/partition/partition-split.js', find: 'await this.removeExpired();', replace: '' },
  ],
  'tails-open-children-early': [
    { file: 'libs/client/src/tail-lineage.js', find: '(next.get(birth.parent) ?? 0) <= birth.fence', replace: 'false' },
  ],
  'groups-get-children-early': [
    { file: 'apps/gateway/src/groups/held-children.js', find: 'held.push(partition);', replace: ';' },
  ],
  'parents-forget-their-heirs': [
    { file: 'apps/gateway/src/service/records/compacted-pages.js', find: 'fence > range.from', replace: 'false' },
  ],
  'children-show-inherited-records': [
    {
      file: 'apps/gateway/src/service/records/compacted-reads.js',
      find: 'Math.max(from, firstOffsetOf(topic, target.partition))',
      replace: 'from',
    },
  ],
  'shares-lack-tombstones': [
    { file: 'libs/maps/src/map/view-shares.js', find: '=>this.buried(hash, tombstone)', replace: '=>0' },
  ],
  'shares-miss-deletions': [
    { file: 'libs/maps/src/map/compacted-log.js', find: 'state.mirror?.buried(', replace: '(' },
  ],
  'shares-keep-replaced-tombstones': [
    { file: 'libs/maps/src/map/view-shares.js', find: 'share.tombstones?.remove(entry.key);', replace: '' },
  ],
  'shares-miss-changes': [{ file: 'libs/maps/src/map/view-shares.js', find: 'source.mirror = this;', replace: '' }],
  'shares-of-another-count': [
    {
      file: 'apps/materializer/src/split/host-splits.js',
      find: ' && hosted.view.partitions === partitions',
      replace: '',
    },
    {
      file: 'apps/materializer/src/partition/partition-split.js',
      find: 'this.shares?.plan.to === fence.to',
      replace: 'this.shares !== null',
    },
  ],
  'founded-at-level-1': [
    { file: 'libs/cluster/src/metadata-leader.js', find: '? directory.level : 0', replace: '? 0 : 0' },
  ],
  'moves-leave-projections': [
    { file: 'libs/cluster/src/moves.js', find: ' || isFetchingViews(node)', replace: '' },
    { file: 'libs/cluster/src/moves.js', find: 'if (partition.holdsLastView)', replace: 'if (false)' },
  ],
  'moves-take-the-last-view': [
    { file: 'libs/cluster/src/moves.js', find: 'if (partition.holdsLastView)', replace: 'if (false)' },
  ],
  /** A host begins a version at the end of the log as it finds it. */
  'hosts-ignore-start-records': [
    {
      file: 'apps/materializer/src/projections/version-beginning.js',
      find: 'this.emptyAt(located)',
      replace:
        'this.emptyAt({ ...located, firstOffset: (await this.options.host.log.extent(this.target)).lastOffset + 1 })',
    },
  ],
  /** The events between the earlier version's snapshot and the start record are lost. */
  'migration-skips-the-replay': [
    {
      file: 'apps/materializer/src/projections/state-migration.js',
      find: 'let hosted = await replay.until(',
      replace: 'start.view.advance({ offset: firstOffset - 1, logTime: 0 }, null); let hosted = await replay.until(',
    },
  ],
  'discards-cover-later-events': [
    {
      file: 'libs/views/src/projection/projection.js',
      find: 'const value = encodeParked(',
      replace: 'if (this.discardAhead > 0) return; const value = encodeParked(',
    },
  ],
  'finished-calls-are-not-skipped': [
    { file: 'libs/views/src/projection/skips.js', find: 'return agrees;', replace: 'return true;' },
  ],
  'discard-of-one-takes-all': [
    {
      file: 'libs/views/src/projection/projection.js',
      find: ' && (command.offset ?? one) === one',
      replace: '',
    },
  ],
  'learners-get-uncommitted-entries': [
    {
      file: 'libs/raft/src/replication.js',
      find: '? log.lastOffset : commit',
      replace: '? log.lastOffset : log.lastOffset',
    },
  ],
  'may-stop-trusts-leases': [
    { file: 'libs/cluster/src/node-requests.js', find: 'beat !== earlier.get(node)', replace: 'true' },
  ],
  'heirs-are-ready-at-once': [
    { file: 'libs/cluster/src/takeover.js', find: 'predecessorsOf(own, nodes).length === 0', replace: 'true' },
  ],
  'extents-miss-acknowledged-writes': [
    {
      file: 'apps/raft-log/src/local-log-node.js',
      find: 'hosted.readableOffset < hosted.commitOffset',
      replace: 'false',
    },
  ],
  'lagging-replicas-end-pages': [
    { file: 'libs/command-log/src/routing-command-log.js', find: '!options.isCommitted ||', replace: 'true ||' },
  ],
  'clears-miss-children': [
    { file: 'apps/gateway/src/service/writes/write-path.js', find: 'cleared = topic.partitions;', replace: 'return;' },
  ],
  'markers-before-parts': [
    {
      file: 'apps/gateway/src/service/writes/stale-producers.js',
      find: 'allProduced(await',
      replace:
        'await log.append(target, encodeForwarded(batch), { timeoutMs: limits.writeTimeoutMs }); allProduced(await',
    },
  ],
  'parents-not-asked-about-retries': [
    {
      file: 'libs/client/src/producer/idempotent-parts.js',
      find: 'split === recent || mayRemember(split)',
      replace: 'false',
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

/** The scenarios that reveal the mutants which random faults seldom reach. */
export const SCENARIO_OF: Readonly<Record<string, string>> = {
  ...CUT_SCENARIO_OF,
  ...ROUND_SCENARIO_OF,
  ...STREAM_SCENARIO_OF,
  ...TRANSACTION_SCENARIO_OF,
  'births-skip-no-time': 'split-late-snapshots',
  'parents-snapshotted-first': 'split-late-snapshots',
  'children-stay-behind': 'split-moving-parent',
  'shares-of-another-count': 'split-late-host',
  'clears-miss-children': 'split-clear',
  'fences-before-regions-know': 'split-lost-home',
  'births-before-far-fences': 'split-lost-home',
  'counts-before-far-births': 'split-lost-home',
  'torn-splits-are-revived': 'split-torn',
  'learners-get-uncommitted-entries': 'lost-home-uncommitted',
  'parents-forget-their-heirs': 'split-compacted',
  'children-show-inherited-records': 'split-compacted',
  'shares-lack-tombstones': 'split-compacted',
  'shares-miss-deletions': 'split-compacted',
  'shares-keep-replaced-tombstones': 'split-compacted',
  'children-ignore-frozen-bookmarks': 'split-targets-late-host',
  'one-writer-for-all-counts': 'split-targets-late-host',
  'bookmarked-batches-state-no-count': 'split-targets',
  'frozen-bookmarks-of-any-replica': 'split-targets-late-host',
  'children-ignore-published-versions': 'split-targets-late-host',
  'extents-miss-acknowledged-writes': 'slow-leader',
  'lagging-replicas-end-pages': 'slow-leader',
  'moves-leave-projections': 'moved-projection',
  'moves-take-the-last-view': 'last-projection',
  'hosts-ignore-start-records': 'versions',
  'migration-skips-the-replay': 'versions',
  'discards-cover-later-events': 'discards',
  'discard-of-one-takes-all': 'discards',
  'finished-calls-are-not-skipped': 'skips',
  'may-stop-trusts-leases': 'hasty-restarts',
  'heirs-are-ready-at-once': 'takeover',
  'markers-before-parts': 'split-stale-producer',
};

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
  cpSync(join(root, 'dist'), join(folder, 'dist'), {
    recursive: true,
    filter: (path) => !/(\.map|\.spec\.js|[\\/]dist[\\/]image)$/.test(path),
  });
  cpSync(join(root, 'package.json'), join(folder, 'package.json'));
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'), 'junction');
  for (const [file, text] of changed) writeFileSync(join(folder, 'dist', file), text);
  return folder;
};
