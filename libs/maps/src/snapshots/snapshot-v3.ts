import { LEVEL_OF, type ByteReader, type ByteWriter } from '#kernel';
import { Tombstones } from '../memory/tombstones.js';
import type { ViewState } from '../state/view-state.js';
import { damaged } from './snapshot-v2.js';

/**
 * Snapshot of one partition of a map view, version 3. It is version 2 (snapshot-v2.ts) with optional sections in its preamble:
 *
 *     preamble = head section · results section, one or more · optional section*
 *
 *     7 note     string name · varint length, bytes
 *     8 outcomes u64 unknownThrough · bool isLearning · u64 firstCondition · u64 keptFrom           (state/outcome-record.ts)
 *                varint count × (string projection · u64 offset of its rule-change)
 *                up to the section's end: (u64 first offset · varint length, bitmap of rejected offsets)
 *     9 rule     bool mayBeOld · u64 changeOffset · u64 newFrom                                     (state/outcome-rule.ts)
 *    10 tombstones of one slot, as stored entries with empty values                                 (memory/tombstones.ts)
 *    11 split    u32 count of partitions, if the view has passed a fence                            (map/view-shares.ts)
 *    12 converted, without a body, if the view needs no rebuild for its topic's compaction          (map/compacted-log.ts)
 *    13 ttl      u64 atMs · u64 ttlMs, 0 for none · u64 expiredUntil, if the TTL has changed        (map/view-retention.ts)
 *
 * Entries may have details (stored-entry.ts).
 *
 * To add a kind, draw it here and give it a row in OPTIONAL_SECTIONS. A snapshot of version 2 leaves all of them out.
 */
export const VERSION = 3;

/** Returns the version to write in a cluster of this level, whose hosts read each other's snapshots. */
export const snapshotVersionAt = (level: number): 2 | 3 => (level >= LEVEL_OF.outcomes ? VERSION : 2);

/** Writes the body of one section, which should stay below 128 KiB. */
export interface SectionBody {
  (out: ByteWriter): void;
  /** Lets go of the captured state, also if the section was not written. */
  release?(): void;
}

export interface OptionalSection {
  readonly kind: number;
  /** Captures a part of the state, as any number of sections. They are written later, while the state keeps changing. */
  freeze(state: ViewState): readonly SectionBody[];
  /** Reads the body of one section into the state. */
  read(reader: ByteReader, state: ViewState): void;
}

export const OPTIONAL_SECTIONS: readonly OptionalSection[] = [
  {
    kind: 7,
    freeze: ({ notes }) =>
      Array.from(
        notes,
        ([name, bytes]) =>
          (out) =>
            out.string(name).lengthPrefixed(bytes),
      ),
    read: (reader, { notes }) => notes.set(reader.string(), Buffer.from(reader.lengthPrefixed())),
  },
  { kind: 8, freeze: ({ outcomes }) => outcomes.freeze(), read: (reader, { outcomes }) => outcomes.read(reader) },
  {
    kind: 11,
    freeze: ({ isSplit, partitions }) => (isSplit ? [(out) => out.u32(partitions)] : []),
    read: (reader, state) => Object.assign(state, { isSplit: true, partitions: reader.u32() }),
  },
  { kind: 9, freeze: ({ rule, offset }) => [rule.freeze(offset)], read: (reader, { rule }) => rule.read(reader) },
  {
    kind: 10,
    freeze: ({ tombstones, storesTombstones }) => (storesTombstones ? (tombstones?.freeze() ?? []) : []),
    read: (reader, state) =>
      (state.tombstones ??= new Tombstones()).read(reader.rest()) || damaged('a tombstone does not parse'),
  },
  {
    kind: 12,
    freeze: ({ isConverted }) => (isConverted ? [() => undefined] : []),
    read: (_reader, state) => (state.isConverted = true),
  },
  {
    kind: 13,
    freeze: ({ changedTtl: ttl }) =>
      ttl === null ? [] : [(out) => out.u64(ttl.atMs).u64(Math.max(0, ttl.ttlMs)).u64(ttl.expiredUntil)],
    read: (reader, state) =>
      (state.changedTtl = { atMs: reader.u64(), ttlMs: reader.u64() || -1, expiredUntil: reader.u64() }),
  },
];
