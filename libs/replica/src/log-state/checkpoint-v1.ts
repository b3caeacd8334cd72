import { ByteReader, ByteWriter, TidelineError } from '#kernel';

/**
 * A checkpoint in the storage and the state of a Raft snapshot, version 1:
 *
 *     u8      version 1
 *     varint  length, log state at the log's base (log-state.ts); length 0: the same
 *             log state at the checkpoint's offset
 *
 * The state at the base is the snapshot for followers that are behind the base. It cannot be recomputed from the trimmed log, so every
 * checkpoint carries it.
 */
const FORMAT_VERSION = 1;

export interface CheckpointStates {
  readonly state: Buffer;
  readonly base: Buffer;
}

/** Returns pieces, since a state may be large. */
export const encodeCheckpoint = (state: readonly Uint8Array[], base: Uint8Array | null): readonly Uint8Array[] => {
  const head = new ByteWriter(16).u8(FORMAT_VERSION).varint(base?.length ?? 0);
  return base === null ? [head.finish(), ...state] : [head.finish(), base, ...state];
};

/** @throws TidelineError `malformed-frame` | `unsupported-version` */
export const decodeCheckpoint = (bytes: Uint8Array): CheckpointStates => {
  const reader = new ByteReader(bytes);
  const version = reader.u8();
  if (version !== FORMAT_VERSION) throw new TidelineError('unsupported-version', `checkpoint version ${version}`);
  const base = reader.lengthPrefixed();
  const state = reader.rest();
  return { state, base: base.length === 0 ? state : base };
};
