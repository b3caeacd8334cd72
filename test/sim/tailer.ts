import { isTidelineError, randomBelow, randomChance, type Rng } from '#kernel';
import type { TailChunk } from '#command-log';
import type { Subscription } from 'rxjs';
import { ExactTailChecker } from './checkers/exact-tails.js';
import type { Machine } from './machine.js';
import { Violation } from './violation.js';
import type { Place } from './place.js';
import type { World } from './world.js';
import { SYSTEM_USER } from '../../apps/gateway/src/access/user.js';

/** The credit is small, so that flow control takes effect. */
const CREDIT_BYTES = 8192;
const RESUME_MS_MAX = 6000;
const SLOW_MS_MAX = 500;

/** A reader of a log that is slow at times, disconnects, and resumes through another gateway. */
export class Tailer {
  readonly checker: ExactTailChecker;
  private subscription: Subscription | null = null;
  private machine: Machine | null = null;
  private life = 0;
  private generation = 0;
  private readonly owner: number;

  constructor(
    private readonly world: World,
    private readonly target: Place,
    private readonly rng: Rng,
  ) {
    this.owner = 200 + target.group;
    this.checker = new ExactTailChecker(
      world.record(target.group),
      `the reader of ${target.topic} ${target.partition}`,
    );
    this.resume();
  }

  private later(ms: number, task: () => void): void {
    this.world.queue.after(ms, this.owner, task);
  }

  private resume(): void {
    const { world, rng } = this;
    const generation = ++this.generation;
    const current = (): boolean => this.generation === generation;
    if (this.machine?.life === this.life) this.subscription?.unsubscribe();
    this.subscription = null;
    const machine = world.machines[randomBelow(rng, world.machines.length)];
    this.machine = machine;
    this.life = machine.life;
    this.later(200 + randomBelow(rng, RESUME_MS_MAX), () => current() && this.resume());
    const records = machine.gateway?.records;
    if (records === undefined) return;
    const credit = { creditBytes: CREDIT_BYTES };
    this.subscription = records.batches(SYSTEM_USER, this.target, this.checker.next, credit).subscribe({
      next: (chunk) => {
        if (current() && machine.life === this.life) this.take(chunk, machine);
      },
      error: (error: unknown) => {
        if (!current() || !isTidelineError(error, 'offset-out-of-range')) return;
        const start = error.details['logStartOffset'];
        if (typeof start === 'number' && start > this.checker.next) this.checker.skipTo(start - 1);
      },
    });
  }

  private take(chunk: TailChunk, machine: Machine): void {
    const { life } = machine;
    // A chunk may arrive within the event that commits it, so the observer must see that commit first.
    this.world.lookAtAll();
    try {
      this.checker.chunk(chunk);
      const reference = this.world.references.get(this.target.group);
      if (reference) this.world.sameOutcomes.tailed(this.checker.name, reference, chunk.batches);
      this.world.durableReads.shown(this.checker.record, this.checker.offset, this.checker.name);
    } catch (error) {
      // The violation still ends the run: see rethrowViolation.
      if (!(error instanceof Violation)) throw error;
    }
    if (randomChance(this.rng, 0.7)) chunk.release();
    else {
      this.later(randomBelow(this.rng, SLOW_MS_MAX), () => {
        if (machine.life === life) chunk.release();
      });
    }
  }
}
