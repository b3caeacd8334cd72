import type { Offset } from '#kernel';

/** Rough figures for the choice between snapshots: bytes read here, bytes fetched, and records and bytes replayed in a millisecond. */
const READ_BYTES_PER_MS = 300_000;
const FETCH_BYTES_PER_MS = 80_000;
const REPLAY_RECORDS_PER_MS = 300;
const REPLAY_BYTES_PER_MS = 100_000;

export interface ChosenSnapshot {
  /** The other host that has the snapshot; null: this host. */
  readonly host: string | null;
  readonly offset: Offset;
  readonly bytes: number;
}

/** Orders snapshots by the rough time until a view from them is at the end of the log. Of one host's snapshots, the newer comes first. */
export const fastestFirst = <Snapshot extends ChosenSnapshot>(snapshots: readonly Snapshot[]): Snapshot[] => {
  const newestFirst = snapshots.toSorted((a, b) => b.offset - a.offset);
  const [newest] = newestFirst;
  const costMsByHost = new Map<string | null, number>();
  const priced = newestFirst.map((snapshot) => {
    const { host, offset, bytes } = snapshot;
    const loadMs = bytes / (host === null ? READ_BYTES_PER_MS : FETCH_BYTES_PER_MS);
    // The log has at least the bytes by which the view has grown, however few its records are.
    const replayMs = Math.max(
      (newest.offset - offset) / REPLAY_RECORDS_PER_MS,
      (newest.bytes - bytes) / REPLAY_BYTES_PER_MS,
    );
    const costMs = Math.max(loadMs + replayMs, costMsByHost.get(host) ?? 0);
    costMsByHost.set(host, costMs);
    return { snapshot, costMs };
  });
  return priced.sort((a, b) => a.costMs - b.costMs).map(({ snapshot }) => snapshot);
};
