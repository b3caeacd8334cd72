import type { AnyHandler } from './handler.js';
import { findCoordinatorHandler } from './find-coordinator.js';
import { deleteGroupsHandler, describeGroupsHandler, listGroupsHandler } from './group-administration.js';
import { heartbeatHandler, joinGroupHandler, leaveGroupHandler, syncGroupHandler } from './group-members.js';
import { offsetCommitHandler, offsetDeleteHandler, offsetFetchHandler } from './group-offsets.js';

export const GROUP_HANDLERS: readonly AnyHandler[] = [
  findCoordinatorHandler,
  joinGroupHandler,
  syncGroupHandler,
  heartbeatHandler,
  leaveGroupHandler,
  offsetCommitHandler,
  offsetFetchHandler,
  offsetDeleteHandler,
  describeGroupsHandler,
  listGroupsHandler,
  deleteGroupsHandler,
];
