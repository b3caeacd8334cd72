import { TidelineError, formatByteSize, roughByteSize, type Clock } from '#kernel';

/** Minimum time between two sums of all views' bytes. */
const MEASURE_EVERY_MS = 100;

/**
 * The memory limit for views of shared topics. Other producers write those topics, so their writes cannot be rejected. At the limit these
 * views stop applying, so that the operating system does not kill the process.
 */
export class MemoryLimit {
  private measuredAtMs = -Infinity;
  private bytes = 0;

  constructor(
    private readonly clock: Clock,
    /** Infinity: no limit. */
    private readonly bytesMax: number,
    private readonly views: { readonly bytes: number },
  ) {}

  /** The error to report while the limit is reached, or else null. */
  get error(): TidelineError | null {
    const now = this.clock.monotonicMs();
    if (now - this.measuredAtMs >= MEASURE_EVERY_MS) {
      this.measuredAtMs = now;
      this.bytes = this.bytesMax === Infinity ? 0 : this.views.bytes;
    }
    if (this.bytes < this.bytesMax) return null;
    const message =
      `the views take ${roughByteSize(this.bytes)}, and --memory allows ${formatByteSize(this.bytesMax)}: nothing more is loaded until there is room. ` +
      'Delete entries or topics of this cluster, raise --memory if the machine has more, or name fewer topics in --kafka-topics';
    return new TidelineError('not-ready', message);
  }
}
