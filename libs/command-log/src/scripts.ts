import type { ServiceClient } from '#net';
import type { scriptServiceV1 } from '#wire';

/** Scripts of Redis clients, at the leader of their partition. */
export type ScriptCalls = ServiceClient<typeof scriptServiceV1>;
