import { stableOffsetOf, viewOffsetOf, type Barrier, type CommandLog } from '#command-log';
import { TidelineError, asOffset, toTidelineError, type Clock, type Offset, type Scheduler } from '#kernel';
import { Subject } from 'rxjs';
import { PositionWaiters, type PositionCallback, type StallCause } from '../partition/position-waiters.js';
import { TransactionWatch } from '../partition/transaction-watch.js';
import type { SourceReader } from './source-reader.js';
import type { ViewCut } from './view-cut.js';

/** One barrier of every feed's partition. Readers wait for its number as they would for an offset. */
interface Round {
  readonly number: Offset;
  readonly askedMs: number;
  readonly deadlineMs: number;
  readonly barriers: readonly Barrier[];
}

/** Rounds that wait for the feeds. Beyond this the newest one takes the place of the one before, whose readers it also serves. */
const ROUNDS_MAX = 64;

/**
 * The barriers that default reads of a derived view wait for. The reads of one turn of the event loop share a round. A read never joins a
 * round whose barriers were requested before it began, but a later round serves it as well.
 *
 * A barrier that promises the present time costs an idle log an offset, which adds to the lag of consumer groups. So a round asks for that
 * promise only after an earlier one has found a row that is due to expire.
 */
export class ReadRounds implements StallCause {
  readonly waiters: PositionWaiters;
  /** Emits when the barriers of a round have arrived. */
  readonly answered = new Subject<void>();
  /** When the newest round that the published view covers was requested, by the monotonic clock. */
  coveredAskedMs = -Infinity;
  /** Whether the published view has had all that its sources could give while open transactions held a round back. */
  hasReachedOpen = false;
  private hasReachedAny = false;
  private readonly watches: readonly TransactionWatch[];
  private rounds: Round[] = [];
  private asked = 0;
  /** The longest timeout of the readers that wait for the next round; null if there are none. */
  private nextTimeoutMs: number | null = null;
  private isNextTimed = false;

  constructor(
    private readonly feeds: readonly SourceReader[],
    private readonly cut: ViewCut,
    private readonly parts: { readonly log: CommandLog; readonly clock: Clock; readonly scheduler: Scheduler },
  ) {
    this.waiters = new PositionWaiters(parts.clock, parts.scheduler, this);
    this.watches = feeds.map(({ target }) => new TransactionWatch(parts, target));
  }

  look(): void {
    for (const [i, { held }] of this.rounds.at(-1)?.barriers.entries() ?? [])
      if (held !== undefined) this.watches[i].look();
  }

  errorFor(number: Offset): TidelineError | null {
    const barriers = this.rounds.find((round) => round.number >= number)?.barriers ?? [];
    const errors = barriers.map((barrier, i) => {
      const { problem, input } = this.feeds[i];
      if (problem?.code === 'transaction-open') return problem;
      const awaited = asOffset(Math.max(viewOffsetOf(barrier), this.cut.awaitedOf(this.feeds[i])));
      return this.feeds[i].stall ?? this.watches[i].errorFor({ reached: input.offset, awaited });
    });
    return errors.find((error) => error !== null) ?? (barriers.length === 0 ? null : this.heldError);
  }

  private get heldError(): TidelineError | null {
    const { awaitedText } = this.cut;
    if (awaitedText === '') return null;
    const message = `the view shows only whole transactions, and waits for ${awaitedText}`;
    return new TidelineError('timeout', message, { outcome: 'unknown' });
  }

  /** Whether the published view covers a round, and thus has every write from before its start. */
  get coversAny(): boolean {
    return this.coveredAskedMs > -Infinity;
  }

  /** Whether the inputs have once had all that their sources could give at a round's barriers. */
  get hasReachedBarriers(): boolean {
    return (this.hasReachedAny ||= this.rounds.some((round) => this.hasReached(round, stableOffsetOf)));
  }

  private hasReached({ barriers }: Round, offsetOf: (barrier: Barrier) => Offset): boolean {
    return this.feeds.every((feed, i) => feed.hasReached(offsetOf(barriers[i])));
  }

  /** Calls back when the published view has every write that was acknowledged before this call. */
  wait(timeoutMs: number, done: PositionCallback): void {
    this.askSoon(timeoutMs);
    this.waiters.add(asOffset(this.asked + 1), timeoutMs, done);
  }

  /** Asks for a round. Its barriers also tell the feeds how far their logs are, and the cut where no transaction is divided. */
  askSoon(timeoutMs: number): void {
    if (this.nextTimeoutMs === null) this.parts.scheduler.defer(() => this.ask());
    this.nextTimeoutMs = Math.max(this.nextTimeoutMs ?? 0, timeoutMs);
  }

  private ask(): void {
    const { log, clock } = this.parts;
    const timeoutMs = this.nextTimeoutMs!;
    const number = asOffset(++this.asked);
    const askedMs = clock.monotonicMs();
    const isUntimed = !this.isNextTimed;
    this.nextTimeoutMs = null;
    this.isNextTimed = false;
    Promise.all(this.feeds.map(({ target }) => log.barrier(target, { timeoutMs, isUntimed }))).then(
      (barriers) => {
        for (const [i, feed] of this.feeds.entries()) {
          const stable = stableOffsetOf(barriers[i]);
          feed.committed(stable);
          // No committed transaction has a record behind the open one.
          if (barriers[i].held?.viewOffset === stable) this.cut.prove(feed, stable);
        }
        // The first round outlasts its timeout, since a view that lags by more than that would reach none of the later ones in time.
        const isKept = ({ deadlineMs }: Round, i: number): boolean =>
          deadlineMs > askedMs || (i === 0 && !this.coversAny);
        this.rounds = this.rounds.filter(isKept).slice(0, ROUNDS_MAX - 1);
        this.rounds.push({ number, askedMs, deadlineMs: askedMs + timeoutMs, barriers });
        this.answered.next();
      },
      (thrown: unknown) => this.waiters.failAt(number, toTidelineError(thrown)),
    );
  }

  /**
   * Gives the inputs the times of the rounds whose offsets they have reached. Returns the function that answers the readers of those
   * rounds, to be called with the view's next expiry when the inputs are published.
   */
  takeReached(): (nextExpiry: number) => void {
    const { feeds } = this;
    const reached = this.rounds.filter((round) => this.hasReached(round, viewOffsetOf));
    if (reached.length > 0) this.rounds = this.rounds.filter((round) => !reached.includes(round));
    for (const { barriers } of reached) for (const [i, { input }] of feeds.entries()) input.advance(barriers[i].time);
    const isAtOpen = !this.hasReachedOpen && this.rounds.some((round) => this.hasReached(round, stableOffsetOf));
    return (nextExpiry) => {
      this.hasReachedOpen ||= isAtOpen;
      for (const { number, askedMs, deadlineMs, barriers } of reached) {
        if (barriers.some(({ unloggedTime = -Infinity }) => nextExpiry <= unloggedTime)) {
          this.isNextTimed = true;
          this.askSoon(deadlineMs - askedMs);
          continue;
        }
        this.coveredAskedMs = Math.max(this.coveredAskedMs, askedMs);
        this.waiters.reached(number);
      }
    };
  }
}
