import type { ByteReader, ByteWriter } from '#kernel';

/** Beyond this number, the two oldest outages count as one that ends with the later. That can only keep a key longer. */
const OUTAGES_MAX = 64;

interface Outage {
  /** The log time of the batch that has recorded it. */
  readonly endedAt: number;
  readonly lostMs: number;
}

/**
 * The recent times in which a log could not take writes (libs/wire outage-records.ts). A writer cannot repeat a write then, so idempotency
 * keys and producers age only by the rest of log time.
 *
 *     ───────┼━━━━━━━┥· · · outage · · ·┝━━━━━━━━━━━┼───►  log time
 *            └ before(now, ageMs)                   └ now        the two thick parts add up to ageMs
 *
 * Serialised:  u32 outages, oldest first:  u64 log time of the end · u64 lost ms
 */
export class LostTime {
  /** Oldest first. */
  private readonly outages: Outage[] = [];

  get isEmpty(): boolean {
    return this.outages.length === 0;
  }

  add(outage: Outage): void {
    const { outages } = this;
    outages.push(outage);
    if (outages.length <= OUTAGES_MAX) return;
    const [first, second] = outages;
    outages.splice(0, 2, { endedAt: second.endedAt, lostMs: first.lostMs + second.lostMs });
  }

  /** Returns the log time since which the log has taken writes for `ageMs`. Anything from that time or before has reached this age. */
  before(now: number, ageMs: number): number {
    const { outages } = this;
    let time = now - ageMs;
    for (let i = outages.length - 1; i >= 0 && outages[i].endedAt > time; i--) time -= outages[i].lostMs;
    return time;
  }

  /** Drops the outages that have ended by this log time. */
  forgetUpTo(logTime: number): void {
    const { outages } = this;
    while (outages.length > 0 && outages[0].endedAt <= logTime) outages.shift();
  }

  /** See `SessionTable.retime`. An outage that has the leap of log time within it becomes shorter. */
  retime(timeOf: (time: number) => number): void {
    for (const [at, { endedAt, lostMs }] of this.outages.entries())
      this.outages[at] = { endedAt: timeOf(endedAt), lostMs: timeOf(endedAt) - timeOf(endedAt - lostMs) };
  }

  write(to: ByteWriter): void {
    to.u32(this.outages.length);
    for (const { endedAt, lostMs } of this.outages) to.u64(endedAt).u64(lostMs);
  }

  /** @throws TidelineError `malformed-frame` */
  read(from: ByteReader): void {
    for (let left = from.u32(); left > 0; left--) this.add({ endedAt: from.u64(), lostMs: from.u64() });
  }
}
