export { clockDifference, roughDuration } from './clock-difference.js';
export { removedNode } from './departures.js';
export { logCopiesOf } from './reports.js';
export { trimLogs } from './log-needs.js';
export {
  admissionOf,
  decideEntry,
  foundersOf,
  membershipOf,
  outdatedProgram,
  votersAmong,
  type Neighbour,
} from './membership.js';
export { ClusterMetadata, Members } from './metadata.js';
export { MetadataFollower } from './metadata-follower.js';
export { MetadataLeader } from './metadata-leader.js';
export type { LogNodes } from './moves.js';
export { canElect, isOrphaned, lostPartitions, newestCopy, revivalTerm } from './recovery.js';
export { keptCopies, viewHostsOf } from './places.js';
export { groupsOf, isBeingSplit, placeKey, type NodeRecord, type TopicEntry } from './records.js';
export { regionsOf } from './regions.js';
export { MEMORY_USED_MAX, ViewMemory, isDiskNearlyFull, mostToFree } from './room.js';
export { successionRecords } from './succession.js';
export { takeoverCheck } from './takeover.js';
export { recordOfTopic, type TopicSpec } from './topics.js';
export { VIEW_STOPS } from './node-problems.js';
