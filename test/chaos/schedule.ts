import { randomBelow, randomChance, type Rng } from '#kernel';
import type { Fault, FaultContext } from './fault.js';
import { add } from './statistics.js';

const PUT_BACK_BEHIND = 2;

/** Deals every kind of fault once per round, in a random order, so that no kind is left out for long. */
class Deck {
  private left: Fault[] = [];

  constructor(
    private readonly faults: readonly Fault[],
    private readonly rng: Rng,
    /** Whether the first round keeps the given order. */
    inOrder: boolean,
  ) {
    if (inOrder) this.left = [...faults].reverse();
  }

  deal(): Fault {
    if (this.left.length === 0) this.left = this.shuffled();
    return this.left.pop()!;
  }

  /** Puts back a fault that was not possible, to be dealt again after some other faults. */
  putBack(fault: Fault): void {
    this.left.splice(Math.max(0, this.left.length - PUT_BACK_BEHIND), 0, fault);
  }

  /** Deals a fault that may run beside another. */
  dealSecond(): Fault | null {
    const candidates = this.faults.filter(({ alone }) => !alone);
    return candidates.length > 0 ? candidates[randomBelow(this.rng, candidates.length)] : null;
  }

  private shuffled(): Fault[] {
    const faults = [...this.faults];
    for (let i = faults.length - 1; i > 0; i--) {
      const j = randomBelow(this.rng, i + 1);
      [faults[i], faults[j]] = [faults[j], faults[i]];
    }
    return faults;
  }
}

const SECOND_FAULT_CHANCE = 0.25;
/** The longest time between faults. The cluster may or may not recover within it. */
const QUIET_MS_MAX = 3000;

/** Deals faults, one or two at a time, until time is over. */
export class Schedule {
  /** Faults done, by kind. */
  readonly done = new Map<string, number>();

  constructor(
    private readonly faults: readonly Fault[],
    private readonly context: FaultContext,
  ) {}

  async run(shouldContinue: () => boolean): Promise<void> {
    const { rng, quick, sleep } = this.context;
    const deck = new Deck(this.faults, rng, quick);
    while (shouldContinue()) {
      const first = deck.deal();
      const second = !first.alone && randomChance(rng, SECOND_FAULT_CHANCE) ? deck.dealSecond() : null;
      const running = [
        this.runFault(first).then((done) => {
          if (!done) deck.putBack(first);
        }),
      ];
      if (second) {
        await sleep(randomBelow(rng, quick ? 500 : 2000));
        running.push(this.runFault(second).then(() => undefined));
      }
      await Promise.all(running);
      if (shouldContinue()) await sleep(randomBelow(rng, QUIET_MS_MAX) / (quick ? 6 : 1));
    }
  }

  /** Runs one fault. Resolves with false if it is not possible now. */
  private async runFault(fault: Fault): Promise<boolean> {
    const { statistics } = this.context;
    statistics.faultBegins(fault.kind);
    try {
      const done = await fault.run(this.context);
      if (done) add(this.done, fault.kind);
      return done;
    } catch (error) {
      this.context.problem(`${fault.kind}: ${(error as Error).message}`);
      return true;
    } finally {
      statistics.faultEnds(fault.kind);
    }
  }
}
