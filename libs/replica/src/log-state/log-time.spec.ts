import { describe, expect, test } from '@jest/globals';
import { asLogTime, asNodeId } from '#kernel';
import { LOG_TIME_LEAD_MS, LogClock, WallClocks } from './log-time.js';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const START_MS = 1_700_000_000_000;

/** A machine whose clock can be set. All of them are started at once, and monotonic clocks keep step. */
class Voter {
  suspendedMs = 0;
  readonly clock = {
    monotonicMs: () => this.time.elapsedMs,
    wallMs: () => START_MS + this.time.elapsedMs + this.offMs,
    suspendedMs: () => this.suspendedMs,
  };
  readonly clocks: WallClocks;

  constructor(
    id: number,
    private readonly time: { readonly elapsedMs: number },
    public offMs: number,
  ) {
    this.clocks = new WallClocks(asNodeId(id), this.clock);
  }
}

/** A leader, node 1, and the other voters. */
class Leader {
  private readonly time = { elapsedMs: 0 };
  readonly voters: readonly Voter[];
  readonly logClock: LogClock;

  /** How far each clock is off at first; the first is the leader's. */
  constructor(...off: number[]) {
    this.voters = off.map((offMs, i) => new Voter(i + 1, this.time, offMs));
    const [{ clock, clocks }] = this.voters;
    this.logClock = new LogClock(clock, clocks);
    this.exchangeFrames();
    this.logClock.begin(asLogTime(0));
    this.now();
  }

  private exchangeFrames(): void {
    for (const to of this.voters) {
      for (const [i, from] of this.voters.entries())
        if (from !== to) to.clocks.recordPeer(asNodeId(i + 1), from.clocks.wallMs());
    }
  }

  /** Lets time pass in steps of 100 ms. In each step, every node sends every other a frame. */
  pass(ms: number): void {
    for (let passed = 0; passed < ms; passed += 100) {
      this.time.elapsedMs += 100;
      this.exchangeFrames();
      this.now();
    }
  }

  setAll(offMs: number): void {
    for (const voter of this.voters) voter.offMs = offMs;
  }

  now(): number {
    const time = this.logClock.now(this.voters.map((_, i) => asNodeId(i + 1)));
    this.logClock.advance(time);
    return time;
  }

  /** How far log time is ahead of the right time. */
  get error(): number {
    return this.now() - START_MS - this.time.elapsedMs;
  }
}

describe('log time', () => {
  test.each([HOUR_MS, -HOUR_MS])('does not follow one of three clocks that is off by %d ms', (off) => {
    expect(new Leader(off, 0, 0).error).toBe(0);
    for (const wrong of [0, 1]) {
      const leader = new Leader(0, 0, 0);
      leader.voters[wrong].offMs = off;
      leader.pass(10_000);
      expect(leader.error).toBe(0);
    }
  });

  test.each([HOUR_MS, -HOUR_MS])('is unaffected when one of two clocks jumps by %d ms', (off) => {
    for (const wrong of [0, 1]) {
      const leader = new Leader(0, 0);
      leader.voters[wrong].offMs = off;
      leader.pass(10_000);
      expect(leader.error).toBe(0);
    }
  });

  test('begins with the slower of two clocks', () => {
    expect(new Leader(HOUR_MS, 0).error).toBe(0);
    expect(new Leader(0, HOUR_MS).error).toBe(0);
  });

  test.each([
    ['the only clock', [0]],
    ['three clocks that are set together', [0, 0, 0]],
  ])('follows %s by a tenth of the time that passes', (_, off) => {
    const leader = new Leader(...off);
    leader.setAll(HOUR_MS);
    leader.pass(10_000);
    expect(leader.error).toBe(1000);
    leader.setAll(0);
    leader.pass(10_000);
    expect(leader.error).toBe(0);
  });

  test('jumps ahead at once by the time for which the machine was suspended', () => {
    const leader = new Leader(0);
    const [machine] = leader.voters;
    machine.offMs = machine.suspendedMs = 8 * HOUR_MS;
    expect(leader.error).toBe(8 * HOUR_MS);
  });

  test('awaits the other clocks after a suspension, and goes on without the gap if they do not confirm it', () => {
    for (const suspended of [3, 1]) {
      const leader = new Leader(0, 0, 0);
      const awaitsPeers = (): boolean => leader.voters[0].clocks.awaitsPeers([1, 2, 3].map(asNodeId));
      for (const machine of leader.voters.slice(0, suspended)) machine.offMs = machine.suspendedMs = 8 * HOUR_MS;
      expect([leader.error, awaitsPeers()]).toEqual([0, true]);
      leader.pass(suspended === 3 ? 100 : 1100);
      expect([leader.error, awaitsPeers()]).toEqual([suspended === 3 ? 8 * HOUR_MS : 0, false]);
    }
  });

  test('advances at nine tenths of real time while the log is ahead of the clocks', () => {
    const leader = new Leader(0, 0, 0);
    leader.logClock.begin(asLogTime(START_MS + DAY_MS));
    expect(leader.error).toBe(DAY_MS + LOG_TIME_LEAD_MS);
    leader.pass(100_000);
    expect(leader.error).toBe(DAY_MS + LOG_TIME_LEAD_MS - 10_000);
  });

  test('includes the time since the last batch when a follower takes over', () => {
    const follower = new Leader(0, 0, 0);
    follower.logClock.appended();
    follower.pass(HOUR_MS);
    follower.logClock.begin(asLogTime(START_MS + DAY_MS));
    expect(follower.error).toBe(DAY_MS - HOUR_MS / 10);
  });

  test('follows the other voters when a node restarts with a clock that has jumped', () => {
    const others = [100, 100];
    expect(new Leader(HOUR_MS, ...others).error).toBe(100);
  });

  test('does not decrease, whatever the clocks do', () => {
    const leader = new Leader(0, 0, 0);
    const before = leader.now();
    leader.setAll(-HOUR_MS);
    leader.pass(1000);
    expect(leader.now()).toBeGreaterThanOrEqual(before);
  });

  test('begins a term ahead of the last time in the log', () => {
    const leader = new Leader(0, 0, 0);
    leader.logClock.begin(asLogTime(START_MS + 5000));
    expect(leader.now()).toBe(START_MS + 5000 + LOG_TIME_LEAD_MS);
  });

  test('is not below a time that has been promised', () => {
    const leader = new Leader(0, 0, 0);
    leader.logClock.advance(asLogTime(START_MS + 700));
    expect(leader.now()).toBe(START_MS + 700);
  });
});
