import {
  ByteReader,
  ByteWriter,
  FIRST_PROGRAM,
  LEVEL_OF,
  NO_OFFSET,
  NO_TERM,
  TidelineError,
  asLogTime,
  asOffset,
  asTerm,
  assert,
  type LogTime,
  type NodeId,
  type Offset,
  type Term,
} from '#kernel';
import { decodeConfiguration, encodeConfiguration, type Configuration } from '#raft';
import {
  ControlKind,
  batchChangesCount,
  batchControlKind,
  batchControlPayload,
  batchCounts,
  batchFirstOffset,
  batchIsControl,
  batchLastOffset,
  batchLogTime,
  batchTerm,
  lostMsIn,
  TransactionTable,
  retimedBookmarkTime,
  type FencePoint,
  type RetimedLog,
} from '#wire';
import { SESSION_LIMITS, SessionTable, type SessionLimits } from './session-table.js';

export interface ConfigurationAt {
  readonly configuration: Configuration;
  readonly offset: Offset;
}

/**
 * The state that results from the headers of a log's committed and locally durable batches: last offset, log time, Raft configuration,
 * sessions and transactions. It is never rolled back; later batches are in `UncommittedBatches`.
 *
 * Serialised (little endian):
 *
 *     u8 version · u64 offset · u32 term · u64 log time · u64 configuration offset · varint length, configuration · session table
 *     version 2 goes on:  u64 end of the records · u64 offset below which records are deleted · evicted producers (evicted-producers.ts)
 *     version 3 goes on:  transactions (libs/wire transaction-table.ts); only a log that has had one is in this version
 *     and after a split:  u32 count of partitions · u64 offset and u64 log time of the fence or birth
 */
const FORMAT_VERSION = { first: 1, second: 2, third: 3 };

export class LogState {
  /** No record is at or after this offset: only control batches are. A state of version 1 knows no better bound than the log's end. */
  recordsEnd = asOffset(1);
  /** Readers get no record below this offset, although the log may still have them. */
  deletedBefore = NO_OFFSET;
  /** The last fence or birth, with the count of partitions that it set; null if the topic was never split. */
  split: (FencePoint & { readonly partitions: number }) | null = null;
  readonly transactions = new TransactionTable();
  /** Whether the state was read from version 2 or later, which proves that all nodes know that version. */
  private isOfSecondVersion = false;

  private constructor(
    public lastOffset: Offset,
    public lastTerm: Term,
    /** Log time of the last batch. */
    public logTime: LogTime,
    public configuration: ConfigurationAt,
    readonly sessions: SessionTable,
  ) {}

  /** The state of an empty log whose first voters are these. */
  static initial(voters: readonly NodeId[], limits: SessionLimits = SESSION_LIMITS): LogState {
    const configuration = { voters: [...voters], outgoing: [], learners: [] };
    const sessions = new SessionTable(limits);
    return new LogState(NO_OFFSET, NO_TERM, asLogTime(0), { configuration, offset: NO_OFFSET }, sessions);
  }

  /** Applies the next batch, given its header or, for a control batch, the whole batch. */
  apply(header: Uint8Array): void {
    assert(batchFirstOffset(header) === this.lastOffset + 1, 'batches are folded in order');
    this.sessions.apply(header, lostMsIn(header, this.logTime));
    this.transactions.apply(header);
    this.configuration = configurationOf(header) ?? this.configuration;
    this.logTime = batchLogTime(header);
    this.lastOffset = batchLastOffset(header);
    this.lastTerm = batchTerm(header);
    if (!batchIsControl(header)) this.recordsEnd = asOffset(this.lastOffset + 1);
    else if (batchChangesCount(header))
      this.split = { partitions: batchCounts(header).to, offset: this.lastOffset, logTime: this.logTime };
    else if (batchControlKind(header) === ControlKind.DeleteBefore)
      this.deletedBefore = asOffset(Math.max(this.deletedBefore, new ByteReader(batchControlPayload(header)).u64()));
  }

  /** Gives all times their values after a reset of log time (libs/kernel time-reset.ts). No running node calls it. */
  retime(log: RetimedLog): void {
    const { logTimeOf } = log.reset;
    this.logTime = logTimeOf(this.logTime);
    this.split &&= { ...this.split, logTime: logTimeOf(this.split.logTime) };
    this.sessions.retime(logTimeOf);
    this.sessions.bookmarks.retime((time) => retimedBookmarkTime(time, log));
  }

  /** Serialises the state, in pieces that later changes of the state do not affect. `level` is the cluster's. */
  encode(level = FIRST_PROGRAM.level): readonly Uint8Array[] {
    const { split, transactions } = this;
    const isThird = !transactions.isEmpty;
    const isSecond =
      isThird || this.isOfSecondVersion || split !== null || this.deletedBefore > 0 || level >= LEVEL_OF.logStateV2;
    const { configuration, offset } = this.configuration;
    const writer = new ByteWriter(256);
    writer
      .u8(isThird ? FORMAT_VERSION.third : isSecond ? FORMAT_VERSION.second : FORMAT_VERSION.first)
      .u64(this.lastOffset)
      .u32(this.lastTerm)
      .u64(this.logTime);
    writer.u64(offset).lengthPrefixed(encodeConfiguration(configuration));
    const pieces = [writer.finish(), ...this.sessions.encode()];
    if (!isSecond) return pieces;
    const end = new ByteWriter(32);
    if (isThird) transactions.write(end);
    if (split !== null) end.u32(split.partitions).u64(split.offset).u64(split.logTime);
    const records = new ByteWriter(16).u64(this.recordsEnd).u64(this.deletedBefore);
    return [...pieces, records.finish(), this.sessions.evicted.encode(), end.finish()];
  }

  /** @throws TidelineError `malformed-frame` | `unsupported-version` */
  static decode(bytes: Uint8Array, limits: SessionLimits = SESSION_LIMITS): LogState {
    const reader = new ByteReader(bytes);
    const version = reader.u8();
    const isThird = version === FORMAT_VERSION.third;
    const isSecond = isThird || version === FORMAT_VERSION.second;
    if (!isSecond && version !== FORMAT_VERSION.first)
      throw new TidelineError('unsupported-version', `log state version ${version}`);
    const lastOffset = reader.offset();
    const lastTerm = asTerm(reader.u32());
    const logTime = asLogTime(reader.u64());
    const offset = reader.offset();
    const configuration = decodeConfiguration(reader.lengthPrefixed());
    const sessions = SessionTable.decode(reader, limits);
    const state = new LogState(lastOffset, lastTerm, logTime, { configuration, offset }, sessions);
    state.isOfSecondVersion = isSecond;
    state.recordsEnd = isSecond ? reader.offset() : asOffset(lastOffset + 1);
    if (isSecond) state.deletedBefore = reader.offset();
    if (isSecond) sessions.evicted.read(reader);
    if (isThird) state.transactions.read(reader);
    if (isSecond && reader.remaining > 0)
      state.split = { partitions: reader.u32(), offset: reader.offset(), logTime: asLogTime(reader.u64()) };
    if (reader.remaining > 0) throw new TidelineError('malformed-frame', 'bytes after the log state');
    return state;
  }
}

/** The configuration that a batch brings into force; null when it is no such batch. */
export const configurationOf = (batch: Uint8Array): ConfigurationAt | null =>
  batchIsControl(batch) && batchControlKind(batch) === ControlKind.Configuration
    ? { configuration: decodeConfiguration(batchControlPayload(batch)), offset: batchFirstOffset(batch) }
    : null;
