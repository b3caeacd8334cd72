import { describe, expect, test } from '@jest/globals';
import { TidelineError, asLogTime, asOffset } from '#kernel';
import { DeadlineWheel } from '#net';
import { VirtualTime } from '../../kernel/src/testing/index.js';
import { BarrierGate, OVERLAP_EVERY_MS } from './barrier-gate.js';
import type { Barrier } from './command-log.js';

const ROUND_TRIP_MS = 150;
const RETRY_MS = 50;
const TIMEOUT_MS = 5_000;

/** A gate whose leader is a round trip away. The offset of a barrier is the time at which it was requested. */
class FarLeader {
  readonly time = new VirtualTime();
  readonly gate: BarrierGate;
  isLeading = true;
  requests = 0;

  constructor(hasSeveralRegions: boolean) {
    const { time } = this;
    this.gate = new BarrierGate({
      clock: time,
      scheduler: time,
      deadlines: new DeadlineWheel(time, time),
      ask: () => this.ask(),
      retryAfterMs: () => RETRY_MS,
      cluster: { hasSeveralRegions },
    });
  }

  private ask(): Promise<Barrier> {
    const barrier = { offset: asOffset(this.time.monotonicMs()), time: asLogTime(0) };
    this.requests++;
    return new Promise((resolve, reject) => {
      this.time.after(ROUND_TRIP_MS, () =>
        this.isLeading ? resolve(barrier) : reject(new TidelineError('not-leader', 'another node leads')),
      );
    });
  }

  /** Starts a read each millisecond for one round trip. Each checks that its barrier was requested after it began, and resolves with its duration. */
  async startReads(): Promise<Promise<number>[]> {
    const { gate, time } = this;
    await time.until(gate.wait(TIMEOUT_MS));
    this.requests = 0;
    const reads: Promise<number>[] = [];
    while (reads.length < ROUND_TRIP_MS - 1) {
      const beganMs = time.monotonicMs();
      reads.push(
        gate.wait(TIMEOUT_MS).then(({ offset }) => {
          expect(offset).toBeGreaterThanOrEqual(beganMs);
          return time.monotonicMs() - beganMs;
        }),
      );
      await time.advance(1);
    }
    return reads;
  }
}

describe('reads that begin while a slow request is in flight', () => {
  test('take one round trip in a cluster of several regions', async () => {
    const leader = new FarLeader(true);
    const durations = await leader.time.until(Promise.all(await leader.startReads()));
    expect(Math.max(...durations)).toBeLessThanOrEqual(ROUND_TRIP_MS + OVERLAP_EVERY_MS);
    expect(leader.requests).toBeLessThanOrEqual(ROUND_TRIP_MS / OVERLAP_EVERY_MS + 1);
  });

  test('share the next request in a cluster of one region', async () => {
    const leader = new FarLeader(false);
    await leader.time.until(Promise.all(await leader.startReads()));
    expect(leader.requests).toBe(2);
  });

  test('share one retry when their overlapping requests fail', async () => {
    const leader = new FarLeader(true);
    const reads = await leader.startReads();
    leader.isLeading = false;
    leader.requests = 0;
    await leader.time.advance(ROUND_TRIP_MS + RETRY_MS + OVERLAP_EVERY_MS);
    leader.isLeading = true;
    await leader.time.until(Promise.all(reads));
    expect(leader.requests).toBeLessThanOrEqual(2);
  });
});
