import { bool, decode, encode, list, message, nodeId, u32, type Decoded } from './codec.js';

/** One run of a process on a data directory. `from` is the directory's count when the run started. */
const run = message({ id: u32, from: u32 });

/** The runs of one data directory, the latest one last. */
const runHistory = message({ count: u32, runs: list(run) });
export type RunHistory = Decoded<typeof runHistory>;

/** The latest run of a node's directory that the sender knows. `refused` is true if the node has since shown an older copy. */
const sighting = message({ node: nodeId, count: u32, run: u32, refused: bool });
export type Sighting = Decoded<typeof sighting>;

/** The history of a node's own data directory (libs/storage directory-runs.ts), and its sightings of other nodes' directories. */
const directoryNews = message({ own: runHistory, seen: list(sighting) });
export type DirectoryNews = Decoded<typeof directoryNews>;

export const encodeDirectoryNews = (news: DirectoryNews): Buffer => encode(directoryNews, news) as Buffer;

/** @throws TidelineError `malformed-frame` */
export const decodeDirectoryNews = (payload: Uint8Array): DirectoryNews => decode(directoryNews, payload);

/**
 * The peer service, version 1: messages between nodes. All are one-way posts, because Raft has its own answers and retries.
 *
 *     0x0101 raftMessages   the messages of one turn to one peer, of all groups; payload as libs/replica encodes it
 *     0x0102 directoryNews  first on each connection, and every ten seconds; 0.1.0 neither sends nor reads it
 */
export const peerServiceV1 = {
  raftMessages: { method: 0x0101 },
  directoryNews: { method: 0x0102 },
} as const;
