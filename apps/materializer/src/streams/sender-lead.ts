import { pause, retryDelayMs } from '#kernel';
import { STREAM_SIZES } from '#views';
import type { PartitionHost, StreamPartition } from '../partition/hosted-partition.js';
import type { Timekeeper, TimekeeperParts } from './timekeeper.js';

const WAIT = { minMs: 2, maxMs: 500 };

/**
 * Keeps one partition of a stream from getting far ahead of the other inputs of its target, since its records would wait in memory there.
 * The slowest input never pauses. The sender appends marks itself, so the log bounds the memory of a stream that reads it later, too.
 */
export class SenderLead {
  /** The batches that no mark is known to have passed: their greatest send times, and their bytes. */
  private ahead: { readonly time: number; readonly bytes: number }[] = [];
  private bytes = 0;
  private waiting: Promise<void> | null = null;

  constructor(
    private readonly hosted: StreamPartition,
    private readonly time: Timekeeper,
    private readonly host: Pick<PartitionHost, 'log' | 'scheduler'>,
    private readonly streams: Pick<TimekeeperParts, 'marks' | 'writers'>,
  ) {}

  sent(time: number, bytes: number): void {
    const last = this.ahead.at(-1);
    // Small batches share an item.
    if (last !== undefined && last.bytes < STREAM_SIZES.aheadBytesMax / 64)
      this.ahead[this.ahead.length - 1] = { time: Math.max(time, last.time), bytes: last.bytes + bytes };
    else this.ahead.push({ time, bytes });
    this.bytes += bytes;
  }

  /** Resolves when the partition may send another batch. @throws (rejects) TidelineError if the target takes no mark */
  async untilRoom(): Promise<void> {
    if (this.bytes < STREAM_SIZES.aheadBytesMax) return;
    await (this.waiting ??= this.wait().finally(() => (this.waiting = null)));
  }

  /**
   * A snapshot needs an empty outbox, and two snapshots cannot wait for the other inputs. One is the last of a partition that applies
   * nothing more. The other is the first after a split: the parent takes none before it, and so could not hand over to a later version.
   * The partition applies nothing meanwhile, so it passes the limit by one outbox at most.
   */
  private get mustFinish(): boolean {
    const { isClosed, stream, view, snapshotOffset, backlog } = this.hosted;
    const takesFirstSnapshot = view.isSplit && snapshotOffset === 0 && backlog.isPausedFor('snapshot');
    return isClosed || stream.isStopping || stream.halt !== null || takesFirstSnapshot;
  }

  private async wait(): Promise<void> {
    const [{ hosted, host, time }, { marks, writers }] = [this, this.streams];
    const topic = hosted.stream.definition.target;
    // The records within `delayMs` must wait in any case.
    const delayMs = writers.graph.delayMsUpTo(topic);
    for (let attempts = 0; !this.mustFinish; attempts++) {
      const own = time.sentBefore();
      const wanted = Math.max(0, Math.min(own - 1, this.ahead[this.ahead.length >> 1].time));
      const least = await marks.least(topic, { wanted, isForRead: false });
      const { id, partitions } = await host.log.topic(topic);
      const all = Array.from({ length: partitions }, (_, partition) =>
        marks.append({ topic, id, partition }, least.before),
      );
      await Promise.all(all);
      this.ahead = this.ahead.filter((batch) => batch.time >= least.before + delayMs);
      this.bytes = this.ahead.reduce((sum, { bytes }) => sum + bytes, 0);
      const isFree = this.bytes < STREAM_SIZES.aheadBytesMax || least.before >= own;
      time.noteInput(isFree ? { before: 0, input: null } : least, { wanted: own });
      if (isFree) return;
      await pause(host.scheduler, retryDelayMs(attempts, WAIT));
    }
  }
}
