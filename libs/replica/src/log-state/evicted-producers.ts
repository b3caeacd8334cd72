import { ByteWriter, type ByteReader } from '#kernel';
import type { ProducerPosition } from '#wire';

/** Working time after its last batch for which an evicted producer is remembered. Kafka's clients retry for two to five minutes by default. */
export const EVICTED_MS_MIN = 15 * 60_000;

interface EvictedProducer extends ProducerPosition {
  /** Log time of the last batch. */
  readonly logTime: number;
}

/**
 * The positions of producers that newer sessions have pushed out of the session table. The table accepts any batch of a producer that it
 * does not know, so without them a retry would be appended again. A position has a ninth of the size of a session.
 *
 *     u32 producers, oldest first:  u64 id · u32 high half · u32 last sequence · u64 log time
 */
export class EvictedProducers {
  /** Oldest first. */
  private readonly producers = new Map<number, EvictedProducer>();
  /** No producer was used before this log time. */
  private oldestUse = Number.POSITIVE_INFINITY;

  /** Whether `countMax` producers are still remembered, if those that were last used by this log time have expired. */
  isFull(countMax: number, expiredUpTo: number): boolean {
    return this.producers.size >= countMax && this.oldestUse > expiredUpTo;
  }

  find(id: number): ProducerPosition | undefined {
    return this.producers.get(id);
  }

  add(id: number, { high, lastSequence, logTime }: EvictedProducer): void {
    this.producers.set(id, { high, lastSequence, logTime });
    this.oldestUse = Math.min(this.oldestUse, logTime);
  }

  delete(id: number): void {
    this.producers.delete(id);
  }

  /** Drops the producers that were last used at this log time or before. */
  expireUpTo(time: number): void {
    if (this.oldestUse > time) return;
    this.oldestUse = Number.POSITIVE_INFINITY;
    for (const [id, { logTime }] of this.producers) {
      if (logTime > time) {
        this.oldestUse = logTime;
        return;
      }
      this.producers.delete(id);
    }
  }

  /** See `SessionTable.retime`. */
  retime(timeOf: (time: number) => number): void {
    for (const [id, producer] of this.producers)
      this.producers.set(id, { ...producer, logTime: timeOf(producer.logTime) });
    this.oldestUse = timeOf(this.oldestUse);
  }

  encode(): Uint8Array {
    const writer = new ByteWriter(64).u32(this.producers.size);
    for (const [id, { high, lastSequence, logTime }] of this.producers)
      writer.u64(id).u32(high).u32(lastSequence).u64(logTime);
    return writer.finish();
  }

  /** Adds the producers that `encode` wrote. @throws TidelineError `malformed-frame` */
  read(reader: ByteReader): void {
    for (let left = reader.u32(); left > 0; left--)
      this.add(reader.u64(), { high: reader.u32(), lastSequence: reader.u32(), logTime: reader.u64() });
  }
}
