import { crc32 } from 'node:zlib';
import { TidelineError } from '#kernel';
import {
  bool,
  choice,
  list,
  logTime,
  message,
  nothing,
  offset,
  optional,
  text,
  u64,
  u8,
  varint,
  type Codec,
  type Decoded,
  type FieldValues,
} from '../codec.js';
import { requestCall } from '../service-call.js';

/** The calls about snapshots that hosts of views and operators make, version 1; on the materializer's port beside view-service-v1.ts. */

/** A partition of a view as hosts name it to one another. The topic's id distinguishes it from a deleted topic of the same name. */
export const viewPart = { topicId: text, view: text, partition: varint };
export type ViewPart = FieldValues<typeof viewPart>;

const snapshotInfo = message({
  /** The materializer whose disk the snapshot is on. */
  host: text,
  view: text,
  partition: varint,
  offset,
  logTime,
  /** 16 hex digits. */
  digest: text,
  bytes: varint,
  entries: varint,
  /** Slots that have ever been used. */
  slots: varint,
  /** Milliseconds since the Unix epoch, by the host's clock. */
  createdAt: u64,
  /** True if the snapshot was read back whole after it was written, and has not been found damaged since. */
  verified: bool,
});
export type SnapshotInfo = Decoded<typeof snapshotInfo>;

const pieceRequest = message({
  ...viewPart,
  offset,
  position: u64,
  /** The length is at most SNAPSHOT_PIECE_BYTES_MAX. Fewer bytes come at the end of the file. */
  length: varint,
});
export type SnapshotPieceRequest = Decoded<typeof pieceRequest>;

const checkedPiece: Codec<Buffer> = {
  bytesMin: 5,
  write: (writer, piece) => writer.u32(crc32(piece)).varint(piece.length),
  trailing: (piece) => piece,
  read(reader) {
    const crc = reader.u32();
    const piece = reader.lengthPrefixed();
    if (crc32(piece) !== crc)
      throw new TidelineError('malformed-frame', 'a piece of a snapshot was damaged on its way');
    return piece;
  },
};
const piece = message({ fileBytes: u64, bytes: checkedPiece });
export type SnapshotPiece = Decoded<typeof piece>;

const marks = message({
  host: text,
  parts: list(message({ ...viewPart, marks: list(message({ offset, digest: text })) })),
});
export type DigestMarksMessage = Decoded<typeof marks>;

/** The progress of a view partition that is being built. */
const partitionProgress = message({
  /** `snapshot`: a snapshot is being read. `log`: the records after it are being applied. */
  phase: choice('snapshot', 'log'),
  source: text,
  percent: u8,
  /** Offset up to which the log is applied. */
  offset,
  /** The last known end offset of the log; 0 if not known yet. */
  target: offset,
  /** Null until there is an estimate. */
  etaSeconds: optional(u64),
});
export type PartitionProgress = Decoded<typeof partitionProgress>;

const partitionHealth = message({
  view: text,
  partition: varint,
  restoring: optional(partitionProgress),
  /** The reason why the view cannot be built at present. The build is retried. */
  problem: optional(text),
});
export type PartitionHealth = Decoded<typeof partitionHealth>;

/** `source` names the origin of the new state: a host and an offset, or the log. */
const snapshotRestored = message({ partition: varint, source: text, offset });
export type SnapshotRestored = Decoded<typeof snapshotRestored>;

/** A version of a view, of which a host has snapshots or which it runs. */
const heldVersion = message({
  /** Such as totals@2, or the id of a hidden projection. */
  id: text,
  /** The highest offset from which the host can go on; 0: none. */
  offset,
  /** Damaged snapshots count too. */
  hasSnapshots: bool,
});
export type HeldVersion = Decoded<typeof heldVersion>;

/** Calls that hosts make before a version begins; since LEVEL_OF.startRecords. */
export const versionServiceV1 = {
  /** Lists what a host has of one partition of a view, in all versions. `view` is the name that users know. */
  heldVersions: requestCall(0x0347, message(viewPart), list(heldVersion)),
} as const;

export const SNAPSHOT_PIECE_BYTES_MAX = 1024 * 1024;

export const snapshotServiceV1 = {
  /** The snapshots of a host, newest first within a partition. `everywhere`: also those of the other hosts that it can reach. */
  snapshots: requestCall(
    0x0341,
    message({ view: optional(text), partition: optional(varint), everywhere: bool }),
    list(snapshotInfo),
  ),
  /** Takes a snapshot of each partition on this host now. An unchanged partition keeps its existing snapshot. */
  createSnapshots: requestCall(0x0342, message({ view: text, partition: optional(u64) }), list(snapshotInfo)),
  /** Rebuilds the partitions on this host from a snapshot (the newest, or the one at `offset`) and the log. */
  restoreSnapshots: requestCall(
    0x0343,
    message({ view: text, partition: optional(u64), offset: optional(offset) }),
    list(snapshotRestored),
  ),
  /** Reads part of a snapshot file on this host. Rejects with `not-found` if there is no snapshot at that offset. */
  piece: requestCall(0x0344, pieceRequest, piece),
  marks: requestCall(0x0345, nothing, marks),
  /** Lists the partitions that are being built or have a problem. */
  health: requestCall(0x0346, message({ view: optional(text) }), list(partitionHealth)),
} as const;
