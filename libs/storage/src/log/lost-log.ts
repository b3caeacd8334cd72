import { META_GROUP, TidelineError, type GroupId } from '#kernel';
import type { StateRecord } from './state-file.js';

/** Advice for a lost directory. An older copy of the disk would not help: it lacks what the node has acknowledged since. */
export const NEW_NODE =
  'keep this data directory and start with another, empty one: it joins as a new node, and tideline cluster replace gives it the replicas of the old one';
export const RESTORE_BACKUP = 'tideline restore brings back a backup';
/** Advice for a directory that has lost its identity or its log of the metadata, without which it cannot be salvaged. */
export const NEW_NODE_OR_BACKUP = `${NEW_NODE}; if the cluster has no other nodes, ${RESTORE_BACKUP}`;

/** Advice for a damaged log that no other node has. */
export const adviceWithoutPeers = (state: StateRecord | null): string => {
  const salvage = `tideline salvage keeps the records before the loss, or ${RESTORE_BACKUP}`;
  if (state?.journalFrom)
    return `stop the node, and put intact copies of the journal's files back into the folder journal. Without such copies, ${salvage}`;
  return state?.mayLackChunks ? salvage : `tideline salvage keeps the intact records, or ${RESTORE_BACKUP}`;
};

/** Advice for a log that has lost its node's vote or acknowledged entries. */
export const adviceOnLost = (group: GroupId, state: StateRecord | null = null): string =>
  group === META_GROUP
    ? NEW_NODE_OR_BACKUP
    : `other nodes replace this replica; if there are none, ${adviceWithoutPeers(state)}`;

/** The error of a lost copy, which must not run again: an empty or shorter log would vote and acknowledge against its earlier promises. */
export const lostLog = (
  group: GroupId,
  directory: string,
  why: string,
  state: StateRecord | null = null,
): TidelineError =>
  new TidelineError(
    'storage-damaged',
    `${why}. This replica may have lost its vote or writes that it had acknowledged, so the node does not use it: ${adviceOnLost(group, state)}`,
    { details: { group, directory } },
  );
