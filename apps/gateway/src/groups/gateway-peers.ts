import { ANNOUNCE_EVERY_MS, ROSTER_SILENCE_MS, type LogPorts, type NodeDescription } from '#command-log';
import { randomId, waitAtMost, type Rng } from '#kernel';
import type { RosterEntry } from '#wire';
import type { GatewayTime } from '../service/gateway-options.js';

/** The time that a stopping gateway waits to be taken off the roster. */
const LEAVE_WAIT_MS = 200;

/** Whether the node is a standalone one, with a gateway in its process. */
export const hasGateway = ({ addresses }: NodeDescription): boolean => 'native' in addresses;

/** Announces this gateway to the cluster's roster, and knows the others on it. A cluster of standalone nodes has no roster. */
export class GatewayPeers {
  private own: RosterEntry | null = null;
  private known: readonly RosterEntry[] = [];
  private askedAtMs = Number.NEGATIVE_INFINITY;
  private announcing: Promise<void> | null = null;
  private cancelNext = (): void => undefined;

  constructor(
    private readonly ports: Pick<LogPorts, 'roster' | 'cluster' | 'localNode'>,
    private readonly time: GatewayTime,
    private readonly ids: Rng,
  ) {}

  /** The gateways that were running at the last answer, the coordinator of the groups first. */
  get all(): readonly RosterEntry[] {
    return this.known;
  }

  /** Whether this gateway is the first on the roster, by an answer that is recent enough that no other one can have replaced it. */
  get isFirst(): boolean {
    const isRecent = this.time.clock.monotonicMs() - this.askedAtMs < ROSTER_SILENCE_MS;
    return isRecent && this.own !== null && this.known.at(0)?.id === this.own.id;
  }

  start(own: Omit<RosterEntry, 'id'>): void {
    this.own = { id: randomId(this.ids), ...own };
    this.repeat();
  }

  /** Asks for the present roster. It keeps the last one if the leader of the metadata does not answer. */
  refresh(): Promise<void> {
    if (!this.isNeeded) return Promise.resolve();
    return (this.announcing ??= this.announce(this.own!, false).finally(() => (this.announcing = null)));
  }

  /** Leaves the roster, so that another gateway takes over at once. */
  async close(): Promise<void> {
    const { own, isNeeded } = this;
    this.own = null;
    this.cancelNext();
    if (!isNeeded) return;
    const left = (this.announcing ?? Promise.resolve()).then(() => this.announce(own!, true));
    await waitAtMost(this.time.scheduler, LEAVE_WAIT_MS, left);
  }

  private get isNeeded(): boolean {
    const { roster, cluster, localNode } = this.ports;
    if (this.own === null || roster === undefined || cluster === undefined) return false;
    return (
      localNode === undefined || cluster.describe().nodes.some((node) => 'log' in node.addresses && !hasGateway(node))
    );
  }

  private repeat(): void {
    this.cancelNext = this.time.scheduler.after(ANNOUNCE_EVERY_MS, () => this.repeat());
    void this.refresh();
  }

  private async announce(gateway: RosterEntry, isLeaving: boolean): Promise<void> {
    const askedAtMs = this.time.clock.monotonicMs();
    try {
      this.known = await this.ports.roster!.announce({ gateway, known: this.known, isLeaving });
      this.askedAtMs = askedAtMs;
    } catch {
      // The next announcement follows soon. Log nodes of earlier releases keep no roster.
    }
  }
}
