import {
  HEAP_REMEDY,
  MEMORY_REMEDY,
  TidelineError,
  roughByteSize,
  transactionShareText,
  type Clock,
  type NodeId,
  type Scheduler,
} from '#kernel';
import type { FullHost, PartitionPlace } from '#wire';

/** Views exceed their limit by what is written in this time, and until their host has answered. */
const ASK_EVERY_MS = 100;
const ANSWER_TIMEOUT_MS = 2_000;

const memoryRemedyOf = (waitingBytes: number | undefined): string =>
  waitingBytes === undefined
    ? MEMORY_REMEDY
    : `Events that streams hold back take ${roughByteSize(waitingBytes)} of that. They wait for their delayMs, or for an input that is behind. Declare a smaller delayMs, or raise --memory-max`;

/** The nodes that host views, as one process reaches them. */
export interface AskedHosts {
  /** Null if this process hosts no views. */
  readonly local: { readonly node: NodeId; fullness(): FullHost | null } | null;
  others(): readonly NodeId[];
  /** Resolves with null if the host has room. A host that is away or of an earlier release refuses nothing. */
  fullnessOf(node: NodeId, timeoutMs: number): Promise<FullHost | null>;
}

/** Knows which hosts have reached `--memory-max`, or have a full heap. It asks other nodes only while this process writes, or while they are full. */
export class FullHosts {
  private readonly full = new Map<NodeId, FullHost>();
  private readonly asking = new Set<NodeId>();
  private askedAtMs = -Infinity;
  private cancelNext: (() => void) | null = null;

  constructor(
    private readonly hosts: AskedHosts,
    private readonly time: { readonly clock: Clock; readonly scheduler: Scheduler },
  ) {}

  /** Returns the error for writes that would grow the partition's views, or null if all its hosts have room. */
  refusalOf({ topic, partition }: PartitionPlace): TidelineError | null {
    if (this.time.clock.monotonicMs() - this.askedAtMs >= ASK_EVERY_MS) this.askAll();
    const { local } = this.hosts;
    if (local !== null) this.note(local.node, local.fullness());
    for (const [node, full] of this.full) {
      const { bytes, bytesMax, pendingBytes, topics, transactionBytes, isHeap, waitingBytes } = full;
      if (!topics.some((each) => each.topic === topic && each.partitions.includes(partition))) continue;
      if (isHeap === true) {
        const used = `Node's heap on node ${node} has ${roughByteSize(bytes)} in use, and takes no more above ${roughByteSize(bytesMax)}`;
        return new TidelineError('storage-full', `${used}: this write would grow the views. ${HEAP_REMEDY}`, {
          details: { option: 'max-old-space-size', limit: bytesMax, node },
        });
      }
      const size =
        bytes < bytesMax ? `will soon take ${roughByteSize(bytes + pendingBytes)}` : `take ${roughByteSize(bytes)}`;
      const taken = `the views of node ${node} ${size}${transactionShareText(transactionBytes)}, and --memory-max is ${roughByteSize(bytesMax)}`;
      return new TidelineError(
        'storage-full',
        `${taken}: this write would grow them. ${memoryRemedyOf(waitingBytes)}`,
        {
          details: { option: 'memory-max', limit: bytesMax, node },
        },
      );
    }
    return null;
  }

  close(): void {
    this.cancelNext?.();
  }

  private askAll(): void {
    this.askedAtMs = this.time.clock.monotonicMs();
    const others = this.hosts.others();
    for (const node of this.full.keys()) if (!others.includes(node)) this.full.delete(node);
    for (const node of others) if (!this.asking.has(node)) void this.askOne(node);
  }

  /** A host that is only slow keeps its last answer. */
  private async askOne(node: NodeId): Promise<void> {
    this.asking.add(node);
    const full = await this.hosts.fullnessOf(node, ANSWER_TIMEOUT_MS).catch(() => this.full.get(node) ?? null);
    this.asking.delete(node);
    this.note(node, full);
    if (full === null) return;
    this.cancelNext ??= this.time.scheduler.after(ASK_EVERY_MS, () => {
      this.cancelNext = null;
      this.askAll();
    });
  }

  private note(node: NodeId, full: FullHost | null): void {
    if (full !== null) this.full.set(node, full);
    else if (this.full.size > 0) this.full.delete(node);
  }
}
