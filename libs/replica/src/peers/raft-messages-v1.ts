import {
  ADDED_COPIES_MAX,
  ByteReader,
  ByteWriter,
  TidelineError,
  additionOfCopy,
  asGroupId,
  asOffset,
  asTerm,
  copyName,
  readU64,
  varintSize,
  type Clock,
  type GroupId,
  type NodeId,
  type Offset,
  type Term,
  holdsMuchMore,
} from '#kernel';
import { decodeConfiguration, encodeConfiguration, type Entry, type Message } from '#raft';
import {
  BATCH_HEADER_BYTES,
  batchFirstOffset,
  batchGroup,
  batchHeaderIsValid,
  batchLength,
  batchPayloadIsValid,
  batchRecordCount,
} from '#wire';
import { entryOfBatch } from './entry-of-batch.js';
import type { DiskState, FullDisks } from '../group/full-disks.js';

/**
 * Messages of many groups from one node to another: all of one turn in one frame. Version 1, little endian.
 *
 *     frame   = u8 version (1) · u64 wall clock of the sender in ms (log-time.ts) · u8 its disk (0 open · 1 full · 2 closed;
 *               full-disks.ts), then messages up to the end of the frame
 *     message = u8 type, varint group, varint term, then the type's fields. If sender or receiver is a copy that was added later, 128 is
 *               added to the type, and two varints follow the term: the addition numbers of sender and receiver (copy-name.ts)
 *
 *      1 vote-request        u8 flags (1 pre-vote · 2 transfer) · varint last offset · varint last term
 *      2 vote-response       u8 flags (1 pre-vote · 2 granted)
 *      3 append-request      varint previous offset · varint previous term · varint commit · varint count,
 *                            then count record batches as they are in the log
 *      4 append-response     u8 success · varint offset · varint hint term · varint hint offset
 *      5 heartbeat           varint commit · varint round
 *      6 heartbeat-response  varint round
 *      7 snapshot-request    varint offset · varint term · varint length, configuration · varint length, state
 *      8 snapshot-response   varint offset
 *      9 timeout-now
 *     10 repair-request      varint from · varint to, included: committed batches wanted in place of damaged ones
 *     11 repair-response     varint from · varint count, then count record batches,
 *                            then varint offset · and unless that is 0: varint term · varint length, state: in place of what was trimmed
 *     12 heartbeat-response with a promise (see read-lease.ts)  varint round · varint promise, in ms
 *
 * The nodes of sender and receiver are those of the connection. Batches are written as pieces of the frame where copying would cost more,
 * and read as views of it. A batch whose checksum is wrong voids its message; what does not parse voids the rest of the frame.
 */
export const RAFT_MESSAGES_VERSION = 1;
/** Version, clock and disk. */
const FRAME_HEAD_BYTES = 10;
const DISK_STATES: readonly DiskState[] = ['open', 'full', 'closed'];

/** A frame is closed at this size. One more message, even with the largest batch, keeps it within the network's limit. */
export const PEER_FRAME_BYTES = 2 * 1024 * 1024;
/** A batch from this size on becomes a piece of its own; a smaller one is copied. */
const PIECE_BYTES_MIN = 2048;
const WRITER_BYTES = 1024;
/** Flag of a message's type. */
const BETWEEN_ADDED_COPIES = 128;

/** A message between drivers, which the Raft core never sees. See log-repair.ts. */
export interface RepairRequest {
  readonly type: 'repair-request';
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: Term;
  readonly fromOffset: Offset;
  /** The last offset wanted, inclusive. */
  readonly toOffset: Offset;
}

export interface RepairResponse {
  readonly type: 'repair-response';
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: Term;
  readonly fromOffset: Offset;
  /** The batches from fromOffset on; none when there is nothing to give. */
  readonly batches: readonly Uint8Array[];
  /** The state in place of batches that have been trimmed, if fromOffset is one of them. */
  readonly snapshot: RepairSnapshot | null;
}

export interface RepairSnapshot {
  readonly offset: Offset;
  readonly term: Term;
  /** A checkpoint, as in a Raft snapshot (checkpoint-v1.ts). */
  readonly state: Uint8Array;
}

export type PeerMessage = Message | RepairRequest | RepairResponse;

/** Gathers the messages of one turn to one peer. Reusable. */
export class PeerFrameWriter {
  private writer: ByteWriter | null = null;
  private pieces: Uint8Array[] = [];
  /** Where the bytes of the writer that are not yet a piece begin. */
  private pieceStart = 0;
  private length = 0;
  private frames: (readonly Uint8Array[])[] = [];

  constructor(
    private readonly clock: Pick<Clock, 'wallMs'>,
    private readonly disks: Pick<FullDisks, 'ownState'>,
  ) {}

  get isEmpty(): boolean {
    return this.writer === null && this.frames.length === 0;
  }

  /** Begins a frame even if no message follows, so that the peer gets this node's clock. */
  addClock(): void {
    this.open();
  }

  /** Returns the finished frames, each a list of pieces, and empties the writer. */
  take(): readonly (readonly Uint8Array[])[] {
    this.closeFrame();
    const { frames } = this;
    this.frames = [];
    return frames;
  }

  private open(): ByteWriter {
    if (this.writer === null) {
      this.writer = new ByteWriter(WRITER_BYTES)
        .u8(RAFT_MESSAGES_VERSION)
        .u64(this.clock.wallMs())
        .u8(DISK_STATES.indexOf(this.disks.ownState));
      this.pieceStart = 0;
    }
    return this.writer;
  }

  private closePiece(writer: ByteWriter): void {
    if (writer.position === this.pieceStart) return;
    this.pieces.push(writer.buffer.subarray(this.pieceStart, writer.position));
    this.length += writer.position - this.pieceStart;
    this.pieceStart = writer.position;
  }

  private closeFrame(): void {
    const { writer } = this;
    if (writer === null) return;
    this.closePiece(writer);
    this.frames.push(this.pieces);
    this.writer = null;
    this.pieces = [];
    this.length = 0;
  }

  add(group: GroupId, message: PeerMessage): void {
    const writer = this.open();
    switch (message.type) {
      case 'vote-request':
        head(writer, 1, group, message).u8((message.preVote ? 1 : 0) | (message.transfer ? 2 : 0));
        writer.varint(message.lastOffset).varint(message.lastTerm);
        break;
      case 'vote-response':
        head(writer, 2, group, message).u8((message.preVote ? 1 : 0) | (message.granted ? 2 : 0));
        break;
      case 'append-request': {
        const { entries } = message;
        head(writer, 3, group, message).varint(message.prevOffset).varint(message.prevTerm);
        writer.varint(message.commit).varint(entries.length);
        for (let i = 0; i < entries.length; i++) this.addBytes(writer, entries[i].bytes);
        break;
      }
      case 'append-response':
        head(writer, 4, group, message).bool(message.success).varint(message.offset);
        writer.varint(message.hintTerm).varint(message.hintOffset);
        break;
      case 'heartbeat':
        head(writer, 5, group, message).varint(message.commit).varint(message.round);
        break;
      case 'heartbeat-response':
        if (message.promiseMs === undefined) head(writer, 6, group, message).varint(message.round);
        else head(writer, 12, group, message).varint(message.round).varint(message.promiseMs);
        break;
      case 'snapshot-request': {
        const { offset, term, configuration, state } = message.snapshot;
        head(writer, 7, group, message).varint(offset).varint(term);
        writer.lengthPrefixed(encodeConfiguration(configuration)).varint(state.length);
        this.addBytes(writer, state);
        break;
      }
      case 'snapshot-response':
        head(writer, 8, group, message).varint(message.offset);
        break;
      case 'timeout-now':
        head(writer, 9, group, message);
        break;
      case 'repair-request':
        head(writer, 10, group, message).varint(message.fromOffset).varint(message.toOffset);
        break;
      case 'repair-response':
        head(writer, 11, group, message).varint(message.fromOffset).varint(message.batches.length);
        for (const batch of message.batches) this.addBytes(writer, batch);
        if (message.snapshot === null) writer.varint(0);
        else {
          const { offset, term, state } = message.snapshot;
          writer.varint(offset).varint(term).varint(state.length);
          this.addBytes(writer, state);
        }
        break;
    }
    if (this.length + writer.position - this.pieceStart >= PEER_FRAME_BYTES) this.closeFrame();
  }

  private addBytes(writer: ByteWriter, bytes: Uint8Array): void {
    if (bytes.length < PIECE_BYTES_MIN) {
      writer.bytes(bytes);
      return;
    }
    this.closePiece(writer);
    this.pieces.push(bytes);
    this.length += bytes.length;
  }
}

const head = (writer: ByteWriter, type: number, group: GroupId, { from, to, term }: PeerMessage): ByteWriter => {
  writer.ensure(1 + varintSize(group) + varintSize(term));
  const sender = additionOfCopy(from);
  const receiver = additionOfCopy(to);
  if (sender === 0 && receiver === 0) return writer.u8(type).varint(group).varint(term);
  return writer
    .u8(type | BETWEEN_ADDED_COPIES)
    .varint(group)
    .varint(term)
    .varint(sender)
    .varint(receiver);
};

/** The contents of a frame besides its messages: the sender's clock and disk state, and counts of its bad parts. */
export interface FrameRest {
  /** The sender's wall clock; null when the frame did not parse. */
  wallMs: number | null;
  /** The state of the sender's disk. */
  disk: DiskState;
  /** Messages dropped because a batch, a configuration or a snapshot in them was bad. */
  corrupt: number;
  /** 1 if the frame, or the rest of it, did not parse. */
  malformed: number;
}

const CORRUPT = 'corrupt';

/** Calls `visit` for each good message. Never throws, whatever the bytes are. */
export const decodePeerFrame = (
  payload: Buffer,
  route: { readonly from: NodeId; readonly to: NodeId },
  visit: (group: GroupId, message: PeerMessage) => void,
): FrameRest => {
  const rest: FrameRest = { wallMs: null, disk: 'open', corrupt: 0, malformed: 0 };
  if (payload.length < FRAME_HEAD_BYTES || payload[0] !== RAFT_MESSAGES_VERSION) {
    rest.malformed = 1;
    return rest;
  }
  rest.wallMs = readU64(payload, 1);
  rest.disk = DISK_STATES[payload[9]] ?? 'open';
  const reader = new ByteReader(payload, FRAME_HEAD_BYTES);
  while (reader.remaining > 0) {
    let group: GroupId;
    let message: PeerMessage | typeof CORRUPT;
    try {
      const type = reader.u8();
      group = asGroupId(reader.varint());
      message = readMessage(reader, type, group, route);
    } catch (error) {
      if (!(error instanceof TidelineError)) throw error;
      rest.malformed = 1;
      return rest;
    }
    if (message === CORRUPT) rest.corrupt++;
    else visit(group, message);
  }
  return rest;
};

const readMessage = (
  reader: ByteReader,
  type: number,
  group: GroupId,
  nodes: { readonly from: NodeId; readonly to: NodeId },
): PeerMessage | typeof CORRUPT => {
  const term = asTerm(reader.varint());
  let { from, to } = nodes;
  if ((type & BETWEEN_ADDED_COPIES) !== 0) {
    from = copyName(from, addition(reader));
    to = copyName(to, addition(reader));
  }
  switch (type & ~BETWEEN_ADDED_COPIES) {
    case 1: {
      const flags = reader.u8();
      return {
        type: 'vote-request',
        from,
        to,
        term,
        preVote: (flags & 1) !== 0,
        transfer: (flags & 2) !== 0,
        lastOffset: asOffset(reader.varint()),
        lastTerm: asTerm(reader.varint()),
      };
    }
    case 2: {
      const flags = reader.u8();
      return { type: 'vote-response', from, to, term, preVote: (flags & 1) !== 0, granted: (flags & 2) !== 0 };
    }
    case 3: {
      const prevOffset = asOffset(reader.varint());
      const prevTerm = asTerm(reader.varint());
      const commit = asOffset(reader.varint());
      const batches = readBatches(reader, group, prevOffset + 1);
      if (batches === null) return CORRUPT;
      const entries = entriesOf(batches);
      return entries === null
        ? CORRUPT
        : { type: 'append-request', from, to, term, prevOffset, prevTerm, entries, commit };
    }
    case 4:
      return {
        type: 'append-response',
        from,
        to,
        term,
        success: reader.bool(),
        offset: asOffset(reader.varint()),
        hintTerm: asTerm(reader.varint()),
        hintOffset: asOffset(reader.varint()),
      };
    case 5:
      return { type: 'heartbeat', from, to, term, commit: asOffset(reader.varint()), round: reader.varint() };
    case 6:
      return { type: 'heartbeat-response', from, to, term, round: reader.varint() };
    case 12:
      return {
        type: 'heartbeat-response',
        from,
        to,
        term,
        round: reader.varint(),
        promiseMs: reader.varint(),
      };
    case 7: {
      const offset = asOffset(reader.varint());
      const snapshotTerm = asTerm(reader.varint());
      const configurationBytes = reader.lengthPrefixed();
      const state = reader.lengthPrefixed();
      const configuration = orCorrupt(() => decodeConfiguration(configurationBytes));
      if (configuration === null) return CORRUPT;
      return {
        type: 'snapshot-request',
        from,
        to,
        term,
        snapshot: { offset, term: snapshotTerm, configuration, state },
      };
    }
    case 8:
      return { type: 'snapshot-response', from, to, term, offset: asOffset(reader.varint()) };
    case 9:
      return { type: 'timeout-now', from, to, term };
    case 10:
      return {
        type: 'repair-request',
        from,
        to,
        term,
        fromOffset: asOffset(reader.varint()),
        toOffset: asOffset(reader.varint()),
      };
    case 11: {
      const fromOffset = asOffset(reader.varint());
      const batches = readBatches(reader, group, null);
      const offset = asOffset(reader.varint());
      const snapshot = offset === 0 ? null : { offset, term: asTerm(reader.varint()), state: reader.lengthPrefixed() };
      return batches === null ? CORRUPT : { type: 'repair-response', from, to, term, fromOffset, batches, snapshot };
    }
    default:
      throw new TidelineError('malformed-frame', `message type ${type}`);
  }
};

const addition = (reader: ByteReader): number => {
  const added = reader.varint();
  if (added > ADDED_COPIES_MAX) throw new TidelineError('malformed-frame', `copy ${added} of a partition`);
  return added;
};

/** Reads consecutive batches from `firstOffset` on (null: from any offset). Returns null if one of them is invalid. */
const readBatches = (reader: ByteReader, group: GroupId, firstOffset: number | null): Buffer[] | null => {
  const count = reader.varint();
  const batches: Buffer[] = [];
  let good = true;
  let next = firstOffset;
  for (let i = 0; i < count; i++) {
    if (reader.remaining < BATCH_HEADER_BYTES) throw new TidelineError('malformed-frame', 'a batch is cut short');
    const length = batchLength(reader.buffer, reader.position);
    if (length < BATCH_HEADER_BYTES) throw new TidelineError('malformed-frame', `a batch of ${length} bytes`);
    const batch = reader.bytes(length);
    // After a bad batch the remaining ones are only skipped, to reach the next message.
    if (!good) continue;
    good =
      batchHeaderIsValid(batch) &&
      batchGroup(batch) === group &&
      (next === null || batchFirstOffset(batch) === next) &&
      batchPayloadIsValid(batch);
    if (!good) continue;
    batches.push(batch);
    next = batchFirstOffset(batch) + batchRecordCount(batch);
  }
  return good ? detachedTogether(batches) : null;
};

/** Copies batches that are only a part of their frame's buffer, so that they do not keep other groups' batches in memory. */
const detachedTogether = (batches: Buffer[]): Buffer[] => {
  const length = batches.reduce((sum, batch) => sum + batch.length, 0);
  if (batches.length === 0 || !holdsMuchMore(batches[0].buffer, length)) return batches;
  const memory = Buffer.allocUnsafeSlow(length);
  let end = 0;
  return batches.map((batch) => {
    const start = end;
    end += batch.copy(memory, start);
    return memory.subarray(start, end);
  });
};

const entriesOf = (batches: readonly Buffer[]): Entry[] | null => {
  const entries: Entry[] = [];
  return orCorrupt(() => {
    for (const batch of batches) entries.push(entryOfBatch(batch));
    return entries;
  });
};

const orCorrupt = <T>(decode: () => T): T | null => {
  try {
    return decode();
  } catch (error) {
    if (error instanceof TidelineError) return null;
    throw error;
  }
};
