import type { ServiceClient } from '#net';
import type { recoveryServiceV1 } from '#wire';

/** The calls by which log nodes recover from the loss of a region. */
export type RecoveryCalls = ServiceClient<typeof recoveryServiceV1>;
