import {
  LEVEL_OF,
  NO_NODE,
  TidelineError,
  asOffset,
  asTerm,
  type LogTime,
  type NodeId,
  type Offset,
  type OpenTransaction,
  type Term,
} from '#kernel';
import { encodeConfiguration } from '#raft';
import type { PartitionLog, PersistRequest } from '#storage';
import {
  ALL_SINCE_LAST_BATCH,
  ControlKind,
  RETRY_MS_AFTER,
  batchLastOffset,
  encodeControlBatch,
  encodeOutage,
  forEachBatch,
  stampBatch,
} from '#wire';
import type { Bookmarks } from './bookmarks.js';
import { decodeCheckpoint, encodeCheckpoint } from './checkpoint-v1.js';
import { baseOf, recoverState, type LogBase } from './log-base.js';
import { LogState } from './log-state.js';
import { SESSION_LIMITS } from './session-table.js';

const READ_BYTES = 1024 * 1024;
const NO_BYTES = Buffer.alloc(0);
/** The most offsets of one control batch. Kafka's batches count their offsets in 31 bits. */
const BATCH_OFFSETS_MAX = 1_000_000_000;

export interface OfflineRevival {
  /** Terms and offsets that the log skips. */
  readonly terms: number;
  readonly offsets: number;
  /** The log time from which it continues; not before its last batch. */
  readonly logTime: LogTime;
  /** The cluster's level. From LEVEL_OF.lostTime on, the time up to `logTime` ages no idempotency key, answer or receipt. */
  readonly level: number;
}

interface Stamp {
  readonly term: Term;
  readonly logTime: LogTime;
}

interface ControlBatch {
  readonly kind: ControlKind;
  readonly payload: Uint8Array;
  readonly offset: Offset;
  readonly logTime: LogTime;
}

/** A copy of a log that no node runs, while a restore writes it or a new cluster takes it over. All its batches count as committed. */
export class OfflineLog {
  private state: LogState;
  private base: LogBase;

  /** `name` is the name of this copy. @throws TidelineError `storage-damaged` */
  constructor(
    private readonly log: PartitionLog,
    readonly name: NodeId,
  ) {
    if (log.damaged.length > 0)
      throw new TidelineError('storage-damaged', `it is damaged from offset ${log.damaged[0].fromOffset} on`);
    const { state, uncommitted, base } = recoverState(log, { bootstrapVoters: [name], sessions: SESSION_LIMITS });
    for (const header of uncommitted.takeUpTo(log.lastOffset)) state.apply(header);
    this.state = state;
    this.base = base;
  }

  /** The last offset that was trimmed; 0 for a whole log. */
  get baseOffset(): Offset {
    return this.log.baseOffset;
  }

  get lastOffset(): Offset {
    return this.state.lastOffset;
  }

  /** The log time of the last batch. */
  get logTime(): LogTime {
    return this.state.logTime;
  }

  /** A copy of the state that stands for the trimmed part. */
  get baseState(): LogState {
    return LogState.decode(this.base.bytes);
  }

  /** The log's last fence or birth. */
  get split(): LogState['split'] {
    return this.state.split;
  }

  get bookmarks(): Bookmarks {
    return this.state.sessions.bookmarks;
  }

  get openTransactions(): readonly OpenTransaction[] {
    return this.state.transactions.open;
  }

  /** The names of all copies in the log's last configuration. */
  get members(): NodeId[] {
    const { voters, outgoing, learners } = this.state.configuration.configuration;
    return [...voters, ...outgoing, ...learners];
  }

  /** Makes an empty log begin after a Raft snapshot's state. */
  async install(snapshot: Uint8Array): Promise<void> {
    this.state = LogState.decode(decodeCheckpoint(snapshot).state);
    this.base = baseOf(this.state);
    const { offset, term, logTime } = this.base;
    await this.persist({ install: { offset, term, logTime, keepSuffix: false, state: snapshot }, batches: [] });
  }

  /** Makes an empty log count as trimmed, so that views are built from their snapshots and never from its beginning. */
  markTrimmed(): Promise<void> {
    const state = LogState.initial([this.name]);
    state.lastOffset = asOffset(1);
    state.lastTerm = asTerm(1);
    return this.install(Buffer.concat(encodeCheckpoint(state.encode(), null)));
  }

  /** Appends stamped batches that continue the log. Resolves when they are durable. */
  append(batches: readonly Uint8Array[]): Promise<void> {
    for (const batch of batches) this.state.apply(batch);
    return this.persist({ batches });
  }

  /** Stamps a batch as the next of the log's last term and time, and appends it. */
  appendOwn(batch: Buffer): Promise<void> {
    const { lastTerm: term, logTime } = this.state;
    return this.append([this.stamped(batch, { term, logTime })]);
  }

  /** Appends a control batch at an offset, or directly after the log's end if that is further on. */
  async appendControl({ kind, payload, offset, logTime }: ControlBatch): Promise<void> {
    const term = asTerm(Math.max(1, this.state.lastTerm));
    await this.skip(offset - 1 - this.lastOffset, { term, logTime });
    await this.append([this.stamped(encodeControlBatch(kind, payload, logTime), { term, logTime })]);
  }

  /** Makes this copy the only voter, as `Group.revive` does on a running node. */
  async revive({ terms, offsets, logTime, level }: OfflineRevival): Promise<void> {
    const term = asTerm(Math.max(this.log.state.term, this.state.lastTerm) + terms);
    const configuration = encodeConfiguration({ voters: [this.name], outgoing: [], learners: [] });
    const first = encodeControlBatch(ControlKind.Configuration, configuration, logTime);
    const outage = { retryMs: RETRY_MS_AFTER.restart, lastedMs: 0, lostMs: ALL_SINCE_LAST_BATCH };
    await this.skip(offsets, { term, logTime }, level >= LEVEL_OF.lostTime ? encodeOutage(outage) : NO_BYTES);
    await this.append([this.stamped(first, { term, logTime })]);
  }

  /** Appends control batches that take this many offsets. The first has the payload. */
  private skip(offsets: number, stamp: Stamp, payload: Uint8Array = NO_BYTES): Promise<void> {
    const batches: Buffer[] = [];
    for (let skipped = 0; skipped < offsets; skipped += BATCH_OFFSETS_MAX) {
      const count = Math.min(BATCH_OFFSETS_MAX, offsets - skipped);
      const batch = encodeControlBatch(
        ControlKind.TimeRecord,
        skipped === 0 ? payload : NO_BYTES,
        stamp.logTime,
        count,
      );
      batches.push(this.stamped(batch, stamp, skipped));
    }
    return this.append(batches);
  }

  private stamped(batch: Buffer, { term, logTime }: Stamp, skipped = 0): Buffer {
    stampBatch(batch, { firstOffset: asOffset(this.lastOffset + 1 + skipped), term, logTime, group: this.log.group });
    return batch;
  }

  /** Resolves with a run of batches that begins with the one which has this offset. */
  runAt(from: Offset, bytesMax = READ_BYTES, to = this.log.lastOffset): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      this.log.read({ from, to, bytesMax }, (error, batches) => (error === null ? resolve(batches) : reject(error)));
    });
  }

  /** Yields the batches between two offsets, in runs. */
  async *read(after = this.log.baseOffset, to = this.log.lastOffset): AsyncGenerator<Buffer> {
    for (let from = asOffset(after + 1); from <= to;) {
      const run = await this.runAt(from, READ_BYTES, to);
      yield run;
      forEachBatch(run, (at) => {
        from = asOffset(batchLastOffset(run, at) + 1);
      });
    }
  }

  /** Yields the batches after an offset as readers get them: without aborted records, and only up to the first open transaction. */
  async *readStable(after: Offset): AsyncGenerator<Buffer> {
    const { transactions } = this.state;
    const end = transactions.stableOffset(this.lastOffset);
    for await (const run of this.read(asOffset(Math.max(after, this.baseOffset)), end))
      yield transactions.aborted.hiddenIn(run);
  }

  /** Commits the whole log, and saves a checkpoint so that a node opens it without reading it. `level` is the cluster's. */
  async commit(level: number): Promise<void> {
    const { state } = this;
    await this.persist({ batches: [] }, state.lastOffset);
    const bytes = encodeCheckpoint(state.encode(level), this.base.bytes);
    await new Promise<void>((resolve, reject) => {
      this.log.saveCheckpoint({ offset: state.lastOffset, term: state.lastTerm, bytes }, (error) =>
        error === null ? resolve() : reject(error),
      );
    });
  }

  private persist(request: PersistRequest, commit = this.log.state.commit): Promise<void> {
    const { log } = this;
    const term = asTerm(Math.max(log.state.term, this.state.lastTerm));
    const state = { term, vote: term === log.state.term ? log.state.vote : NO_NODE, commit };
    return new Promise((resolve, reject) => {
      log.persist({ ...request, state, savesCommit: commit > log.state.commit }, (error) =>
        error === null ? resolve() : reject(error),
      );
    });
  }
}
