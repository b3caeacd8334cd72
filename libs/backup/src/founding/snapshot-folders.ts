import type { NodeId, Offset } from '#kernel';

/** The names that a host of views gives its snapshots (snapshot-store.ts of apps/materializer), for a directory that no node runs. */
export const hostNameOf = (node: NodeId): string => `node ${node}`;

export const topicFolderOf = (dataDir: string, topicId: string): string => `${dataDir}/snapshots/${topicId}`;

export const snapshotFileOf = (offset: Offset): string => `${String(offset).padStart(20, '0')}.snap`;

export const archiveNameOf = (topicId: string, view: string): string => `${topicId}/${view}`;
