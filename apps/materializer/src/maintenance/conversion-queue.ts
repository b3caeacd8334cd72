import { CONVERSION_BYTES_PER_VIEW_BYTE, MEMORY_REMEDY, roughByteSize, type Scheduler } from '#kernel';
import type { Subject } from 'rxjs';
import type { HostEvent } from '../host-events.js';
import type { MemoryBudget } from '../memory/memory-budget.js';
import type { HostedPartition } from '../partition/hosted-partition.js';

/** The interval at which waiting partitions look for room. */
const RETRY_MS = 1_000;

export interface ConversionQueueOptions {
  readonly scheduler: Scheduler;
  readonly events: Subject<HostEvent>;
  readonly memory: MemoryBudget;
}

/**
 * Admits the rebuilds of views whose topics have become compacted. A rebuild holds its partition twice, so it waits while that would fill
 * the memory, at which gateways refuse writes to all of this host's topics.
 */
export class ConversionQueue {
  /** The served partitions whose successors are being built. */
  private readonly running = new Set<HostedPartition>();
  private readonly waiting = new Map<HostedPartition, () => void>();
  private isRetryScheduled = false;

  constructor(private readonly options: ConversionQueueOptions) {}

  /** Calls `begin` when there is room, at once if possible. A partition that is closed meanwhile is forgotten. */
  request(served: HostedPartition, begin: () => void): void {
    if (this.waiting.has(served)) return;
    this.running.delete(served);
    this.waiting.set(served, begin);
    this.admit();
  }

  private admit(): void {
    const { running, waiting, options } = this;
    // The finished part of a running rebuild counts twice, which only delays the others until they end.
    let freeBytes = options.memory.bytesAt('conversions') - options.memory.bytes;
    for (const served of running) {
      if (needsRebuild(served)) freeBytes -= neededBytesOf(served);
      else running.delete(served);
    }
    for (const [served, begin] of waiting) {
      if (needsRebuild(served) && neededBytesOf(served) > freeBytes) continue;
      waiting.delete(served);
      served.conversionWait = null;
      if (!needsRebuild(served)) continue;
      freeBytes -= neededBytesOf(served);
      running.add(served);
      begin();
    }
    if (running.size === 0) for (const served of waiting.keys()) this.explain(served, freeBytes);
    if (waiting.size === 0 || this.isRetryScheduled) return;
    this.isRetryScheduled = true;
    options.scheduler.after(RETRY_MS, () => {
      this.isRetryScheduled = false;
      this.admit();
    });
  }

  private explain(served: HostedPartition, freeBytes: number): void {
    const missing = roughByteSize(neededBytesOf(served) - freeBytes);
    const reason = `waits to be rebuilt for compaction: that needs ${missing} more than --memory-max leaves. ${MEMORY_REMEDY}`;
    const { view, partition } = served.source;
    if (served.conversionWait === null) this.options.events.next({ type: 'conversion-waits', view, partition, reason });
    served.conversionWait = reason;
  }
}

const needsRebuild = ({ isClosed, view }: HostedPartition): boolean => !isClosed && view.compacted.needsRebuild;

const neededBytesOf = ({ view }: HostedPartition): number => view.bytes * CONVERSION_BYTES_PER_VIEW_BYTE;
