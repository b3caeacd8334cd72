import { TidelineError, type Clock } from '#kernel';
import type { ServiceClient } from '#net';
import type { RosterEntry, rosterServiceV1 } from '#wire';

/** The calls of gateways that are processes of their own. */
export type RosterCalls = ServiceClient<typeof rosterServiceV1>;

export const ANNOUNCE_EVERY_MS = 500;
/** A gateway that has not announced itself for this long leaves the roster. */
export const ROSTER_SILENCE_MS = 3_000;
const GATEWAYS_MAX = 1_000;

export interface RosterHost {
  readonly clock: Clock;
  /** The region of this node. */
  readonly region: string;
  /** @throws TidelineError `not-leader` if this node does not lead group 0 */
  assertLeads(): void;
}

/**
 * The running gateways, in the memory of the leader of group 0. The first one coordinates the consumer groups: the oldest in the leader's
 * region, or else the oldest. Two gateways may both take themselves for the first for a moment, which the groups' versions make harmless.
 */
export class Roster {
  private readonly gateways = new Map<string, { readonly gateway: RosterEntry; readonly seenAtMs: number }>();

  constructor(private readonly host: RosterHost) {}

  announce({ gateway, known, isLeaving }: Parameters<RosterCalls['announce']>[0]): RosterEntry[] {
    const { host, gateways } = this;
    host.assertLeads();
    const seenAtMs = host.clock.monotonicMs();
    for (const [id, entry] of gateways) if (seenAtMs - entry.seenAtMs > ROSTER_SILENCE_MS) gateways.delete(id);
    // The previous leader's order is kept, so that the groups keep their coordinator.
    if (gateways.size === 0) for (const each of known) gateways.set(each.id, { gateway: each, seenAtMs });
    if (isLeaving) gateways.delete(gateway.id);
    else if (gateways.size < GATEWAYS_MAX || gateways.has(gateway.id)) gateways.set(gateway.id, { gateway, seenAtMs });
    else throw new TidelineError('overloaded', `a cluster has at most ${GATEWAYS_MAX} gateways`);
    const isFar = ({ region }: RosterEntry): number => Number(region !== host.region);
    return [...gateways.values()].map((entry) => entry.gateway).toSorted((a, b) => isFar(a) - isFar(b));
  }
}
