import type { TidelineError } from '#kernel';
import type { Answer } from './answer.js';
import { outsideRuns, withinRun, type Run } from './current-run.js';
import { followedReads, type FollowedRead, type ViewReads } from './followed-reads.js';
import { momentOf, type AnswerTimes } from './moments.js';
import type { Pin } from './pins.js';
import type { Follower, SharedWatch, SharedWatches } from './shared-watches.js';

/** A live query, as its runs see it. */
export interface RunOwner extends Follower {
  /** The watches that the query has joined. */
  readonly watches: Set<SharedWatch>;
  /** The tick at which it was subscribed. It uses no answer that was asked for earlier. */
  readonly subscribedAt: number;
  changed(): void;
}

/** An answer that a run has taken, and the watch that follows it. */
export interface TakenAnswer {
  readonly answer: Answer;
  readonly watch: SharedWatch;
}

const keyOf = ({ view, name }: FollowedRead): string => `${view} ${name}`;

/**
 * One call of a live query's function, and its answers. A read that the run repeats, or has fetched ahead, keeps its first answer.
 *
 *     ahead: answers may be fetched ──► running ──► returned ──► followed: a change of an answer causes the next run ──► dropped
 */
export class LiveRun implements Run {
  readonly of = 'live';
  stage: 'ahead' | 'running' | 'returned' | 'followed' | 'dropped' = 'ahead';
  /** The answers that the function has asked for. Until it returns, also those that were only fetched ahead. */
  readonly taken = new Set<TakenAnswer>();
  /** The pin at which the run reads the views that this has. `LiveQuery.prepare` sets it before the first read. */
  pin: Pin | null = null;
  /** Called by `drop`. `LiveQuery.call` sets it, so that its timer ends with the query. */
  whenDropped: (() => void) | null = null;
  /** The view of a read that was not answered when the function returned. */
  unawaitedView: string | null = null;
  private readonly byClient = new Map<SharedWatches, Map<string, TakenAnswer>>();
  /** The answers that the function has asked for, and whether it has got each before it returned. */
  private readonly used = new Map<TakenAnswer, boolean>();
  private readonly unanswered = new Set<FollowedRead>();
  /** The answers for which a hold on level 8 is known to have lasted. */
  private readonly confirmed = new Set<Answer>();

  constructor(private readonly owner: RunOwner) {}

  /** The error of a read that has failed for a reason that passes. The function's outcome then tells nothing, even if it has caught it. */
  get passingFailure(): { readonly view: string; readonly error: TidelineError } | null {
    for (const { answer, watch } of this.taken)
      if (answer.passingFailure !== null) return { view: watch.view, error: answer.passingFailure };
    return null;
  }

  get isRunning(): boolean {
    return this.stage === 'running';
  }

  get awaitsRead(): boolean {
    return this.unanswered.size > 0;
  }

  get outdated(): TakenAnswer[] {
    return [...this.taken].filter(({ answer }) => answer.isOutdated);
  }

  reads(watch: SharedWatch): boolean {
    return this.stage !== 'dropped' && [...this.taken].some((taken) => taken.watch === watch);
  }

  changed(): void {
    if (this.stage === 'followed') this.owner.changed();
  }

  /** Makes the reads of an earlier run, all at once. */
  async fetchAhead(earlier: LiveRun): Promise<void> {
    const fetch = async ({ answer, watch }: TakenAnswer): Promise<void> =>
      (await this.take(watch.watches, answer.read))?.answer.settled;
    await Promise.all(Array.from(earlier.taken, fetch));
  }

  async call<Result>(read: () => Result): Promise<Awaited<Result>> {
    this.stage = 'running';
    try {
      return await withinRun(this, read);
    } finally {
      if (this.stage === 'running') this.stage = 'returned';
      for (const { view } of this.unanswered) this.unawaitedView = view;
      for (const taken of this.taken) if (!this.used.has(taken)) this.giveBack(taken);
    }
  }

  /** Resolves with a tick by which all answers have held together, at a moment from `notBefore` on, or with null if none is proven. */
  async moment(notBefore: number): Promise<number | null> {
    const all = [...this.taken].filter((taken) => this.stage === 'ahead' || this.used.get(taken));
    const pinned = all.flatMap(({ answer }) => (answer.pin === null ? [] : answer));
    if (this.pin?.hold !== undefined && !pinned.every((answer) => this.confirmed.has(answer))) {
      if (!(await this.pin.hold.confirm())) return null;
      for (const answer of pinned) this.confirmed.add(answer);
    }
    const counted = all.filter(({ answer }) => answer.pin === null);
    // The answers at one pin are of one state, so they count as a single answer.
    const answers: AnswerTimes[] = [...counted.map(({ answer }) => answer), ...(pinned.length > 0 ? [this.pin!] : [])];
    const known = momentOf(answers, notBefore);
    if (known !== null) return known;
    // No proof can help an answer that a change has concerned first.
    const lost = counted.flatMap(({ answer }) => (answer.isOutdated && answer.held === null ? answer : []));
    if (momentOf(lost, notBefore) === null) return null;
    const groups = Array.from(new Set(counted.map(({ watch }) => watch)), (watch) => ({
      watch,
      current: counted.flatMap((it) => (it.watch === watch && !it.answer.isOutdated ? it.answer : [])),
    }));
    await Promise.all(
      groups.map(async ({ watch, current }) => current.length > 0 && watch.stream?.proofs.prove(current)),
    );
    // No moment is later than the end of the first span, so the other answers must have held by then.
    const latest = answers.reduce((min, { held, askedAt }) => Math.min(min, held?.until ?? askedAt), Infinity);
    for (const { watch, current } of groups) watch.stream?.recent.extendBack(current, latest);
    return momentOf(answers, notBefore);
  }

  /** Stops following the reads. `taken` stays, so that a later run can fetch them ahead. */
  drop(): void {
    this.stage = 'dropped';
    this.whenDropped?.();
    this.pin?.hold?.release();
    for (const taken of this.taken) this.stopUsing(taken);
  }

  /** Returns a client's reads for this run. */
  readsOf(watches: SharedWatches): ViewReads {
    return followedReads((read) => outsideRuns(() => this.answer(watches, read)) as never);
  }

  private async answer(watches: SharedWatches, read: FollowedRead): Promise<unknown> {
    this.unanswered.add(read);
    const taken = await this.take(watches, read);
    if (taken === null) return read.ask(watches.parts.reader, () => undefined);
    this.used.set(taken, this.used.get(taken) ?? false);
    await taken.answer.settled;
    this.unanswered.delete(read);
    if (this.stage === 'running') this.used.set(taken, true);
    return taken.answer.copy();
  }

  /** Opens the view's watch first, so that no change is missed. Resolves with null if the run has no use for answers any more. */
  private async take(watches: SharedWatches, read: FollowedRead): Promise<TakenAnswer | null> {
    const { owner } = this;
    const byKey = this.byClient.get(watches) ?? new Map<string, TakenAnswer>();
    this.byClient.set(watches, byKey);
    while (this.stage === 'ahead' || this.stage === 'running') {
      const earlier = byKey.get(keyOf(read));
      if (earlier !== undefined) return earlier;
      const watch = watches.of(read.view, read.fields);
      watch.join(owner);
      owner.watches.add(watch);
      if (watch.opening !== null) {
        await watch.opening;
        continue;
      }
      const pin = this.pin !== null && watch.isAt(this.pin) ? this.pin : null;
      const taken = { answer: watch.answerTo(read, owner.subscribedAt, pin), watch };
      taken.answer.users.add(this);
      this.taken.add(taken);
      byKey.set(keyOf(read), taken);
      return taken;
    }
    return null;
  }

  private giveBack(taken: TakenAnswer): void {
    this.taken.delete(taken);
    this.stopUsing(taken);
  }

  private stopUsing({ answer, watch }: TakenAnswer): void {
    if (answer.users.delete(this) && answer.users.size === 0) watch.forget(answer);
  }
}
