import { TidelineError } from '#kernel';
import { serviceClient, type ServiceClient } from '#net';
import { recoveryServiceV1 } from '#wire';

/** The calls by which log nodes recover from the loss of a region. */
export type RecoveryCalls = ServiceClient<typeof recoveryServiceV1>;

/** Forwards recovery calls to the host's recoverer, which is set during the start. */
export const hostedRecovery = (host: { readonly recoverer: RecoveryCalls | null }): RecoveryCalls =>
  serviceClient(recoveryServiceV1, async (_call, request, name) => {
    if (host.recoverer !== null) return (host.recoverer[name] as (request: unknown) => Promise<unknown>)(request);
    throw new TidelineError('not-ready', 'the node is starting');
  });
