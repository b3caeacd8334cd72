import { isDeepStrictEqual } from 'node:util';
import { crc32 } from 'node:zlib';
import { ByteWriter, TidelineError, readU32, type NodeId, type Rng } from '#kernel';
import { decodeDirectoryNews, encodeDirectoryNews, type DirectoryNews, type RunHistory, type Sighting } from '#wire';
import { isNoSpace } from '../disk/disk-reserve.js';
import type { DiskFile, FileSystem } from '../disk/file-system.js';

/**
 * Detects an older copy of a data directory, such as a restored disk snapshot. Such a copy lacks votes and acknowledgements that its node
 * has given since.
 *
 * The directory has a count, which rises when a process starts on it and every ten seconds after that. Each process draws an id for its
 * run. The other nodes save the count and the run that a node reports, before they accept anything else from it. A directory whose history
 * lacks what they have saved is an older copy, however far it has counted since.
 *
 * The file `runs` has two slots of 4 KiB, which are written in turn and synced. The newer intact slot is valid:
 *
 *     u32 magic "TLRN" · u32 version (1) · u32 sequence · u32 length · DirectoryNews (peer-service-v1.ts) · u32 CRC-32 of all before
 *
 * A directory without the file, such as one of release 0.1.0, starts a new count.
 */
export class DirectoryRuns {
  private constructor(
    private readonly file: DiskFile,
    private sequence: number,
    private current: DirectoryNews,
    /** The random id of this process's run. */
    readonly id: number,
  ) {}

  /** Begins a run; it is durable when this returns. */
  static openSync(fs: FileSystem, directory: string, rng: Rng): DirectoryRuns {
    const path = `${directory}/${RUNS_FILE}`;
    const file = fs.openSync(path, { create: true, synced: true });
    const isNew = file.sizeSync() < 2 * SLOT_BYTES;
    const newest = newestSlot(file);
    const { own, seen } = newest?.news ?? { own: { count: 0, runs: [] }, seen: [] };
    const runs = new DirectoryRuns(file, newest?.sequence ?? 0, { own, seen }, rng.nextU32());
    const count = own.count + 1;
    const history = [...own.runs, { id: runs.id, from: count }].slice(-RUNS_MAX);
    runs.write({ own: { count, runs: history }, seen });
    // Both slots are allocated now, so that a full disk does not matter later.
    if (isNew) runs.write(runs.current);
    if (isNew) fs.syncDirectorySync(directory);
    return runs;
  }

  /** The history and the sightings that this node sends to other nodes. */
  get news(): DirectoryNews {
    return this.current;
  }

  /** Nodes that reported an outdated data directory, and no current one since. */
  get refused(): ReadonlySet<NodeId> {
    return new Set(this.current.seen.filter(({ refused }) => refused).map(({ node }) => node));
  }

  /** Raises the count. It is called every COUNT_EVERY_MS. */
  advance(): void {
    const { own, seen } = this.current;
    this.write({ own: { ...own, count: own.count + 1 }, seen });
  }

  /** Checks the history that a node reports of its own directory, and saves the result. Returns false for an older copy. */
  checkHistory(node: NodeId, history: RunHistory): boolean {
    const { own, seen } = this.current;
    const known = seen.filter((sighting) => sighting.node === node);
    const isNewest = known.every((sighting) => contains(history, sighting));
    const next = isNewest
      ? [{ node, count: history.count, run: lastRunOf(history), refused: false }]
      : known.map((sighting) => ({ ...sighting, refused: true }));
    if (!isDeepStrictEqual(known, next))
      this.write({ own, seen: [...next, ...seen.filter((sighting) => sighting.node !== node)].slice(0, SEEN_MAX) });
    return isNewest;
  }

  /** Merges another node's sightings. Those of `self`, the owner of this directory, are skipped. */
  mergeSightings(self: NodeId, sightings: readonly Sighting[]): void {
    const { own, seen } = this.current;
    let next = seen;
    for (const sighting of sightings) {
      if (sighting.node === self) continue;
      const known = next.find(({ node, run }) => node === sighting.node && run === sighting.run);
      const refused = sighting.refused || known?.refused === true;
      if (known !== undefined && known.count >= sighting.count && known.refused === refused) continue;
      const count = Math.max(sighting.count, known?.count ?? 0);
      next = [{ ...sighting, count, refused }, ...next.filter((each) => each !== known)].slice(0, SEEN_MAX);
    }
    if (next !== seen) this.write({ own, seen: next });
  }

  closeSync(): void {
    this.file.closeSync();
  }

  private write(news: DirectoryNews): void {
    const sequence = this.sequence + 1;
    const payload = encodeDirectoryNews(news);
    const head = new ByteWriter(SLOT_BYTES).u32(RUNS_MAGIC).u32(RUNS_VERSION).u32(sequence).u32(payload.length);
    const body = head.bytes(payload).finish();
    const slot = Buffer.alloc(SLOT_BYTES);
    slot.set(body);
    slot.writeUInt32LE(crc32(body), body.length);
    try {
      this.file.writeSync(slot, (sequence % 2) * SLOT_BYTES);
      this.sequence = sequence;
      this.current = news;
    } catch (error) {
      if (!isNoSpace(error)) throw error;
      // A full disk must not stop the node. The count stays, so that no other node learns a count that is not on disk.
      this.current = { own: this.current.own, seen: news.seen };
    }
  }
}

/** Returns the ids of the directory's last runs, oldest first. It changes nothing. */
export const runIdsOf = (fs: FileSystem, directory: string): number[] => {
  const path = `${directory}/${RUNS_FILE}`;
  if (!fs.existsSync(path)) return [];
  const file = fs.openSync(path, { readOnly: true });
  try {
    return (newestSlot(file)?.news.own.runs ?? []).map(({ id }) => id);
  } finally {
    file.closeSync();
  }
};

export const COUNT_EVERY_MS = 10_000;

/** The error with which a node stops when its own directory turns out to be an older copy. */
export const outdatedDirectory = (node: NodeId): TidelineError =>
  new TidelineError(
    'directory-foreign',
    `the data directory of node ${node} is an older copy of itself, such as a restored snapshot: what the node has acknowledged since is not in it. ` +
      `Put its newest disk back, or start it with an empty data directory and then replace the old node: tideline cluster replace ${node}`,
    { details: { outdated: node } },
  );

const RUNS_FILE = 'runs';
const RUNS_MAGIC = 0x4e524c54;
const RUNS_VERSION = 1;
const SLOT_BYTES = 4096;
const HEAD_BYTES = 16;
/** Runs kept in the history. A sighting that is older than all of them is accepted unchecked. */
const RUNS_MAX = 32;
/** The most sightings that are kept, which exceeds the number of log nodes in a cluster. */
const SEEN_MAX = 250;

const lastRunOf = ({ runs }: RunHistory): number => runs.at(-1)?.id ?? 0;

/** Whether the history contains the sighting. A sighting of the current run may be newer than the history. */
const contains = (history: RunHistory, { count, run }: Sighting): boolean => {
  if (run === lastRunOf(history)) return true;
  if (history.count < count) return false;
  const then = history.runs.findLast(({ from }) => from <= count);
  return then === undefined || then.id === run;
};

interface Slot {
  readonly sequence: number;
  readonly news: DirectoryNews;
}

const newestSlot = (file: DiskFile): Slot | undefined =>
  [0, 1]
    .flatMap((slot) => decodeSlot(file.readSync(SLOT_BYTES, slot * SLOT_BYTES)) ?? [])
    .sort((a, b) => b.sequence - a.sequence)[0];

const decodeSlot = (slot: Buffer): Slot | null => {
  if (slot.length < SLOT_BYTES || readU32(slot, 0) !== RUNS_MAGIC || readU32(slot, 4) !== RUNS_VERSION) return null;
  const end = HEAD_BYTES + readU32(slot, 12);
  if (end > SLOT_BYTES - 4 || readU32(slot, end) !== crc32(slot.subarray(0, end))) return null;
  return { sequence: readU32(slot, 8), news: decodeDirectoryNews(slot.subarray(HEAD_BYTES, end)) };
};
