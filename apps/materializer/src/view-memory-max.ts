import { MEMORY_REMEDY, roughByteSize, transactionShareText } from '#kernel';
import type { FullHost, MemoryUse } from '#wire';
import type { HostedViews } from './partition/hosted-views.js';
import { TransactionMemory, type TransactionSources } from './transaction-memory.js';

/** Minimum time between two sums of all views' bytes. */
const MEASURE_EVERY_MS = 50;
/** The weight that earlier measurements keep in the recent growth. */
const FADING = 0.8;
/** A few large records say little about a long backlog, so the estimate is at most this multiple of the recent growth. */
const BACKLOG_FACTOR_MAX = 100;
/** The share of the limit below which the node logs that there is room again. Views that hover at the limit thus log only once. */
const RELIEVED_SHARE = 0.95;

/**
 * Tells gateways whether this host's views have reached `--memory-max`. The gateways refuse writes before the log has them. The host
 * itself applies everything that is committed, so all hosts reach the same state whatever their limits.
 */
export class ViewMemoryMax {
  private measuredAtMs = -Infinity;
  private full: FullHost | null = null;
  private isReported = false;
  private last = { bytes: 0, offsets: 0 };
  /** The views' recent growth, and the offsets that they have applied meanwhile. */
  private recent = { bytes: 0, offsets: 0 };
  private readonly transactions: TransactionMemory;

  constructor(
    private readonly views: HostedViews,
    private readonly sources: TransactionSources,
    private readonly limit: { readonly bytes: number; readonly say: (line: string) => void } | undefined,
  ) {
    this.transactions = new TransactionMemory(sources, this);
  }

  /** The bytes that count towards the limit. */
  get bytes(): number {
    return this.views.bytes + this.transactions.bytes;
  }

  /** Returns null if there is no limit. */
  use(): MemoryUse | null {
    return this.limit === undefined ? null : { bytes: this.bytes, bytesMax: this.limit.bytes };
  }

  /** Returns null while the views have room. */
  fullness(): FullHost | null {
    const nowMs = this.sources.clock.monotonicMs();
    if (this.limit === undefined || nowMs - this.measuredAtMs < MEASURE_EVERY_MS) return this.full;
    this.measuredAtMs = nowMs;
    this.transactions.refresh();
    const [viewBytes, transactionBytes] = [this.views.bytes, this.transactions.bytes];
    const bytes = viewBytes + transactionBytes;
    const { bytes: bytesMax, say } = this.limit;
    const pendingBytes = this.pendingBytes(viewBytes);
    this.full =
      bytes + pendingBytes < bytesMax
        ? null
        : {
            bytes,
            bytesMax,
            pendingBytes,
            topics: this.hostedTopics(),
            ...(transactionBytes > 0 && { transactionBytes }),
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

  /** A log can commit faster than its views apply. Their backlog is expected to grow them as the last records did. */
  private pendingBytes(bytes: number): number {
    let [offsets, backlog] = [0, 0];
    for (const { partitions } of this.views.values()) {
      for (const hosted of partitions) {
        if (hosted === null) continue;
        offsets += hosted.view.offset;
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
    return Math.ceil(
      (backlog * Math.max(0, this.recent.bytes)) / Math.max(backlog / BACKLOG_FACTOR_MAX, this.recent.offsets, 1),
    );
  }

  hostedTopics(): FullHost['topics'] {
    return [...this.views.values()].map(({ topic, starts }) => ({ topic, partitions: [...starts.keys()] }));
  }
}
