import {
  ByteReader,
  ByteWriter,
  NO_OFFSET,
  NO_TERM,
  TidelineError,
  asLogTime,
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
  batchControlKind,
  batchControlPayload,
  batchFirstOffset,
  batchIsControl,
  batchLastOffset,
  batchLogTime,
  batchTerm,
} from '#wire';
import { SESSION_LIMITS, SessionTable, type SessionLimits } from './session-table.js';

export interface ConfigurationAt {
  readonly configuration: Configuration;
  readonly offset: Offset;
}

/**
 * The state that results from the headers of a log's committed and locally durable batches: last offset, log time, Raft configuration and
 * session table. It is never rolled back; later batches are in `UncommittedBatches`.
 *
 * Serialised, version 1 (little endian):
 *
 *     u8 version · u64 offset · u32 term · u64 log time · u64 configuration offset · varint length, configuration · session table
 */
const FORMAT_VERSION = 1;

export class LogState {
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
    this.sessions.apply(header);
    this.configuration = configurationOf(header) ?? this.configuration;
    this.logTime = batchLogTime(header);
    this.lastOffset = batchLastOffset(header);
    this.lastTerm = batchTerm(header);
  }

  /** Serialises the state, in pieces that later changes of the state do not affect. */
  encode(): readonly Uint8Array[] {
    const { configuration, offset } = this.configuration;
    const writer = new ByteWriter(256);
    writer.u8(FORMAT_VERSION).u64(this.lastOffset).u32(this.lastTerm).u64(this.logTime);
    writer.u64(offset).lengthPrefixed(encodeConfiguration(configuration));
    return [writer.finish(), ...this.sessions.encode()];
  }

  /** @throws TidelineError `malformed-frame` | `unsupported-version` */
  static decode(bytes: Uint8Array, limits: SessionLimits = SESSION_LIMITS): LogState {
    const reader = new ByteReader(bytes);
    const version = reader.u8();
    if (version !== FORMAT_VERSION) throw new TidelineError('unsupported-version', `log state version ${version}`);
    const lastOffset = reader.offset();
    const lastTerm = asTerm(reader.u32());
    const logTime = asLogTime(reader.u64());
    const offset = reader.offset();
    const configuration = decodeConfiguration(reader.lengthPrefixed());
    const sessions = SessionTable.decode(reader, limits);
    if (reader.remaining > 0) throw new TidelineError('malformed-frame', 'bytes after the log state');
    return new LogState(lastOffset, lastTerm, logTime, { configuration, offset }, sessions);
  }
}

/** The configuration that a batch brings into force; null when it is no such batch. */
export const configurationOf = (batch: Uint8Array): ConfigurationAt | null =>
  batchIsControl(batch) && batchControlKind(batch) === ControlKind.Configuration
    ? { configuration: decodeConfiguration(batchControlPayload(batch)), offset: batchFirstOffset(batch) }
    : null;
