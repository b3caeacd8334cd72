import { logTopicOf, type ClusterAdmin } from '#command-log';
import { LEVEL_OF, TidelineError, pause, toTidelineError, waitAtMost, logTimeNow } from '#kernel';
import type { FollowedTopic, IntakeSource, SourceClaim, SourceSession } from '#kernel';
import type { IntakeDrainRequest } from '#wire';
import type { TargetParts } from '../intake-target.js';
import { ChangeWriter, type WriterRun } from './change-writer.js';
import { CopyQueue, type CopyingRun } from './copy-queue.js';
import { IntakeHolds } from './intake-holds.js';
import { IntakeLag } from './intake-lag.js';
import { NO_PROGRESS, type IntakeState, type Progress, type TopicState } from './intake-state.js';
import { PostgresTarget, placeBefore } from './postgres-target.js';
import { AWAITS_ROW } from './row-admission.js';
import { RunTopic, type TopicParts } from './run-topic.js';
import { Seals, type SealingRun } from './seals.js';

/** The position is stored and confirmed this often. */
const TICK_MS = 1_000;
const TICKS_PER_INSPECTION = 3;
const INSPECTION_PAUSE_MS = 100;
/** A stream that asks for the time gets an answer after this long, even if the intake is behind. */
const TIME_PATIENCE_MS = 100;

export interface RunParts extends TargetParts, TopicParts {
  readonly source: IntakeSource;
  readonly cluster: Pick<ClusterAdmin, 'controller'>;
  /** Returns what a bound topic follows, given what the state record has. Null leaves the topic out. */
  followsOf(name: string, stored: FollowedTopic | null): FollowedTopic | null;
}

/** Why a run has ended. With `isRefusal`, the source could not be reached or has refused. */
export type RunEnd = { readonly error: TidelineError; readonly isRefusal: boolean } | 'restart' | 'idle';

/** Returns why the source cannot go on from the stored progress, or null if it can. */
const breakOf = (progress: Progress, clusterId: string, claim: SourceClaim, reached: number): string | null => {
  if (progress.position === 0) return 'the intake was starting over';
  if (progress.clusterId !== clusterId) return 'the cluster was restored from a backup';
  const takenBefore = Math.max(reached, (progress.last?.position ?? 0) + 1);
  if (progress.identity !== claim.identity && takenBefore > (claim.forkedAt ?? 0))
    return `the source has failed over, was restored, or is another one${UNDONE}`;
  if (claim.keptFrom === null)
    return 'the source has stopped keeping its changes, because its slot was dropped or has passed max_slot_wal_keep_size';
  if (claim.keptFrom > progress.position) return 'the source has dropped changes that had not arrived';
  return claim.end < Math.max(progress.position, reached) ? RESTORED : null;
};
const UNDONE = ', so transactions that had already arrived may be undone';
const RESTORED = `the source was restored to an earlier state${UNDONE}`;

/**
 * One attempt to follow a source. Any error ends it, and the next run begins at step 1.
 *
 *     1  fence     Read all bookmarks, save the state, and append a skip to each partition. No earlier run can append after that.
 *     2  claim     If the source cannot go on from the stored position, save that, and only then have it keep changes anew.
 *                  A promoted server goes on if it has the slot, and every transaction that has arrived.
 *     3  inspect   A table whose fingerprint has changed is copied, and events have a gap.
 *     4  follow    Append the stream's changes, and seal them between transactions. Each second, store the position that is appended, and only then confirm it.
 *                  Tables are copied beside the stream (table-copy.ts), so the position moves on during a copy.
 *
 * A run reads all bookmarks before its save. If it is overtaken after that save, its skips fail against those of its successor.
 */
export class IntakeRun implements WriterRun, CopyingRun, SealingRun {
  readonly ended: Promise<RunEnd>;
  readonly lag: IntakeLag;
  topics: readonly RunTopic[] = [];
  seals = new Seals(this, 0);
  isFenced = false;
  isOver = false;
  /** The seconds for which the run has followed the source. */
  ticks = 0;
  private resolveEnd!: (end: RunEnd) => void;
  private opened: SourceSession | null = null;
  private following: { readonly writer: ChangeWriter; readonly copies: CopyQueue; readonly holds: IntakeHolds } | null =
    null;
  private byName = new Map<string, RunTopic>();
  /** The question for the source's end that has not been asked yet, and the one before it. */
  private nextEnd: Promise<number> | null = null;
  private lastQuestion: Promise<unknown> = Promise.resolve();
  /** Inspections run one at a time, and callers share the next one. Readers of a stopped topic share one that is delayed. */
  private nextInspection: Promise<void> | null = null;
  private lastInspection: Promise<unknown> = Promise.resolve();
  private delayedInspection: Promise<void> | null = null;
  /** The catalog was found unchanged after the transactions before this position had committed. Without seals, nothing is checked. */
  private checkedPosition = Infinity;

  constructor(
    private readonly parts: RunParts,
    readonly state: IntakeState,
  ) {
    this.lag = new IntakeLag(parts.clock);
    this.ended = new Promise((resolve) => (this.resolveEnd = resolve));
    this.run().catch((error: unknown) => this.fail(error));
  }

  get session(): SourceSession {
    return this.opened!;
  }

  get hasFollowed(): boolean {
    return this.following !== null;
  }

  get isFollowing(): boolean {
    return this.hasFollowed && !this.isOver;
  }

  /** The reason for a wait that may take long; null if there is none. */
  get holdup(): string | null {
    if (this.isOver) return null;
    return this.topics.find(({ target }) => target.holdup)?.target.holdup ?? this.opened?.holdup ?? null;
  }

  topicNamed(name: string): RunTopic | undefined {
    return this.byName.get(name);
  }

  /**
   * Resolves when the topic has every transaction that the source had committed before the call, with the time before which all its records
   * are appended. A caller that only wants a time gets an answer after a moment.
   * @throws (rejects) TidelineError `not-ready`
   */
  async drain(name: string, wanted: number | null): Promise<number> {
    this.assertFollows(name);
    const { writer } = this.following!;
    // The cause of a problem may be gone.
    if (wanted === null && this.byName.get(name)!.isStopped) await this.inspectSoon();
    this.assertFed(name);
    if (wanted === null) await this.untilWhole(this.byName.get(name)!, writer);
    else if (writer.appendedBefore <= wanted)
      await waitAtMost(this.parts.scheduler, TIME_PATIENCE_MS, this.untilEnd(writer));
    this.assertFed(name);
    const { appendedBefore } = writer;
    if (wanted !== null) await this.state.promiseTime(appendedBefore);
    return appendedBefore;
  }

  /**
   * Takes a step of a live query's hold (intake-holds.ts). Resolves with the numbers of the topic's last batches, or with nothing if the
   * topic is not at one state of the database. A confirmation reads those numbers from the log, since a later run may have taken over.
   * @throws (rejects) TidelineError `not-ready`
   */
  async hold(name: string, { id, step }: NonNullable<IntakeDrainRequest['hold']>): Promise<string | undefined> {
    this.assertFollows(name);
    const [{ holds }, topic] = [this.following!, this.byName.get(name)!];
    const { target } = topic;
    if (step === 'release') return void holds.release(id);
    if (step === 'confirm') return (await PostgresTarget.read(this.parts, target.topic)).sequences.join();
    const isHeld = target.hasSeals && (await holds.hold(id));
    return isHeld && !topic.lacksChanges && !target.isUnsealed.includes(true) ? target.sequences.join() : undefined;
  }

  async caughtUp(): Promise<number> {
    // The writer refuses its oldest waiters while many readers wait, and that must not end a long copy.
    for (;;) {
      try {
        return await this.untilEnd(this.following!.writer);
      } catch (error) {
        if (this.isOver) throw error;
        await pause(this.parts.scheduler, INSPECTION_PAUSE_MS);
      }
    }
  }

  copySoon(): void {
    this.parts.scheduler.defer(() => this.following?.copies.wake());
  }

  /** Restarts the run if an origin has changed. Callers share the next inspection, and never one that is under way. */
  inspect(): Promise<void> {
    if (this.nextInspection !== null) return this.nextInspection;
    const inspected = this.lastInspection.then(async () => {
      this.nextInspection = null;
      const inspections = await this.session.inspect();
      for (const topic of this.topics) {
        const now = inspections.get(topic.follows.name)!;
        if (now.fingerprint === topic.inspection.fingerprint && now.problem === topic.inspection.problem)
          topic.inspected(now);
        else this.restart();
      }
    });
    this.lastInspection = inspected.catch((error: unknown) => this.fail(error));
    return (this.nextInspection = inspected);
  }

  /**
   * One transaction may rewrite a table, which logs no rows, and update another. Without this check, views would show the update beside the
   * old rows. @throws (rejects) if the run has ended, as it does for such a migration
   */
  async checkCatalog(position: number): Promise<void> {
    if (position > this.checkedPosition && !(await this.session.isInspected())) await this.inspect();
    if (this.isOver) throw new TidelineError('not-ready', 'the intake is starting again');
    this.checkedPosition = Math.max(this.checkedPosition, position);
  }

  diverged(): void {
    this.startOver(RESTORED);
  }

  startOver(reason: string): void {
    if (this.isOver) return;
    this.parts.say(`all tables are copied again: ${reason}`);
    this.state.startOver(reason);
    this.end(
      this.state.save().then(
        () => 'restart',
        (error: unknown) => ({ error: toTidelineError(error), isRefusal: false }),
      ),
    );
  }

  restart(): void {
    this.end('restart');
  }

  fail(error: unknown): void {
    this.end({ error: toTidelineError(error), isRefusal: false });
  }

  private end(end: RunEnd | Promise<RunEnd>): void {
    if (this.isOver) return;
    this.isOver = true;
    this.following?.writer.close(new TidelineError('not-ready', 'the intake is starting again'));
    this.opened?.close();
    for (const { target } of this.topics) target.close();
    void Promise.resolve(end).then(this.resolveEnd);
  }

  /** @throws TidelineError `not-ready` until the run has the topic, and the source gives its changes or has told why not */
  assertFollows(name: string): void {
    if (!this.isFollowing) throw new TidelineError('not-ready', 'the intake is starting');
    if (!this.byName.has(name))
      throw new TidelineError('not-ready', `the node that runs the intake has no declaration of topic ${name}`);
  }

  private assertFed(name: string): void {
    this.assertFollows(name);
    const { refusal } = this.byName.get(name)!;
    if (refusal !== null) throw refusal;
  }

  private async untilWhole({ admission, follows }: RunTopic, writer: ChangeWriter): Promise<void> {
    if (admission === null) await this.untilEnd(writer);
    else if (!(await admission.untilWhole(() => this.untilEnd(writer))))
      throw new TidelineError('not-ready', `topic ${follows.name} ${AWAITS_ROW}`);
  }

  /** Resolves with the stream's position. Callers share the next question, and never one that is under way, whose answer may be older than their call. */
  private untilEnd(writer: ChangeWriter): Promise<number> {
    if (this.nextEnd !== null) return this.nextEnd;
    const answered = this.lastQuestion.then(async () => {
      this.nextEnd = null;
      const askedAt = logTimeNow(this.parts.clock);
      const { receivedPosition } = writer;
      const end = await this.session.end();
      // The round that the reader waits for then needs no question of its own.
      if (end.isInspected) this.checkedPosition = Math.max(this.checkedPosition, receivedPosition);
      return { ...end, askedAt };
    });
    this.lastQuestion = answered.catch((error: unknown) => this.fail(error));
    return (this.nextEnd = answered.then(async ({ position, isInspected, askedAt }) => {
      await writer.until(position);
      // The stream comes first, since a truncation in it explains the new files that the inspection finds.
      if (!isInspected) await this.inspect();
      writer.passTime(askedAt);
      return writer.appended.position;
    }));
  }

  private async run(): Promise<void> {
    const { state, parts } = this;
    const clusterId = await this.fence();
    if (this.isOver) return;
    this.isFenced = true;
    if (this.topics.length === 0 && state.progress.identity === null) return this.end('idle');
    const session = (this.opened = parts.source.open(
      this.topics.map(({ stored }) => ({ ...stored })),
      clusterId,
    ));
    void session.ended.then((error) => this.end({ error: toTidelineError(error), isRefusal: !this.hasFollowed }));
    const claim = await this.asked(session.claim(state.progress.identity));
    if (this.topics.length === 0) return this.release();
    const inspections = await this.asked(session.inspect());
    const keptFrom = await this.keptFrom(claim, clusterId);
    for (const topic of this.topics) topic.begin(inspections.get(topic.follows.name)!);
    await state.save();
    if (this.isOver) return;
    // An earlier run may have ended between its last batches and their seals.
    this.seals = new Seals(this, claim.end);
    if (this.topics[0].target.hasSeals) this.checkedPosition = state.progress.position;
    await this.seals.seal(state.progress.position);
    if (this.isOver) return;
    // The stream begins where the source does, so that it gives the stored last transaction again if it still has that.
    const writer = new ChangeWriter(this, parts, { ...state.progress, keptFrom }, (sink) =>
      session.stream({ from: keptFrom, confirmed: keptFrom }, sink),
    );
    writer.passTime(state.progress.timeMin ?? 0);
    const holds = new IntakeHolds(writer, () => this.untilEnd(writer), parts);
    this.following = { writer, copies: new CopyQueue(this, writer, parts), holds };
    await this.follow(this.following);
  }

  /** Ends the run as refused if the source's call fails. */
  private asked<Answer>(call: Promise<Answer>): Promise<Answer> {
    return call.catch((thrown: unknown) => {
      this.end({ error: toTidelineError(thrown), isRefusal: true });
      throw thrown;
    });
  }

  /** Returns the cluster's id. */
  private async fence(): Promise<string> {
    const { state, parts } = this;
    // This node's own description may lack a topic that the state has, whose events would then be passed over.
    const { clusterId, topics, level } = await parts.cluster.controller.describe();
    const bound = topics.flatMap((topic) => {
      const [{ group }] = topic.partitions;
      const known = state.topics.find((each) => each.group === group);
      const follows = topic.intake === parts.source.kind ? parts.followsOf(topic.name, known?.follows ?? null) : null;
      const stored: TopicState | null = follows && { group, fingerprint: null, from: 0, gap: null, ...known, follows };
      return stored === null ? [] : { stored, topic: logTopicOf(clusterId, topic) };
    });
    this.topics = await Promise.all(
      bound.map(
        async ({ stored, topic }) => new RunTopic(this, parts, stored, await PostgresTarget.read(parts, topic)),
      ),
    );
    this.byName = new Map(this.topics.map((topic) => [topic.follows.name, topic]));
    state.topics = bound.map(({ stored }) => stored);
    for (const { stored, target } of this.topics)
      if (target.isBehind(state.progress.sequences[stored.group])) state.miss(stored, 'its log has lost records');
    const sequences = Object.fromEntries(this.topics.map(({ stored, target }) => [stored.group, target.sequences]));
    state.progress = { ...state.progress, sequences };
    if (this.isOver) return clusterId;
    await state.save();
    const isRestored = state.progress.position > 0 && state.progress.clusterId !== clusterId;
    const fence = async ({ target, lacksRows, stored: { follows, fingerprint } }: RunTopic): Promise<void> => {
      const isTable = follows.kind === 'table';
      target.hasSeals = level >= LEVEL_OF.wholeCuts;
      target.hasLackFlags = level >= LEVEL_OF.lackingRows;
      await target.fence({ isTable });
      await target.correctLackFlags(lacksRows);
      // The views learn of it now, since the source may be away for long.
      if (isRestored || (isTable && fingerprint === null)) await target.unseal();
    };
    await Promise.all(this.topics.map(fence));
    return clusterId;
  }

  private async release(): Promise<void> {
    await this.asked(this.session.release());
    this.state.progress = NO_PROGRESS;
    await this.state.save();
    this.parts.say('no topic follows the source any more, and it keeps nothing for this cluster');
    this.end('idle');
  }

  /** Returns the position from which the source has all transactions. It is at most the stored one. */
  private async keptFrom(claim: SourceClaim, clusterId: string): Promise<number> {
    const { state, parts, topics } = this;
    const reached = Math.max(...topics.map(({ target }) => target.reached.position));
    const { identity, forkedAt, keptFrom } = claim;
    // The stored position also moves without a transaction, so it may be beyond the fork although nothing is lost.
    const progress = { ...state.progress, position: Math.min(state.progress.position, forkedAt ?? Infinity) };
    const reason = breakOf(progress, clusterId, claim, reached);
    if (reason === null) {
      state.progress = { ...progress, identity };
      return Math.max(keptFrom!, Math.min(progress.skippedTo ?? 0, progress.position));
    }
    if (state.progress.position > 0) parts.say(`all tables are copied again: ${reason}`);
    state.startOver(reason);
    // The events after a fork are new to the topics, and nobody could send them again.
    const kept = forkedAt === null || keptFrom === null ? null : Math.max(forkedAt, keptFrom);
    // A new slot must be known as ours before it exists. With a kept one, a later run needs the former identity to find the fork again.
    state.progress = { ...state.progress, clusterId, ...(kept === null && { identity }) };
    await state.save();
    const position = kept ?? (await this.asked(this.session.renew()));
    await Promise.all(topics.map(({ target }) => target.skip(placeBefore(position, logTimeNow(parts.clock)))));
    state.progress = { ...state.progress, identity, position, skippedTo: kept ?? undefined };
    return position;
  }

  private async follow({ writer, copies }: NonNullable<IntakeRun['following']>): Promise<void> {
    const { state, session, parts } = this;
    while (!this.isOver) {
      copies.wake();
      this.lag.note(await session.figures(), writer);
      await pause(parts.scheduler, TICK_MS);
      if (this.isOver) return;
      if (writer.appended.position > state.progress.position) {
        state.progress = { ...state.progress, ...writer.appended };
        await state.save();
      }
      writer.confirm(state.storedPosition);
      if (++this.ticks % TICKS_PER_INSPECTION === 0) await this.inspect();
    }
  }

  /** Callers share the next inspection, and there are at most ten a second. */
  private inspectSoon(): Promise<void> {
    return (this.delayedInspection ??= pause(this.parts.scheduler, INSPECTION_PAUSE_MS).then(() => {
      this.delayedInspection = null;
      return this.inspect();
    }));
  }
}
