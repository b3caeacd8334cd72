import { asOffset, assert, type NodeId, type Offset } from '#kernel';
import { isVoter } from './configuration.js';
import { NO_ENTRIES } from './entry-log.js';
import { continueChange } from './membership.js';
import { recordRoundAck } from './read-index.js';
import { recordPromise } from './read-lease.js';
import { sendTimeoutNowIfCaughtUp } from './transfer.js';
import type { CoreState } from './core-state.js';
import type { Progress } from './progress.js';
import type {
  AppendRequest,
  AppendResponse,
  Entry,
  HeartbeatResponse,
  SnapshotInfo,
  SnapshotResponse,
} from './types.js';

/** Entries of this size are not held back, since their bytes cost more than their round. */
export const HELD_BYTES_MAX = 64 * 1024;

/**
 * The leader's side of replication. Steps only note what became due; `replicate` runs once per ready, so that everything proposed in a turn
 * leaves in as few messages as their size allows.
 *
 * With `announcesOnRequest`, small entries that follow a commit before its announcement go at once only to the followers that made that
 * commit. A *spare* follower gets them with the announcement, and so writes those of several rounds together. If it then answers first,
 * the slower follower becomes spare. After a pause, entries go to all followers at once.
 */
export const replicate = (state: CoreState): void => {
  state.replicationDue = false;
  for (const peer of state.peers) if (peer.state !== 'snapshot') replicateTo(state, peer);
  state.announcementDue = false;
};

/** The commit offset, capped at the last entry that the follower has been sent. */
const sendableCommit = ({ commit }: CoreState, peer: Progress): Offset =>
  commit < peer.next ? commit : asOffset(peer.next - 1);

/**
 * The last offset that a follower may be sent. A learner gets only committed entries, because it keeps its whole log when it is revived.
 * The lost voters may come back, and give the offsets of uncommitted entries to other records.
 */
const sendableEnd = ({ configuration, log, commit }: CoreState, peer: Progress): Offset =>
  isVoter(configuration, peer.id) ? log.lastOffset : commit;

/** Whether some follower lacks a commit offset or entries that wait for an announcement. */
export const hasUnannounced = (state: CoreState): boolean => {
  for (const peer of state.peers) {
    if (peer.state === 'replicate' && (peer.isHeldBack || sendableCommit(state, peer) > peer.commitSent)) return true;
  }
  return false;
};

export const announceCommit = (state: CoreState): void => {
  if (state.role !== 'leader' || !hasUnannounced(state)) return;
  state.announcementDue = true;
  state.replicationDue = true;
};

const replicateTo = (state: CoreState, peer: Progress): void => {
  const { log, options } = state;
  const announces = state.announcementDue || options.announcesOnRequest !== true;
  peer.isHeldBack = false;
  if (peer.state === 'probe' && peer.probeSent) return;
  const end = sendableEnd(state, peer);
  for (;;) {
    if (peer.next <= log.baseOffset) {
      awaitSnapshot(state, peer);
      return;
    }
    if (peer.next > end) break;
    if (peer.state === 'replicate' && isWindowFull(state, peer)) break;
    if (peer.next < log.cachedFrom) {
      requestLogRead(state, peer);
      break;
    }
    const entries = log.slice(peer.next, options.messageBytesMax, end);
    peer.isHeldBack = !announces && mayWait(state, peer) && entries[entries.length - 1].lastOffset === end;
    if (peer.isHeldBack) break;
    sendEntries(state, peer, entries, log.sliceBytes);
    if (peer.state === 'probe') return;
  }
  if (peer.state === 'probe') {
    // While a log read is in flight, the probe is sent when that read returns.
    if (peer.next > end) {
      peer.probeSent = true;
      peer.probeSentAt = state.now;
      sendAppend(state, peer, asOffset(peer.next - 1), NO_ENTRIES);
    }
    return;
  }
  if (peer.checkDue || (announces && sendableCommit(state, peer) > peer.commitSent)) {
    sendAppend(state, peer, asOffset(peer.next - 1), NO_ENTRIES);
  }
};

/** Whether the last entries, which were just sliced from the log, may wait for the announcement that is due anyway. */
const mayWait = ({ log, commit, transferTo }: CoreState, peer: Progress): boolean =>
  peer.isSpare &&
  peer.commitSent < commit &&
  peer.state === 'replicate' &&
  peer.id !== transferTo &&
  log.sliceBytes < HELD_BYTES_MAX;

const isWindowFull = ({ options, configuration }: CoreState, peer: Progress): boolean =>
  !peer.canPipeline(options.inflightBytesMax) ||
  (configuration.learners.includes(peer.id) && options.learnerWindow?.holdsBack(peer.id, peer.inflightBytes) === true);

const requestLogRead = (state: CoreState, peer: Progress): void => {
  if (peer.readStalled || state.readsOutstanding.has(peer.id)) return;
  state.readsOutstanding.add(peer.id);
  state.outbox.readLog({ peer: peer.id, from: peer.next, bytesMax: state.options.messageBytesMax });
};

/** Sends entries, the first of which contains `peer.next`. */
const sendEntries = (state: CoreState, peer: Progress, entries: readonly Entry[], bytes: number): void => {
  const end = entries[entries.length - 1].lastOffset;
  // A conflict hint may point into the middle of an entry, so the request begins at that entry's start.
  sendAppend(state, peer, asOffset(entries[0].firstOffset - 1), entries);
  if (peer.state === 'probe') {
    peer.probeSent = true;
    peer.probeSentAt = state.now;
  } else peer.sent(end, bytes);
};

const sendAppend = (state: CoreState, peer: Progress, prevOffset: Offset, entries: readonly Entry[]): void => {
  const { log, commit } = state;
  const end = entries.length > 0 ? entries[entries.length - 1].lastOffset : prevOffset;
  const append: AppendRequest = {
    type: 'append-request',
    from: state.id,
    to: peer.id,
    term: state.term,
    prevOffset,
    prevTerm: log.termAt(prevOffset),
    entries,
    commit,
  };
  peer.commitSent = commit < end ? commit : end;
  peer.checkDue = false;
  state.outbox.send(append);
};

/** Handles entries that were read from storage because they were no longer cached. */
export const handleLogRead = (state: CoreState, peerId: NodeId, from: Offset, read: readonly Entry[]): void => {
  state.readsOutstanding.delete(peerId);
  const peer = state.role === 'leader' ? state.peer(peerId) : undefined;
  if (peer === undefined || peer.state === 'snapshot') return;
  state.replicationDue = true;
  const end = sendableEnd(state, peer);
  const entries = read.filter(({ lastOffset }) => lastOffset <= end);
  if (entries.length === 0) {
    peer.readStalled = from > state.log.baseOffset;
    return;
  }
  if (peer.next !== from || (peer.state === 'probe' && peer.probeSent) || !isPartOfLog(state, entries)) return;
  if (entries[0].firstOffset > from || entries[entries.length - 1].lastOffset < from) return;
  let bytes = 0;
  for (const entry of entries) bytes += entry.bytes.length;
  sendEntries(state, peer, entries, bytes);
};

/** Whether the entries are still in the log, which may have been truncated or trimmed since the read was requested. */
const isPartOfLog = ({ log }: CoreState, entries: readonly Entry[]): boolean => {
  let next = entries[0].firstOffset;
  if (next <= log.baseOffset) return false;
  for (const { firstOffset, lastOffset, term } of entries) {
    if (firstOffset !== next || !log.matches(lastOffset, term)) return false;
    next = asOffset(lastOffset + 1);
  }
  return true;
};

export const handleAppendResponse = (state: CoreState, response: AppendResponse): void => {
  const peer = state.role === 'leader' ? state.peer(response.from) : undefined;
  if (peer === undefined) return;
  peer.heardAt = state.now;
  peer.answeredAt = state.now;
  // No follower can have acknowledged entries that this leader has not written.
  if (response.offset > state.log.lastOffset) return;
  if (response.success) handleAcceptance(state, peer, response.offset);
  else handleRejection(state, peer, response);
};

const handleAcceptance = (state: CoreState, peer: Progress, offset: Offset): void => {
  const advanced = peer.acknowledge(offset);
  if (peer.state === 'probe' || (peer.state === 'snapshot' && peer.match >= state.log.baseOffset)) {
    peer.becomeReplicate(state.now);
  }
  state.replicationDue = true;
  if (!advanced) return;
  commitByCounting(state);
  sendTimeoutNowIfCaughtUp(state, peer);
};

const handleRejection = (state: CoreState, peer: Progress, response: AppendResponse): void => {
  // A rejection below `match` is stale: entries that matched stay matched.
  if (peer.state === 'snapshot' || response.offset < peer.match) return;
  const next = nextAfterRejection(state, response);
  if (peer.state === 'probe' && next >= peer.next) return;
  peer.becomeProbe(next);
  state.replicationDue = true;
};

/**
 * The follower's log has `hintTerm` at `offset`, since `hintOffset`. If this log has entries of that term, the logs agree up to the last of
 * them at or below `offset`; if not, they differ on that whole term, and wherever this log's terms are higher.
 */
const nextAfterRejection = ({ log }: CoreState, { offset, hintTerm, hintOffset }: AppendResponse): Offset => {
  const last = log.lastWithTermAtMost(hintTerm, offset);
  if (last >= hintOffset && last >= log.baseOffset && log.termAt(last) === hintTerm) return asOffset(last + 1);
  return asOffset(Math.max(0, Math.min(last, hintOffset - 1)) + 1);
};

/** Advances the commit offset to what a quorum has durable. Only entries of this term are committed by counting; older ones follow. */
export const commitByCounting = (state: CoreState): void => {
  const offset = asOffset(state.quorumOf('match'));
  if (offset <= state.commit) return;
  if (offset < state.termFirstOffset) return;
  assert(state.log.termAt(offset) === state.term, 'an entry of this term is committed by counting');
  for (const peer of state.peers) peer.isSpare = peer.match < offset;
  state.commitUpTo(offset);
  continueChange(state);
};

export const handleHeartbeatResponse = (state: CoreState, response: HeartbeatResponse): void => {
  const peer = state.role === 'leader' ? state.peer(response.from) : undefined;
  if (peer === undefined) return;
  peer.heardAt = state.now;
  recordPromise(state, peer, response);
  recordRoundAck(state, peer, response.round);
  peer.readStalled = false;
  // Reads make heartbeats frequent, so an append counts as lost only after a whole heartbeat interval.
  const before = state.now - state.options.heartbeatTicks;
  if (peer.state === 'probe') {
    if (peer.probeSentAt <= before) peer.probeSent = false;
    state.replicationDue = true;
  } else if (peer.state === 'replicate') {
    if (peer.match < peer.next - 1 && peer.answeredAt <= before) {
      peer.answeredAt = state.now;
      peer.checkDue = true;
    }
    if (peer.checkDue || peer.next <= state.log.lastOffset) state.replicationDue = true;
  }
  if (state.timeoutNowSentAt <= before) sendTimeoutNowIfCaughtUp(state, peer);
};

/* ---- snapshots ---- */

const awaitSnapshot = (state: CoreState, peer: Progress): void => {
  peer.becomeSnapshot(state.now);
  if (peer.snapshotAsked) return;
  peer.snapshotAsked = true;
  state.outbox.wantSnapshot(peer.id);
};

export const handleSnapshotReady = (state: CoreState, peerId: NodeId, snapshot: SnapshotInfo): void => {
  const peer = state.role === 'leader' ? state.peer(peerId) : undefined;
  if (peer === undefined) return;
  peer.snapshotAsked = false;
  if (peer.state !== 'snapshot') return;
  assert(snapshot.offset <= state.commit, 'a snapshot holds committed entries only');
  if (snapshot.offset < state.log.baseOffset) {
    // The log was trimmed again while the snapshot was being made.
    awaitSnapshot(state, peer);
    return;
  }
  peer.snapshotSince = state.now;
  state.outbox.send({ type: 'snapshot-request', from: state.id, to: peerId, term: state.term, snapshot });
};

export const handleSnapshotResponse = (state: CoreState, response: SnapshotResponse): void => {
  const peer = state.role === 'leader' ? state.peer(response.from) : undefined;
  if (peer === undefined) return;
  peer.heardAt = state.now;
  if (response.offset > state.log.lastOffset) return;
  handleAcceptance(state, peer, response.offset);
};

/** Probes followers whose snapshot has gone unanswered for an election timeout and may be lost. */
export const retrySnapshots = (state: CoreState): void => {
  for (const peer of state.peers) {
    if (peer.state !== 'snapshot' || peer.snapshotAsked) continue;
    if (state.now - peer.snapshotSince >= state.options.electionTicks) probeAgain(state, peer);
  }
};

/** Probes a follower whose messages may be lost. It goes back no further than needed: a follower with less rejects the probe. */
const probeAgain = (state: CoreState, peer: Progress): void => {
  if (peer.state === 'replicate') peer.becomeProbe(asOffset(peer.match + 1));
  else if (peer.state === 'probe') peer.becomeProbe(peer.next);
  else peer.becomeProbe(asOffset(state.log.baseOffset + 1));
  state.replicationDue = true;
};

export const handlePeerLost = (state: CoreState, peerId: NodeId): void => {
  const peer = state.peer(peerId);
  if (peer !== undefined) probeAgain(state, peer);
};
