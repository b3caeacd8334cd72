import type { Target } from '#command-log';
import {
  LEVEL_OF,
  MEMORY_REMEDY,
  TidelineError,
  roughByteSize,
  type Clock,
  type NodeId,
  type Scheduler,
} from '#kernel';
import { ask, type ReconnectingPeer } from '#net';
import { memoryServiceV1, type FullHost, type MemoryUse } from '#wire';
import type { HostMemory } from '../service/writes/growth-limit.js';
import type { LocalViews } from './host-calls.js';
import type { ViewHosts } from './view-hosts.js';

/** Views exceed their limit by what is written in this time. */
const ASK_EVERY_MS = 100;
const ANSWER_TIMEOUT_MS = 2_000;
/** Redis clients ask for INFO when they connect, so a host that hangs is soon left out. */
const USE_TIMEOUT_MS = 250;

export interface FullHostsParts {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Null if this process hosts no views. */
  readonly local: {
    readonly node: NodeId;
    readonly views: Pick<LocalViews, 'memoryMax'>;
  } | null;
}

/** Knows which hosts have reached `--memory-max`. It asks other nodes only while this gateway takes writes, or while they are full. */
export class FullHosts implements HostMemory {
  private readonly full = new Map<NodeId, FullHost>();
  private readonly asking = new Set<NodeId>();
  private askedAtMs = -Infinity;
  private cancelNext: (() => void) | null = null;

  constructor(
    private readonly hosts: ViewHosts,
    private readonly parts: FullHostsParts,
  ) {}

  refusalOf({ topic, partition }: Target): TidelineError | null {
    if (this.parts.clock.monotonicMs() - this.askedAtMs >= ASK_EVERY_MS) this.askAll();
    const { local } = this.parts;
    if (local !== null) this.note(local.node, local.views.memoryMax?.fullness() ?? null);
    for (const [node, { bytes, bytesMax, pendingBytes, topics }] of this.full) {
      if (!topics.some((each) => each.topic === topic && each.partitions.includes(partition))) continue;
      const size =
        bytes < bytesMax ? `will soon take ${roughByteSize(bytes + pendingBytes)}` : `take ${roughByteSize(bytes)}`;
      const taken = `the views of node ${node} ${size}, and --memory-max is ${roughByteSize(bytesMax)}`;
      return new TidelineError('storage-full', `${taken}: this write would grow them. ${MEMORY_REMEDY}`, {
        details: { option: 'memory-max', limit: bytesMax, node },
      });
    }
    return null;
  }

  async fullest(): Promise<MemoryUse | null> {
    const peers = [...this.hosts.allOthers().values()].filter(
      (peer) => (peer.connection?.level ?? 0) >= LEVEL_OF.memoryUse,
    );
    const asked = peers.map((peer) => ask(peer, memoryServiceV1.use, undefined, USE_TIMEOUT_MS).catch(() => null));
    const uses = [this.parts.local?.views.memoryMax?.use() ?? null, ...(await Promise.all(asked))];
    return uses.filter((use) => use !== null).sort((a, b) => b.bytes / b.bytesMax - a.bytes / a.bytesMax)[0] ?? null;
  }

  close(): void {
    this.cancelNext?.();
  }

  private askAll(): void {
    this.askedAtMs = this.parts.clock.monotonicMs();
    const others = this.hosts.allOthers();
    for (const node of this.full.keys()) if (!others.has(node)) this.full.delete(node);
    for (const [node, peer] of others) if (!this.asking.has(node)) void this.askOne(node, peer);
  }

  /** A host that is away or of an earlier release refuses nothing. One that is only slow keeps its last answer. */
  private async askOne(node: NodeId, peer: ReconnectingPeer): Promise<void> {
    if ((peer.connection?.level ?? 0) < LEVEL_OF.nodeLimits) return this.note(node, null);
    this.asking.add(node);
    const answer = ask(peer, memoryServiceV1.fullness, undefined, ANSWER_TIMEOUT_MS);
    const full = await answer.catch(() => this.full.get(node) ?? null);
    this.asking.delete(node);
    this.note(node, full);
    if (full === null) return;
    this.cancelNext ??= this.parts.scheduler.after(ASK_EVERY_MS, () => {
      this.cancelNext = null;
      this.askAll();
    });
  }

  private note(node: NodeId, full: FullHost | null): void {
    if (full !== null) this.full.set(node, full);
    else if (this.full.size > 0) this.full.delete(node);
  }
}
