import { randomBytes, randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import {
  stableOffsetOf,
  viewOffsetOf,
  type Barrier,
  type GroupCalls,
  type LogPorts,
  type LogTopic,
} from '#command-log';
import type { CoordinatorTerm, CoordinatorTerms, ProducerCoordinator } from '#groups';
import { TidelineError, waitAtMost } from '#kernel';
import { pinLost, type ViewQuery } from '#views';
import type { Pin } from '#wire';
import type { GatewayTime } from '../service/gateway-options.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import { HoldBudget } from './hold-budget.js';
import { areEqual, barriersOf, cutOf, isFollowed, placesOf, type CutPlace } from './pin-cuts.js';

/** A hold usually ends after three round trips. */
const HELD_MS_MAX = 500;
/** While no write is held, the leaders have this long to answer, and PostgreSQL's intake to append what has committed. */
const READY_MS_MAX = 1_500;
/** The intake rests this long after a pause. Its pause holds no writer, so it needs no budget. */
const INTAKE_REST_MS = 100;
const WAITING_MAX = 10_000;

export interface PinHoldsParts extends Pick<LogPorts, 'log' | 'holds'> {
  readonly views: Pick<ViewQuery, 'pin' | 'endPins' | 'drainIntake'>;
  readonly topics: Pick<TopicDirectory, 'topic'>;
  readonly terms: CoordinatorTerms;
  readonly producers: Pick<ProducerCoordinator, 'underWay'>;
  readonly time: GatewayTime;
  readonly noteHeld: (topics: Iterable<string>, heldMs: number) => void;
}

/** The requests that share one attempt. */
interface Gathered {
  readonly views: Set<string>;
  readonly topics: readonly LogTopic[];
  /** The names of the last request's topics that follow no other system, in order. */
  readonly own: readonly string[];
  /** The topics whose writes are held. It is empty if only PostgreSQL's intake pauses. */
  readonly held: ReadonlySet<string>;
  /** The coordinator epoch in which the last request came. */
  readonly term: CoordinatorTerm;
  readonly waiters: PromiseWithResolvers<string>[];
}

/** One attempt at a pin. */
interface Hold {
  readonly id: string;
  readonly gathered: Gathered;
  /** Resolves when the writes may go on. */
  readonly ended: Promise<void>;
  isOver: boolean;
  /** Writes have waited since this time of the monotonic clock. It is null during `lookAhead`. */
  beganMs: number | null;
  readonly releases: (() => Promise<unknown>)[];
  /** The pin, once the hosts have been told of it. */
  told: Pin | null;
}

/**
 * The coordinator's way to a pin of busy topics. It delays their appends while it collects barriers twice (pin-cuts.ts), and then lets
 * them go on. No reader takes part, so no reader's function, process or network can make a write wait longer.
 *
 *     rounds end their appends ──► the leaders delay appends ──► barriers ──► tell the hosts ──► barriers ──► release ──► rest
 *
 * The hold does not wait for a round's markers. A view applies a round's records at their own offsets once it knows that they have
 * committed, so a cut is whole if it has all records of each round or none.
 */
export class PinHolds {
  private readonly budget = new HoldBudget();
  private term: CoordinatorTerm | null = null;
  private intakeRestEndMs = -Infinity;
  /** The oldest first. */
  private waiting: Gathered[] = [];
  private readonly running = new Set<Hold>();
  /** The rounds that are appending their records, with their topics. */
  private readonly appending = new Map<Promise<unknown>, readonly string[]>();
  private cancelWait = (): void => undefined;

  constructor(private readonly parts: PinHoldsParts) {}

  /** Runs the step in which a round appends its records to these topics, but never across a hold. */
  undivided<Result>(topics: readonly string[], append: () => Promise<Result>): Promise<Result> {
    const isHolding = ({ beganMs, gathered }: Hold): boolean =>
      beganMs !== null && topics.some((topic) => gathered.held.has(topic));
    const hold = this.running.values().find(isHolding);
    if (hold !== undefined) return hold.ended.then(() => this.undivided(topics, append));
    const appended = append();
    const forget = (): boolean => this.appending.delete(appended);
    this.appending.set(appended, topics);
    appended.then(forget, forget);
    return appended;
  }

  /** Resolves with the id of a pin that is made after this call. @throws (rejects) TidelineError `pin-lost` · `overloaded` · `not-leader` */
  async pin({ views, topics: names, holdsWrites }: Parameters<GroupCalls['pin']>[0]): Promise<string> {
    const topics = await Promise.all(names.map((name) => this.parts.topics.topic(name)));
    const term = await this.parts.terms.current();
    if (term !== this.term && term.hasPredecessor) this.budget.forfeitCredit(this.parts.time.clock.monotonicMs());
    this.term = term;
    if (this.waiting.reduce((sum, { waiters }) => sum + waiters.length, 0) >= WAITING_MAX)
      throw new TidelineError('overloaded', `at most ${WAITING_MAX} requests wait for a moment of busy topics`);
    const own = topics
      .filter((topic) => !isFollowed(topic))
      .map(({ name }) => name)
      .sort();
    // A request whose own topics must stay quiet by themselves would spoil the attempts of requests for other topics.
    const fits = (other: Gathered): boolean =>
      holdsWrites
        ? own.some((name) => other.held.has(name))
        : other.held.size === 0 && isDeepStrictEqual(other.own, own);
    const joined = this.waiting.filter(fits);
    const waiter = Promise.withResolvers<string>();
    const gathered: Gathered = {
      views: new Set([...joined.flatMap((each) => [...each.views]), ...views]),
      topics: [...new Map([...joined.flatMap((each) => each.topics), ...topics].map((it) => [it.name, it])).values()],
      own,
      held: new Set(holdsWrites ? [...joined.flatMap(({ held }) => [...held]), ...own] : []),
      term,
      waiters: [...joined.flatMap(({ waiters }) => waiters), waiter],
    };
    const place = joined.length === 0 ? Infinity : this.waiting.indexOf(joined[0]);
    this.waiting = this.waiting.filter((each) => !joined.includes(each)).toSpliced(place, 0, gathered);
    this.beginDue();
    return waiter.promise;
  }

  close(): void {
    this.cancelWait();
    const error = new TidelineError('shutting-down', 'the coordinator is stopping');
    for (const { waiters } of this.waiting.splice(0)) for (const { reject } of waiters) reject(error);
  }

  /** Returns the time until the requests may have their hold. It is Infinity while another hold is in their way. */
  private leftMsOf(gathered: Gathered): number {
    const needsIntake = hasIntake(gathered);
    const isInTheWay = ({ gathered: other }: Hold): boolean =>
      (needsIntake && hasIntake(other)) || !other.held.isDisjointFrom(gathered.held);
    if (this.running.values().some(isInTheWay)) return Infinity;
    const freeAtMs = Math.max(this.budget.freeAtMs(gathered.held), needsIntake ? this.intakeRestEndMs : -Infinity);
    return freeAtMs - this.parts.time.clock.monotonicMs();
  }

  private readonly beginDue = (): void => {
    for (const gathered of this.waiting) {
      if (this.leftMsOf(gathered) > 0) continue;
      this.waiting = this.waiting.filter((other) => other !== gathered);
      this.attempt(gathered).then(
        (id) => gathered.waiters.forEach(({ resolve }) => resolve(id)),
        (error: unknown) => gathered.waiters.forEach(({ reject }) => reject(error)),
      );
    }
    const leftMs = Math.min(...this.waiting.map((gathered) => this.leftMsOf(gathered)));
    this.cancelWait();
    if (leftMs < Infinity)
      this.cancelWait = this.parts.time.scheduler.after(Math.max(0, Math.ceil(leftMs)), this.beginDue);
  };

  private async attempt(gathered: Gathered): Promise<string> {
    const { time, views } = this.parts;
    const { promise: ended, resolve: open } = Promise.withResolvers<void>();
    const hold: Hold = { id: randomUUID(), gathered, ended, isOver: false, beganMs: null, releases: [], told: null };
    this.running.add(hold);
    if (gathered.held.size > 0) await this.lookAhead(hold);
    hold.beganMs = time.clock.monotonicMs();
    // The reasons name no topic, since the readers who share a hold may not know each other's.
    let failure = 'the writes could not be held in time, because a node is slow or away' as string | null;
    const collected = this.collect(hold).then(
      (reason) => void (failure = reason),
      () => undefined,
    );
    await waitAtMost(time.scheduler, gathered.held.size > 0 ? HELD_MS_MAX : READY_MS_MAX, collected);
    const reason = failure;
    this.end(hold);
    open();
    try {
      if (reason !== null) throw pinLost(reason);
      // A successor may have begun transactions that this coordinator does not know.
      if (!hold.told!.isProven) await gathered.term.confirm();
    } catch (error) {
      if (hold.told !== null) void views.endPins({ ids: [hold.id], topicIds: [] });
      throw error;
    }
    void views.pin({ ...hold.told!, isProven: true });
    return hold.id;
  }

  /**
   * The requests may have waited for a second. So before any write is held, the leaders must show that they answer, and the intake
   * catches up. No write then waits for a node or a database that has stopped meanwhile.
   */
  private async lookAhead(hold: Hold): Promise<void> {
    const { log, views, time } = this.parts;
    const { topics } = hold.gathered;
    const topic = topics.find(isFollowed)?.name;
    const answers = Promise.all([
      ...this.roundsIn(hold),
      barriersOf(log, placesOf(topics), READY_MS_MAX),
      topic && views.drainIntake!({ topic, timeoutMs: READY_MS_MAX, isForwarded: false }),
    ]);
    let isReady = false;
    await waitAtMost(
      time.scheduler,
      READY_MS_MAX,
      answers.then(
        () => (isReady = true),
        () => undefined,
      ),
    );
    if (isReady) return;
    this.end(hold);
    throw pinLost("a partition's leader or PostgreSQL's intake has not answered in time");
  }

  /** Returns the appends that rounds are making to the held topics. */
  private roundsIn({ gathered: { held } }: Hold): Promise<unknown>[] {
    return [...this.appending].flatMap(([appended, names]) => (names.some((name) => held.has(name)) ? appended : []));
  }

  private end(hold: Hold): void {
    const { gathered, beganMs, releases } = hold;
    const { time, noteHeld } = this.parts;
    const nowMs = time.clock.monotonicMs();
    hold.isOver = true;
    this.running.delete(hold);
    for (const release of releases) release().catch(() => undefined);
    if (hasIntake(gathered)) this.intakeRestEndMs = nowMs + INTAKE_REST_MS;
    // The leaders have ended the hold by themselves if this process has stood still.
    const heldMs = Math.min(nowMs - (beganMs ?? nowMs), HELD_MS_MAX);
    this.budget.spend(gathered.held, { heldMs, nowMs });
    noteHeld(gathered.held, heldMs);
    this.beginDue();
  }

  /** Holds the writes, and tells the hosts of the pin. Resolves with null if the pin is proven, or else with the reason. */
  private async collect(hold: Hold): Promise<string | null> {
    const { log, views } = this.parts;
    const { topics, held } = hold.gathered;
    const followed = topics.filter(isFollowed);
    const own = placesOf(topics.filter((topic) => !isFollowed(topic)));
    const places = [...own, ...placesOf(followed)];
    const step = async <Result>(work: Promise<Result>): Promise<Result> => {
      const result = await work;
      if (hold.isOver) throw pinLost('the hold has ended');
      return result;
    };
    await step(Promise.allSettled(this.roundsIn(hold)));
    const ofOwn = await step(
      held.size > 0
        ? Promise.all(own.map((place) => this.holdPartition(hold, place)))
        : barriersOf(log, own, HELD_MS_MAX),
    );
    if (held.size === 0 && ofOwn.some((barrier) => barrier.held !== undefined)) return 'a transaction was under way';
    // The intake comes last, so that the state at which it pauses is one that the database had while the other writes were held.
    if (followed.length > 0) hold.releases.push(() => this.askIntake(hold, followed, 'release'));
    const marks = await step(this.askIntake(hold, followed, 'hold'));
    if (marks.includes(undefined)) return "PostgreSQL's intake is within a transaction or a table's copy";
    const first = [...ofOwn, ...(await step(barriersOf(log, places.slice(own.length), HELD_MS_MAX)))];
    const isWhole = this.dividesNoKafkaTransaction(places, first);
    // The hosts hear of the pin a round trip before any later record can reach them.
    hold.told = { id: hold.id, views: [...hold.gathered.views], cut: cutOf(places, first), isProven: false };
    void views.pin(hold.told);
    const [second, laterMarks] = await Promise.all([
      barriersOf(log, places, HELD_MS_MAX),
      this.askIntake(hold, followed, 'confirm'),
    ]);
    if (!areEqual(first, second) || laterMarks.some((mark, i) => mark !== marks[i]))
      return 'the topics were written while the cluster looked for a moment';
    hold.told = { ...hold.told, isProven: second.every((barrier) => barrier.held === undefined) };
    return isWhole ? null : "a transaction of a Kafka producer was under way in the reads' topics";
  }

  private async holdPartition(hold: Hold, place: CutPlace): Promise<Barrier> {
    const { holds, log } = this.parts;
    // No record has this key, so no append ends the hold.
    const key = randomBytes(16);
    const granted = holds!.hold(place, key, HELD_MS_MAX);
    const release = (): Promise<void> => holds!.release(place, key);
    hold.releases.push(() => granted.then(release, release));
    await granted;
    return (await barriersOf(log, [place], HELD_MS_MAX))[0];
  }

  /** Resolves with each topic's mark, which is undefined unless the intake has paused between two transactions (intake-holds.ts). */
  private askIntake(
    { id }: Hold,
    topics: readonly LogTopic[],
    step: 'hold' | 'confirm' | 'release',
  ): Promise<(string | undefined)[]> {
    const request = { timeoutMs: READY_MS_MAX, isForwarded: false, hold: { id, step } };
    const markOf = async ({ name }: LogTopic): Promise<string | undefined> =>
      (await this.parts.views.drainIntake!({ ...request, topic: name })).mark;
    return Promise.all(topics.map(markOf));
  }

  /**
   * A Kafka producer appends a transaction's records over time, so the cut must end before all open ones. That fails where an acknowledged
   * write lies behind such records, and while a commit has reached only some of its partitions.
   */
  private dividesNoKafkaTransaction(places: readonly CutPlace[], barriers: readonly Barrier[]): boolean {
    const endsBeforeOpen = (barrier: Barrier): boolean => viewOffsetOf(barrier) === stableOffsetOf(barrier);
    const isWhole = ({ state, partitions }: ReturnType<ProducerCoordinator['underWay']>[number]): boolean => {
      const own = barriers.filter((_, i) =>
        partitions.some(({ topicId, partition }) => topicId === places[i].id && partition === places[i].partition),
      );
      return own.every(endsBeforeOpen) && (state !== 'committing' || own.length <= 1);
    };
    return this.parts.producers.underWay().every(isWhole);
  }
}

const hasIntake = ({ topics }: Gathered): boolean => topics.some(isFollowed);
