import { crc32 } from 'node:zlib';
import {
  FIRST_PROGRAM,
  THIS_PROGRAM,
  otherVersion,
  ByteReader,
  ByteWriter,
  NO_NODE,
  NO_OFFSET,
  TidelineError,
  additionOfCopy,
  asGroupId,
  asNodeId,
  asOffset,
  assert,
  readU32,
  systemRng,
  writeU32,
  randomId,
  type GroupId,
  type NodeId,
  type Offset,
  type Rng,
} from '#kernel';
import type { FileSystem } from '../disk/file-system.js';
import { createPath, removeTree, unlessInUse } from '../disk/folders.js';
import { writeWholeSync } from '../disk/whole-file.js';
import { NEW_NODE_OR_BACKUP } from '../log/lost-log.js';
import { STATE_FILE } from '../log/state-file.js';
import { DirectoryRuns } from './directory-runs.js';

/**
 * A node's data directory:
 *
 *     node.meta            the identity of the node
 *     lock, lock.sqlite    the process that uses the directory (see directory-lock.ts)
 *     runs                 tells the directory from an older copy of it (see directory-runs.ts)
 *     log-ends             tells each log from an older copy of it (see log-ends.ts)
 *     hosted-views         the views that have had snapshots here (see hosted-views.ts of libs/snapshots)
 *     unfinished           present while a restore or a salvage changes the directory; it names that command
 *     journal/             the newest appends of busy logs, which their segments may lack (see journal/journal.ts)
 *     group-%010d/         this node's first copy of a partition's log, by Raft group
 *     group-%010d-%d/      a copy that was added later, by group and name (copy-name.ts of the kernel)
 *
 * node.meta is written to a temporary file, synced and renamed, and then the folder is synced:
 *
 *     u32 magic "TLND" · u32 version (5) · u32 node id (0: it has no cluster yet) · string cluster id
 *     varint count, count × u32 voter: the first voters of the cluster's metadata
 *     string directory id: drawn when the directory was made
 *     varint count, count × (u32 node id, string directory id): the directories of the nodes that founded the cluster
 *     u64 created up to: every partition that the metadata assigns up to this offset has had a log here
 *     u32 level of the cluster, from version 6 on
 *     varint count, count × u32 node id, in version 7: nodes that this node ignores until they are gone (see region-recovery.ts)
 *     u32 CRC-32 of all before
 *
 * The version applies to the whole directory: a program that does not know it changes nothing there. The version is 5 until the cluster has
 * level 2 (libs/kernel level.ts), so that a node may return to release 0.1.0. From then on it is 6, so that 0.1.0 does not read later
 * formats. It is 7 only while the node is isolated from other nodes.
 *
 * A node is its directory: its acknowledgements and votes are stored nowhere else. The cluster gives each new directory a node id that was
 * never used, and the directory keeps it for good.
 */
export const META_FILE = 'node.meta';
export const UNFINISHED_FILE = 'unfinished';
export const DIRECTORY_VERSION = 7;
/** The first version in which node.meta records the cluster's level. */
const LEVEL_VERSION = 6;
/** The version of a directory that release 0.1.0 can read. */
const FIRST_DIRECTORY_VERSION = 5;
const META_MAGIC = 0x444e4c54;
const META_BYTES_MAX = 64 * 1024;

/** The identity of a node. Its directory gets it once, when the node founds a cluster or joins one. */
export interface Membership {
  readonly nodeId: NodeId;
  readonly clusterId: string;
  /** First voters of the cluster's metadata. */
  readonly firstVoters: readonly NodeId[];
  /** The nodes that founded the cluster, by the ids of their directories. */
  readonly founders: ReadonlyMap<string, NodeId>;
}

export interface NodeMeta {
  readonly version: number;
  readonly membership: Membership | null;
  readonly directoryId: string;
  readonly createdUpTo: Offset;
  /** The cluster's level, as far as this node knows. */
  readonly level: number;
  readonly isolatedFrom: readonly NodeId[];
}

export interface OpenDataDirectory {
  readonly fs: FileSystem;
  readonly directory: string;
  /** Draws the id of a new directory. */
  readonly rng?: Rng;
  /** True for a restore or a salvage, which holds the lock itself, and opens the directory although it is unfinished. */
  readonly isLockedByFounder?: boolean;
}

export interface DataDirectory {
  readonly path: string;
  /** A random id that no other directory has. */
  readonly directoryId: string;
  /** Null until the node has founded or joined a cluster. */
  readonly membership: Membership | null;
  /** Records the membership durably, and for a founder the level of its new cluster. It may be called only once. */
  enter(membership: Membership, level?: number): void;
  /** Durably replaces the membership by one in a cluster that continues this directory's logs. */
  succeed(membership: Membership): void;
  /** The folder of this node's copy of that name. */
  groupDirectory(group: GroupId, name?: NodeId): string;
  /** Copies that have a folder, by group. */
  copies(): CopyFolder[];
  /** Deletes the folder of a closed copy. If the deletion is interrupted, or the folder is in use, a later call completes it. */
  removeCopy(copy: CopyFolder): void;
  /** Whether this copy has a log. */
  hasCopy(copy: CopyFolder): boolean;
  /** Every partition that the metadata assigns up to this offset has had a log here, so a missing log has been lost. */
  readonly createdUpTo: Offset;
  /** Raises `createdUpTo` durably. */
  noteCreated(upTo: Offset): void;
  /** The cluster's level, as last recorded here. */
  readonly level: number;
  /** Records the cluster's level durably. A program of a lower level then no longer opens the directory. */
  noteLevel(level: number): void;
  /** Nodes whose messages this node ignores, because it is about to continue without them. */
  readonly isolatedFrom: readonly NodeId[];
  /** Sets `isolatedFrom` durably. */
  isolateFrom(nodes: readonly NodeId[]): void;
  /** Tells this directory from an older copy of it. */
  readonly runs: DirectoryRuns;
  /** Releases the lock. */
  close(): void;
}

/** The folder of a copy, by which the copies on one node are told apart. */
export interface CopyFolder {
  readonly group: GroupId;
  readonly name: NodeId;
}

const GROUP_DIRECTORY = /^group-(\d{10})(?:-(\d+))?$/;
export const groupDirectoryName = (group: GroupId, name: NodeId): string => {
  const first = `group-${String(group).padStart(10, '0')}`;
  return additionOfCopy(name) === 0 ? first : `${first}-${name}`;
};
/** `nodeId` is the owner of the data directory, and so the name of a first copy. */
export const parseGroupDirectoryName = (directory: string, nodeId: NodeId): CopyFolder | null => {
  const [, group, name = nodeId] = GROUP_DIRECTORY.exec(directory) ?? [];
  return group === undefined ? null : { group: asGroupId(Number(group)), name: asNodeId(Number(name)) };
};

/**
 * Opens and locks a data directory for this process, and creates it if it is missing.
 * @throws TidelineError `directory-locked` | `unsupported-version` | `storage-damaged`
 */
export const openDataDirectory = (request: OpenDataDirectory): DataDirectory => {
  const { fs, directory } = request;
  let lock: { release(): void } | null = null;
  try {
    createPath(fs, directory);
    if (request.isLockedByFounder) return openLocked(request, { release: () => undefined });
    lock = fs.lockSync(directory);
    assertFinished(fs, directory);
    return openLocked(request, lock);
  } catch (error) {
    lock?.release();
    if (error instanceof TidelineError) throw error;
    const message = `${directory} cannot be used as data directory: ${(error as Error).message}`;
    throw new TidelineError('storage-damaged', message, { cause: error, details: { directory } });
  }
};

const assertFinished = (fs: FileSystem, directory: string): void => {
  if (!fs.existsSync(`${directory}/${UNFINISHED_FILE}`)) return;
  const message = `${directory} is unfinished, because tideline restore or tideline salvage was interrupted: run it again`;
  throw new TidelineError('storage-damaged', message, { details: { directory } });
};

const openLocked = (
  { fs, directory, rng = systemRng }: OpenDataDirectory,
  lock: { release(): void },
): DataDirectory => {
  const path = `${directory}/${META_FILE}`;
  const isNew = !fs.existsSync(path);
  if (isNew && fs.readdirSync(directory).some((name) => GROUP_DIRECTORY.test(name))) {
    throw new TidelineError('storage-damaged', `${path} is missing, but there are partitions: ${NEW_NODE_OR_BACKUP}.`, {
      details: { file: path },
    });
  }
  let meta: NodeMeta = isNew
    ? {
        version: FIRST_DIRECTORY_VERSION,
        membership: null,
        directoryId: randomId(rng),
        createdUpTo: NO_OFFSET,
        level: FIRST_PROGRAM.level,
        isolatedFrom: [],
      }
    : readNodeMeta(fs, directory);
  // Nothing may be changed earlier: the directory's version has only now been checked.
  if (fs.existsSync(`${path}.tmp`)) fs.unlinkSync(`${path}.tmp`);
  const write = (next: NodeMeta): void => {
    writeNodeMeta(fs, directory, next);
    meta = next;
  };
  if (isNew) write(meta);
  const nodeId = (): NodeId => meta.membership?.nodeId ?? NO_NODE;
  const runs = DirectoryRuns.openSync(fs, directory, rng);

  return {
    path: directory,
    get directoryId() {
      return meta.directoryId;
    },
    get membership() {
      return meta.membership;
    },
    enter: (membership, level = meta.level) => {
      assert(meta.membership === null, 'a directory belongs to one node for good');
      write({ ...atLevel(meta, level), membership });
    },
    succeed: (membership) => write({ ...meta, membership, isolatedFrom: [] }),
    groupDirectory: (group, name = nodeId()) => `${directory}/${groupDirectoryName(group, name)}`,
    hasCopy: ({ group, name }) => fs.existsSync(`${directory}/${groupDirectoryName(group, name)}/${STATE_FILE}`),
    get createdUpTo() {
      return meta.createdUpTo;
    },
    noteCreated: (upTo) => {
      if (upTo > meta.createdUpTo) write({ ...meta, createdUpTo: upTo });
    },
    get level() {
      return meta.level;
    },
    noteLevel: (level) => {
      if (level > meta.level) write(atLevel(meta, level));
    },
    get isolatedFrom() {
      return meta.isolatedFrom;
    },
    isolateFrom: (isolatedFrom) => {
      write({ ...meta, isolatedFrom, version: isolatedFrom.length > 0 ? DIRECTORY_VERSION : LEVEL_VERSION });
    },
    copies: () =>
      fs
        .readdirSync(directory)
        .map((name) => parseGroupDirectoryName(name, nodeId()))
        .filter((copy) => copy !== null),
    removeCopy({ group, name: copy }) {
      const folder = this.groupDirectory(group, copy);
      unlessInUse(() => {
        for (const name of fs.readdirSync(folder)) removeTree(fs, `${folder}/${name}`);
        fs.syncDirectorySync(folder);
        fs.rmdirSync(folder);
      });
    },
    runs,
    close: () => {
      runs.closeSync();
      lock.release();
    },
  };
};

const atLevel = (meta: NodeMeta, level: number): NodeMeta =>
  level > meta.level ? { ...meta, level, version: Math.max(meta.version, LEVEL_VERSION) } : meta;

const writeNodeMeta = (fs: FileSystem, directory: string, meta: NodeMeta): void => {
  const {
    nodeId = NO_NODE,
    clusterId = '',
    firstVoters = [],
    founders = new Map<string, NodeId>(),
  } = meta.membership ?? {};
  const writer = new ByteWriter(128).u32(META_MAGIC).u32(meta.version).u32(nodeId).string(clusterId);
  writer.varint(firstVoters.length);
  for (const voter of firstVoters) writer.u32(voter);
  writer.string(meta.directoryId).varint(founders.size);
  for (const [directoryId, founder] of founders) writer.u32(founder).string(directoryId);
  writer.u64(meta.createdUpTo);
  if (meta.version >= LEVEL_VERSION) writer.u32(meta.level);
  if (meta.version >= DIRECTORY_VERSION) {
    writer.varint(meta.isolatedFrom.length);
    for (const node of meta.isolatedFrom) writer.u32(node);
  }
  writer.u32(0);
  const bytes = writer.finish();
  writeU32(bytes, bytes.length - 4, crc32(bytes.subarray(0, bytes.length - 4)));
  writeWholeSync(fs, `${directory}/${META_FILE}`, bytes);
};

/** @throws TidelineError `storage-damaged` | `unsupported-version` */
export const readNodeMeta = (fs: FileSystem, directory: string): NodeMeta => {
  const path = `${directory}/${META_FILE}`;
  const file = fs.openSync(path, { readOnly: true });
  let bytes: Buffer;
  try {
    bytes = file.readSync(Math.min(file.sizeSync(), META_BYTES_MAX), 0);
  } finally {
    file.closeSync();
  }
  const whole =
    bytes.length > 16 &&
    readU32(bytes, 0) === META_MAGIC &&
    readU32(bytes, bytes.length - 4) === crc32(bytes.subarray(0, bytes.length - 4));
  if (!whole) {
    throw new TidelineError(
      'storage-damaged',
      `${path} is damaged, it does not say whose directory this is: ${NEW_NODE_OR_BACKUP}.`,
      { details: { file: path } },
    );
  }
  const reader = new ByteReader(bytes, 4, bytes.length - 4);
  const version = reader.u32();
  if (version < FIRST_DIRECTORY_VERSION || version > DIRECTORY_VERSION)
    throw otherVersion(directory, version, DIRECTORY_VERSION);
  const nodeId = asNodeId(reader.u32());
  const clusterId = reader.string();
  const firstVoters = Array.from({ length: reader.varint() }, () => asNodeId(reader.u32()));
  const directoryId = reader.string();
  const founders = new Map<string, NodeId>();
  for (let count = reader.varint(); count > 0; count--) {
    const founder = asNodeId(reader.u32());
    founders.set(reader.string(), founder);
  }
  const createdUpTo = asOffset(reader.u64());
  const level = version >= LEVEL_VERSION ? reader.u32() : FIRST_PROGRAM.level;
  const isolated = version >= DIRECTORY_VERSION ? reader.varint() : 0;
  const isolatedFrom = Array.from({ length: isolated }, () => asNodeId(reader.u32()));
  if (level > THIS_PROGRAM.level) throw otherVersion(`the cluster of ${directory}`, level, THIS_PROGRAM.level);
  const membership = nodeId === NO_NODE ? null : { nodeId, clusterId, firstVoters, founders };
  return { version, membership, directoryId, createdUpTo, level, isolatedFrom };
};
