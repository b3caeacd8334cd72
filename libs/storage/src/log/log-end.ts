import { META_GROUP, NO_NODE, type GroupId, type NodeId, type Offset, type Term } from '#kernel';
import { NEW_NODE, RESTORE_BACKUP } from './lost-log.js';

/**
 * How far a log has durably got. A later state of the same log is never behind it: the term only rises, a vote holds for its term, and
 * within one term a log loses neither committed batches nor those of that term.
 */
export interface LogEnd {
  readonly term: Term;
  readonly vote: NodeId;
  /** The log keeps this offset at least until its term rises. */
  readonly offset: Offset;
}

/** A record of one log's end that is kept outside that log's folder, and so reveals an older copy of the folder. */
export interface EndWitness {
  /** Null if nothing has been recorded. */
  readonly end: LogEnd | null;
  /** Takes an end that is durable in the log. */
  note(end: LogEnd): void;
}

/** Says in which way a log is behind the end that it once had, or returns null if it is not. */
export const shortfallOf = (log: LogEnd, once: LogEnd): string | null => {
  if (log.term > once.term) return null;
  if (log.offset < once.offset) return `it ends at offset ${log.offset}, but had reached offset ${once.offset}`;
  if (log.term < once.term) return `its hard state is of term ${log.term}, but had reached term ${once.term}`;
  return once.vote === NO_NODE || log.vote === once.vote ? null : `it lacks its vote of term ${once.term}`;
};

/** Advice for a log that is behind the end that it once had. */
export const adviceOnOlder = (group: GroupId): string => {
  const alone = `stop the node and put the newest files of this folder back. Without those, tideline salvage goes on with what is left, or ${RESTORE_BACKUP}`;
  return group === META_GROUP
    ? `${NEW_NODE}. If the cluster has no other nodes, ${alone}`
    : `other nodes replace this replica. If there are none, ${alone}`;
};
