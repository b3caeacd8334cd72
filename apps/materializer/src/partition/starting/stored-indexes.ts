/**
 * Indexes include the expired entries that their map still has, and those differ between two replays of a log. So the indexes of a
 * partition are frozen in the same turn as its snapshot, and their file is used only with that snapshot.
 */
import { FrozenState } from '#maps';
import type { SnapshotSource } from '#snapshots';
import { codeKeyOf, type CodeKey, type IndexedTable, type ProjectionDefinition } from '#views';
import { fileOfIndexes, type CacheHead, type SourcePosition } from '../../snapshots/cache-folder.js';
import type { SnapshotPace } from '../../snapshots/snapshot-pace.js';
import type { HostedPartition, PartitionHost } from '../hosted-partition.js';
import { CACHE_IS_OFF, storedKeyOf, type CacheKey, type ViewCache } from './view-cache.js';

/** A partition with fewer rows gets no snapshot for the sake of its indexes. */
const QUICKLY_INDEXED_ROWS = 1000;

/** The head of the file that each partition's indexes have begun with. */
const resumedHeads = new WeakMap<IndexedTable, CacheHead>();

type IndexHost = Pick<PartitionHost, 'cache' | 'declared' | 'events' | 'memory'>;

/** One partition of a topic's map view, or of the projection with this definition. */
interface IndexedPartition {
  readonly source: SnapshotSource;
  readonly content: IndexedTable;
  readonly definition: ProjectionDefinition | null;
}

const indexedOf = ({ source, content, projection }: HostedPartition): IndexedPartition => ({
  source,
  content,
  definition: projection?.definition ?? null,
});

/** Returns the key of the indexes, or why they have none. The code counts only if a schema or a function makes their items. */
const keyOf = (
  { source, content, definition }: IndexedPartition,
  cache: ViewCache,
  { declared }: IndexHost,
): CacheKey | string => {
  const list = JSON.stringify([definition?.indexNames, content.fields?.rule.by]);
  const hasCode = content.allIndexes.some(({ rule }) => rule.checks.length > 0);
  const code: CodeKey | null = hasCode
    ? codeKeyOf(definition ?? declared?.byName.get(source.view) ?? {})
    : { parts: {} };
  if (code === null) return 'no file of --views exports its declaration';
  if ('whyNone' in code) return code.whyNone;
  return cache.keyOf({ 'the list of indexes': list, ...code.parts }, code.variables ? [code.variables] : []);
};

const positionOf = ({ source, content: { map } }: IndexedPartition): SourcePosition => {
  const { offset, logTime, digest } = map;
  return { ...source, offset, logTime, digest, time: 0 };
};

/**
 * Fills the indexes of a partition that has just been read from a snapshot, and reports whether that has worked. Otherwise they are left
 * to be built. Never rejects.
 */
export const restoreIndexes = async (
  partition: IndexedPartition,
  start: { readonly isOwnSnapshot: boolean; goesOn(): boolean },
  host: IndexHost,
): Promise<void> => {
  const { source, content } = partition;
  if (content.allIndexes.length === 0 || content.map.entries === 0) return;
  const whyBuilt = start.isOwnSnapshot ? await read(partition, start, host) : 'this node has no snapshot to begin with';
  if (whyBuilt !== null) for (const indexes of content.allIndexes) indexes.halt(null);
  if (start.goesOn())
    host.events.next({ type: 'started', view: source.view, partition: source.partition, part: 'indexes', whyBuilt });
  content.whyIndexesBuilt = whyBuilt;
};

const read = async (
  partition: IndexedPartition,
  start: { goesOn(): boolean },
  host: IndexHost,
): Promise<string | null> => {
  const { source, content } = partition;
  const { cache, memory } = host;
  if (cache === null) return CACHE_IS_OFF;
  const name = fileOfIndexes(source, content.offset);
  const key = keyOf(partition, cache, host);
  const head = typeof key === 'string' ? key : cache.find(name, key);
  if (typeof head === 'string') return head;
  const { digest, logTime } = positionOf(partition);
  const [stored] = head.positions;
  if (stored.digest !== digest || stored.logTime !== logTime || head.rows !== content.map.entries)
    return 'the snapshot is not the one that its file was written with';
  // A build can halt at the limit, and say so.
  if (memory.bytes + head.bytes > memory.bytesAt('indexBuilds')) return 'its file does not fit into --memory';
  resumedHeads.set(content, head);
  const failure = await cache.folder.read(name, content.restoreIndexes(), start);
  if (failure !== null || content.allIndexes.every((indexes) => indexes.probe())) return failure;
  cache.folder.remove(name);
  return 'its code gives a row other values than its file has';
};

/** Returns the key under which the partition's indexes can be stored now, or null. */
const storableKeyOf = (hosted: HostedPartition, host: IndexHost): CacheKey | null => {
  const { allIndexes, readRow, map } = hosted.content;
  if (host.cache?.takesWrites !== true || allIndexes.length === 0 || map.entries === 0) return null;
  if (readRow.hasStopped === true || allIndexes.some(({ whyUnstorable }) => whyUnstorable !== null)) return null;
  const key = keyOf(indexedOf(hosted), host.cache, host);
  return typeof key === 'string' ? null : key;
};

/** Whether the partition's newest snapshot lacks a file of its indexes, so that a kill would cost their build. */
export const lacksStoredIndexes = (hosted: HostedPartition, host: IndexHost): boolean => {
  if (host.cache === null || hosted.view.entries < QUICKLY_INDEXED_ROWS) return false;
  const offset = host.cache.folder.newestSnapshotOf(hosted.source);
  const lacksFile = offset > 0 && host.cache.folder.headOf(fileOfIndexes(hosted.source, offset)) === null;
  return lacksFile && storableKeyOf(hosted, host) !== null;
};

export interface FrozenIndexes {
  /** Writes the file, once the snapshot is there. Never rejects. */
  write(pace: SnapshotPace | undefined): Promise<unknown>;
  /** Must be called in any case. */
  drop(): void;
}

/** Must be called in the turn in which the partition's snapshot begins. Returns null if there is nothing to store. */
export const freezeIndexes = (hosted: HostedPartition, host: IndexHost): FrozenIndexes | null => {
  const { source, content, view } = hosted;
  const { cache } = host;
  if (cache === null || content.allIndexes.length === 0) return null;
  const name = fileOfIndexes(source, view.offset);
  // The snapshot may replace another one of its offset.
  cache.folder.remove(name);
  const key = storableKeyOf(hosted, host);
  if (key === null) return null;
  const head = {
    ...storedKeyOf(key, resumedHeads.get(content)),
    positions: [positionOf(indexedOf(hosted))],
    rows: view.entries,
    bytes: view.indexMemory.bytes,
  };
  const state = new FrozenState();
  content.freezeIndexes(state);
  cache.hold(state);
  const subject = { view: source.view, part: 'indexes' } as const;
  return {
    write: (pace) => cache.write({ name, subject, head, state, pace, isWanted: () => !hosted.isClosed }),
    drop: () => cache.drop(state),
  };
};
