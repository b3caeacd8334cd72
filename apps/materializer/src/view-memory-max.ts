import { MEMORY_REMEDY, roughByteSize, transactionShareText } from '#kernel';
import type { FullHost, MemoryUse } from '#wire';
import type { Tally } from './memory/accounts.js';
import type { MemoryBudget } from './memory/memory-budget.js';
import type { HostedViews } from './partition/hosted-views.js';
import { TransactionMemory, type TransactionSources } from './transaction-memory.js';

/** The weight that earlier measurements keep in the recent growth. */
const FADING = 0.8;
/** A few large records say little about a long backlog, so the estimate is at most this multiple of the recent growth. */
const BACKLOG_FACTOR_MAX = 100;
/** The share of the limit below which the node logs that there is room again. Views that hover at the limit thus log only once. */
const RELIEVED_SHARE = 0.95;
/** A refusal names the events that wait in streams if they take this share of the limit. */
const WAITING_SHARE_MIN = 0.25;

/**
 * Tells gateways whether this host's views have reached `--memory-max`, or its heap is full. The gateways refuse writes before the log has
 * them. The host itself applies everything that is committed, so all hosts reach the same state whatever their limits.
 */
export class ViewMemoryMax {
  private judged: Tally | null = null;
  private full: FullHost | null = null;
  private isReported = false;
  private last = { bytes: 0, offsets: 0 };
  /** The views' recent growth, and the offsets that they have applied meanwhile. */
  private recent = { bytes: 0, offsets: 0 };
  private readonly transactions: TransactionMemory;

  constructor(
    private readonly views: HostedViews,
    private readonly memory: MemoryBudget,
    sources: TransactionSources,
    private readonly limit: { readonly bytes: number; readonly say: (line: string) => void } | undefined,
  ) {
    this.transactions = new TransactionMemory(sources, this);
    memory.holders.add(this.transactions);
  }

  /** Returns null if there is no limit. */
  use(): MemoryUse | null {
    return this.limit === undefined ? null : { bytes: this.memory.bytes, bytesMax: this.limit.bytes };
  }

  /** Returns null while the views have room. */
  fullness(): FullHost | null {
    const { memory } = this;
    if (memory.fullHeapBytes !== null) {
      const bytesMax = Math.floor(memory.bytesAt('liveHeap'));
      return { bytes: memory.fullHeapBytes, bytesMax, pendingBytes: 0, topics: this.hostedTopics(), isHeap: true };
    }
    if (this.limit === undefined || this.judged === memory.recent) return this.full;
    this.transactions.refresh();
    const { bytes } = (this.judged = memory.recent);
    const transactionBytes = this.transactions.countedBytes;
    const [bytesMax, { say }] = [memory.bytesAt('writes'), this.limit];
    const pendingBytes = this.pendingBytes(bytes - transactionBytes);
    this.full =
      bytes + pendingBytes < bytesMax
        ? null
        : {
            bytes,
            bytesMax,
            pendingBytes,
            topics: this.hostedTopics(),
            ...(transactionBytes > 0 && { transactionBytes }),
            ...this.largeWaitingPart(bytesMax),
          };
    const isReported = bytes >= bytesMax * (this.isReported ? RELIEVED_SHARE : 1);
    if (isReported !== this.isReported) {
      const taken = `the views take ${roughByteSize(bytes)}${transactionShareText(transactionBytes)}, and --memory-max is ${roughByteSize(bytesMax)}`;
      say(
        isReported
          ? `${taken}: writes that would grow them are refused. ${MEMORY_REMEDY}`
          : `${taken}: there is room again`,
      );
    }
    this.isReported = isReported;
    return this.full;
  }

  private largeWaitingPart(bytesMax: number): Pick<FullHost, 'waitingBytes'> {
    let waitingBytes = 0;
    for (const { partitions } of this.views.values())
      for (const hosted of partitions)
        if (hosted?.stream) waitingBytes += hosted.stream.waiting.totalBytes + hosted.unreadWaitingBytes;
    return waitingBytes >= WAITING_SHARE_MIN * bytesMax ? { waitingBytes } : {};
  }

  /** A log can commit faster than its views apply. Their backlog is expected to grow them as the last records did. */
  private pendingBytes(bytes: number): number {
    let [offsets, backlog, unreadBytes] = [0, 0, 0];
    for (const { partitions } of this.views.values()) {
      for (const hosted of partitions) {
        if (hosted === null) continue;
        offsets += hosted.view.offset;
        unreadBytes += hosted.unreadWaitingBytes;
        // A halted projection or a paused stream can keep its backlog for days, and does not grow meanwhile.
        if (hosted.projection !== null && hosted.backlog.isPaused.value) continue;
        backlog += Math.max(0, hosted.backlog.commitOffset - hosted.view.offset);
      }
    }
    const { last, recent } = this;
    this.last = { bytes, offsets };
    if (offsets > last.offsets) {
      this.recent = {
        bytes: FADING * recent.bytes + bytes - last.bytes,
        offsets: FADING * recent.offsets + offsets - last.offsets,
      };
    }
    return (
      unreadBytes +
      Math.ceil(
        (backlog * Math.max(0, this.recent.bytes)) / Math.max(backlog / BACKLOG_FACTOR_MAX, this.recent.offsets, 1),
      )
    );
  }

  hostedTopics(): FullHost['topics'] {
    return [...this.views.values()].map(({ topic, starts }) => ({ topic, partitions: [...starts.keys()] }));
  }
}
