import { TidelineError, asOffset, type LogTime, type NodeId, type Offset, type Term } from '#kernel';
import type { Configuration } from '#raft';
import { batchFirstOffset, batchLastOffset, forEachBatch } from '#wire';
import type { Checkpoint, PartitionLog } from '#storage';
import { decodeCheckpoint } from './checkpoint-v1.js';
import { LogState } from './log-state.js';
import type { ReplicaLimits } from '../group/replica-limits.js';
import type { SessionLimits } from './session-table.js';
import { UncommittedBatches } from './uncommitted-batches.js';

/** Bytes read at a time while a base moves forward. */
const READ_BYTES = 1024 * 1024;

/** The state that stands for the trimmed part of a log: at or above the log's base, below everything that must be kept. */
export interface LogBase {
  readonly offset: Offset;
  readonly term: Term;
  readonly logTime: LogTime;
  readonly configuration: Configuration;
  /** The offset after the last record up to the base. */
  readonly recordsEnd: Offset;
  /** A LogState, encoded. */
  readonly bytes: Buffer;
}

export const baseOf = (state: LogState, level?: number): LogBase => ({
  offset: state.lastOffset,
  term: state.lastTerm,
  logTime: state.logTime,
  configuration: state.configuration.configuration,
  recordsEnd: state.recordsEnd,
  bytes: Buffer.concat(state.encode(level)),
});

/** Applies a run of whole batches to a state, as far as they continue it and end at or below `to`. */
export const foldRun = (state: LogState, run: Uint8Array, to: Offset): void => {
  forEachBatch(run, (at) => {
    if (batchFirstOffset(run, at) !== state.lastOffset + 1 || batchLastOffset(run, at) > to) return;
    state.apply(run.subarray(at));
  });
};

/**
 * Computes the base that the log would have if it were trimmed up to `to`, which is committed and durable. It changes nothing. It stops
 * earlier where the base would hold more than `snapshotKeysMax` idempotency keys from after the log time `keysExpiredUpTo`.
 */
export const advanceBase = (
  log: PartitionLog,
  base: LogBase,
  options: {
    readonly to: Offset;
    readonly keysExpiredUpTo: number;
    readonly limits: ReplicaLimits;
    readonly level?: number;
  },
  done: (error: Error | null, base: LogBase) => void,
): void => {
  const { to, keysExpiredUpTo, limits, level } = options;
  const state = LogState.decode(base.bytes, limits.sessions);
  const next = (): void => {
    state.sessions.expireKeysUpTo(keysExpiredUpTo);
    state.transactions.aborted.dropBefore(asOffset(state.lastOffset + 1));
    if (state.lastOffset >= to || state.sessions.idempotencyKeyCount > limits.snapshotKeysMax) {
      done(null, baseOf(state, level));
      return;
    }
    const from = asOffset(state.lastOffset + 1);
    log.read({ from, to, bytesMax: READ_BYTES }, (error, run) => {
      if (error !== null) {
        done(error, base);
        return;
      }
      foldRun(state, run, to);
      // The next batch reaches beyond `to`: the base ends before it.
      if (state.lastOffset < from) done(null, baseOf(state, level));
      else next();
    });
  };
  next();
};

export interface RecoveredState {
  readonly state: LogState;
  /** The batches after the state. */
  readonly uncommitted: UncommittedBatches;
  readonly base: LogBase;
  /** The highest offset known to be committed, from the hard state or from a checkpoint, which may have been saved later. */
  readonly commit: Offset;
}

/**
 * State and base of a log that is opened: from its newest usable checkpoint and the headers after it.
 * @throws TidelineError `storage-damaged` when the scan meets damage (`log.damaged` says where), or when the log has been trimmed and no
 * checkpoint bridges the gap
 */
export const recoverState = (
  log: PartitionLog,
  options: { readonly bootstrapVoters: readonly NodeId[]; readonly sessions: SessionLimits },
): RecoveredState => {
  const { state, base } = startOf(log, options);
  const commit = asOffset(Math.max(log.baseOffset, state.lastOffset, Math.min(log.state.commit, log.lastOffset)));
  const uncommitted = new UncommittedBatches(state);
  if (state.lastOffset < log.lastOffset) {
    log.scanHeadersSync(asOffset(state.lastOffset + 1), (header) => {
      const { lastOffset } = uncommitted;
      if (batchFirstOffset(header) <= lastOffset) return;
      if (batchFirstOffset(header) !== lastOffset + 1) throw gapAfter(log, lastOffset);
      if (batchLastOffset(header) > commit) uncommitted.add(Buffer.from(header));
      else {
        state.apply(header);
        uncommitted.restart(state);
      }
    });
  }
  if (uncommitted.lastOffset !== log.lastOffset) throw gapAfter(log, uncommitted.lastOffset);
  return { state, uncommitted, base, commit };
};

const gapAfter = (log: PartitionLog, offset: Offset): TidelineError =>
  new TidelineError('storage-damaged', `the log of group ${log.group} has a gap after offset ${offset}`, {
    details: { group: log.group, offset },
  });

const startOf = (
  log: PartitionLog,
  options: { readonly bootstrapVoters: readonly NodeId[]; readonly sessions: SessionLimits },
): { state: LogState; base: LogBase } => {
  let cause: unknown;
  for (const checkpoint of log.checkpoints) {
    if (checkpoint.offset < log.baseOffset || !belongsTo(log, checkpoint)) continue;
    try {
      return readCheckpoint(log, checkpoint, options.sessions);
    } catch (error) {
      if (!(error instanceof TidelineError)) throw error;
      cause = error;
    }
  }
  if (log.baseOffset > 0) {
    throw new TidelineError(
      'storage-damaged',
      `the log of group ${log.group} begins after offset ${log.baseOffset} and no checkpoint says what came before`,
      { cause, details: { group: log.group, baseOffset: log.baseOffset } },
    );
  }
  const state = LogState.initial(options.bootstrapVoters, options.sessions);
  return { state, base: baseOf(state) };
};

/**
 * An interrupted install leaves the checkpoint of a peer's snapshot beside the log that it was to replace. If that log has another term at
 * the checkpoint's offset, the checkpoint would make records count as committed that never were.
 */
const belongsTo = (log: PartitionLog, { offset, term }: Checkpoint): boolean =>
  offset === log.baseOffset || log.termStarts.findLast(({ firstOffset }) => firstOffset <= offset)?.term === term;

const readCheckpoint = (
  log: PartitionLog,
  checkpoint: Checkpoint,
  sessions: SessionLimits,
): { state: LogState; base: LogBase } => {
  const states = decodeCheckpoint(checkpoint.bytes);
  const state = LogState.decode(states.state, sessions);
  const base = LogState.decode(states.base, sessions);
  if (state.lastOffset !== checkpoint.offset) {
    throw new TidelineError('malformed-frame', `a checkpoint at ${checkpoint.offset} says ${state.lastOffset}`);
  }
  // An older checkpoint can have a base from before the last trim; then its own state is the lowest that is left.
  return { state, base: baseOf(base.lastOffset >= log.baseOffset ? base : state) };
};

/** The state that a snapshot carries; null when it does not parse or is not the state at that offset. */
export const stateOfSnapshot = (
  snapshot: { readonly offset: Offset; readonly term: Term; readonly state: Uint8Array },
  sessions: SessionLimits,
): LogState | null => {
  try {
    const state = LogState.decode(decodeCheckpoint(snapshot.state).state, sessions);
    return state.lastOffset === snapshot.offset && state.lastTerm === snapshot.term ? state : null;
  } catch (error) {
    if (error instanceof TidelineError) return null;
    throw error;
  }
};
