import { randomBelow, randomChance, type Rng } from '#kernel';
import type { EventQueue, Owner } from './event-queue.js';
import { distanceMs } from './regions.js';
import type { Swarm } from './swarm.js';

/** The longest extra delay of a stray message. */
const STRAY_MS = 1000;
/** Time after which a connection breaks whose other end does not answer. */
const BREAK_MS = 1500;

/**
 * The links between nodes (1 … 7) and clients (100 …), which are cut one direction at a time.
 * Peer frames may be lost, duplicated, delayed and reordered. A connection's messages arrive once, or the connection breaks.
 */
export class Network {
  private readonly cut = new Set<number>();
  private readonly clogged = new Map<number, number>();
  lossRate: number;
  duplicationRate: number;
  strayRate: number;
  framesDropped = 0;

  constructor(
    private readonly queue: EventQueue,
    private readonly rng: Rng,
    private readonly swarm: Swarm,
  ) {
    const { lossRate, duplicationRate, strayRate } = swarm.network;
    this.lossRate = lossRate;
    this.duplicationRate = duplicationRate;
    this.strayRate = strayRate;
  }

  block(from: Owner, to: Owner): void {
    this.cut.add(from * 1024 + to);
  }

  isCut(from: Owner, to: Owner): boolean {
    return this.cut.has(from * 1024 + to);
  }

  clog(from: Owner, to: Owner, ms: number): void {
    this.clogged.set(from * 1024 + to, this.queue.now + ms);
  }

  heal(): void {
    this.cut.clear();
    this.clogged.clear();
  }

  /** Ends all network faults. */
  calm(): void {
    this.heal();
    this.lossRate = this.duplicationRate = this.strayRate = 0;
  }

  private delay(from: Owner, to: Owner): number {
    const { delayMsMin, delayMsMax } = this.swarm.network;
    let delay = delayMsMin + (this.rng.nextU32() / 2 ** 32) * (delayMsMax - delayMsMin);
    delay += distanceMs(from, to, this.swarm);
    if (this.strayRate > 0 && randomChance(this.rng, this.strayRate)) delay += randomBelow(this.rng, STRAY_MS);
    const until = this.clogged.get(from * 1024 + to);
    if (until !== undefined) {
      if (until > this.queue.now) delay += until - this.queue.now;
      else this.clogged.delete(from * 1024 + to);
    }
    return delay;
  }

  /** Sends one datagram. */
  frame(from: Owner, to: Owner, arrive: () => void): void {
    if (this.isCut(from, to) || (this.lossRate > 0 && randomChance(this.rng, this.lossRate))) {
      this.framesDropped++;
      return;
    }
    const copies = this.duplicationRate > 0 && randomChance(this.rng, this.duplicationRate) ? 2 : 1;
    for (let i = 0; i < copies; i++) {
      this.queue.after(this.delay(from, to), to, () => {
        // A cut also loses the frames in flight.
        if (!this.isCut(from, to)) arrive();
      });
    }
  }

  /** Sends one message of a connection: `arrive` runs at the other end, or `lost` runs at this end some time later. */
  message(from: Owner, to: Owner, arrive: () => void, lost: () => void): void {
    if (from === to) {
      this.queue.after(0, to, arrive);
      return;
    }
    if (this.isCut(from, to) || (this.lossRate > 0 && randomChance(this.rng, this.lossRate / 4))) {
      this.queue.after(BREAK_MS, from, lost);
      return;
    }
    this.queue.after(this.delay(from, to), to, () => {
      if (this.isCut(from, to)) this.queue.after(BREAK_MS, from, lost);
      else arrive();
    });
  }
}
