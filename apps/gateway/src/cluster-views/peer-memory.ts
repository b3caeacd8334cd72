import type { Target } from '#command-log';
import { LEVEL_OF, type Clock, type NodeId, type Scheduler, type TidelineError } from '#kernel';
import { ask } from '#net';
import { FullHosts, type AskedHosts } from '#views';
import { memoryServiceV1, type FullHost, type MemoryUse } from '#wire';
import type { HostMemory } from './host-memory.js';
import type { LocalViews } from './host-calls.js';
import type { ViewHosts } from './view-hosts.js';

/** Redis clients ask for INFO when they connect, so a host that hangs is soon left out. */
const USE_TIMEOUT_MS = 250;

export interface PeerMemoryParts {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Null if this process hosts no views. */
  readonly local: {
    readonly node: NodeId;
    readonly views: Pick<LocalViews, 'memoryMax'>;
  } | null;
}

/** Asks the hosts of a gateway's cluster for their memory. */
export class PeerMemory implements HostMemory, AskedHosts {
  readonly local: AskedHosts['local'];
  private readonly full: FullHosts;

  constructor(
    private readonly hosts: ViewHosts,
    private readonly parts: PeerMemoryParts,
  ) {
    const { local } = parts;
    this.local = local && { node: local.node, fullness: () => local.views.memoryMax?.fullness() ?? null };
    this.full = new FullHosts(this, parts);
  }

  refusalOf(target: Target): TidelineError | null {
    return this.full.refusalOf(target);
  }

  async fullest(): Promise<MemoryUse | null> {
    const peers = [...this.hosts.allOthers().values()].filter(
      (peer) => (peer.connection?.level ?? 0) >= LEVEL_OF.memoryUse,
    );
    const asked = peers.map((peer) => ask(peer, memoryServiceV1.use, undefined, USE_TIMEOUT_MS).catch(() => null));
    const uses = [this.parts.local?.views.memoryMax?.use() ?? null, ...(await Promise.all(asked))];
    return uses.filter((use) => use !== null).sort((a, b) => b.bytes / b.bytesMax - a.bytes / a.bytesMax)[0] ?? null;
  }

  others(): NodeId[] {
    return [...this.hosts.allOthers().keys()];
  }

  async fullnessOf(node: NodeId, timeoutMs: number): Promise<FullHost | null> {
    const peer = this.hosts.allOthers().get(node);
    if ((peer?.connection?.level ?? 0) < LEVEL_OF.nodeLimits) return null;
    return ask(peer!, memoryServiceV1.fullness, undefined, timeoutMs);
  }

  close(): void {
    this.full.close();
  }
}
