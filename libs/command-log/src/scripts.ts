import { TidelineError } from '#kernel';
import { serviceClient, type ServiceClient } from '#net';
import { scriptServiceV1 } from '#wire';

/** Scripts of Redis clients, at the leader of their partition. */
export type ScriptCalls = ServiceClient<typeof scriptServiceV1>;

/** A log node of this process, whose gateway runs scripts for others. */
export interface ScriptHost {
  scriptRunner: ScriptCalls | null;
}

/** Forwards script calls to the host's runner, which a gateway in the same process sets. */
export const hostedScripts = (host: ScriptHost): ScriptCalls =>
  serviceClient(scriptServiceV1, async (_call, request, name) => {
    if (host.scriptRunner !== null) return (host.scriptRunner[name] as (request: unknown) => Promise<unknown>)(request);
    throw new TidelineError('method-not-allowed', 'this node runs no scripts');
  });
