import type { ServiceClient } from '#net';
import type { groupServiceV1 } from '#wire';

/** Requests of members of consumer groups to their coordinator. */
export type GroupCalls = ServiceClient<typeof groupServiceV1>;

/** The longest time that one join call waits for the other members, ms. The member then repeats the call and keeps its place. */
export const GROUP_JOIN_MS_MAX = 2_000;
