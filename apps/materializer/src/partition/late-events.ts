import { confidential, logTimeNow, type Clock } from '#kernel';
import { LATE_RECENT_MS, lateAheadMsOf, lateDelayOf } from '#views';
import type { LateDelay, LateEvent } from '#wire';
import type { HostedPartition } from './hosted-partition.js';

/**
 * Tells whether one partition of a stream has counted a late event recently. The stream's note has a log time for that, which outlasts a
 * restart. That time is too early if the stream was far behind its log, so the time at which this host saw the count grow counts too.
 */
export class LateEvents {
  private grewAtMs = 0;

  constructor(
    private readonly hosted: HostedPartition,
    private readonly clock: Clock,
  ) {
    const { stream, applied } = hosted;
    if (stream === null) return;
    let count = stream.note.lateEvents;
    applied.subscribe(() => {
      if (stream.note.lateEvents > count) this.grewAtMs = logTimeNow(clock);
      count = stream.note.lateEvents;
    });
  }

  /** The last late event, with its key marked as confidential; null if there is none. */
  get last(): LateEvent | null {
    const { stream, partition, target } = this.hosted;
    const lastLate = stream?.note.lastLate;
    if (lastLate === undefined) return null;
    const { key, offset, logTime } = lastLate;
    const countedAt = Math.max(logTime, this.grewAtMs);
    const isRecent = logTimeNow(this.clock) - countedAt < LATE_RECENT_MS;
    return { partition, offset, key: key === null ? null : confidential([target.topic], key), countedAt, isRecent };
  }

  /** How far the timestamps of the recent late events were ahead at most; 0 if none was. */
  get aheadMs(): number {
    const { last } = this;
    if (last?.isRecent !== true) return 0;
    return lateAheadMsOf(this.hosted.stream!.note.latePeaks ?? [], logTimeNow(this.clock) - last.countedAt);
  }

  /** The greatest delay of the recent late events; null if none was delayed. */
  get delay(): LateDelay | null {
    const [{ stream, streams, target }, { last }] = [this.hosted, this];
    if (last?.isRecent !== true || stream === null || streams === null) return null;
    const agoMs = logTimeNow(this.clock) - last.countedAt;
    return lateDelayOf(stream.note.latePeaks ?? [], { topic: target.topic, graph: streams.writers.graph, agoMs });
  }
}
