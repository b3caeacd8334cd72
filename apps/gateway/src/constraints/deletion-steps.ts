import type { DeletedMany } from '#api';
import { COMMANDS_MAX, TidelineError, isTidelineError, pause, randomBelow, toTidelineError, type Rng } from '#kernel';
import { KEY_FIELD, rangeOfRows, type RangeCondition } from '#views';
import type { RecordInput } from '#wire';
import type { User } from '../access/user.js';
import type { GatewayLimits, GatewayTime } from '../service/gateway-options.js';
import { randomIdempotencyKey } from '../service/writes/long-transactions.js';
import type { TopicCondition, WriteOutcome } from '../transactions/transaction-request.js';
import type { ConstrainedCommits } from './constrained-commits.js';
import { DeletionWalk, type DeletionWalkParts, type WalkedRow } from './deletion-walk.js';
import { DependentCounts, refusalFor, type Dependent } from './dependents.js';
import { DoomedRows, nameOfRow, type DeletionTarget, type DoomedRow, type ReadRow } from './doomed-rows.js';

/** Reads of a round's partitions wait for it, so a step is well below the limit of a transaction. */
export const STEP_ROWS = 1000;
const RANGE_KEYS_MAX = 4000;
const PAUSE_MS_MAX = 50;

export interface DeletionStepsParts extends DeletionWalkParts {
  readonly commits: ConstrainedCommits;
  readonly limits: GatewayLimits;
  readonly time: GatewayTime;
  readonly rng: Rng;
}

export interface SteppedDeletion extends DeletionTarget {
  readonly user: User;
  /** The record in whose name the rows are deleted. They get its trace, as the rows of a cascade get that of their parent's deletion. */
  readonly cause: RecordInput;
  /** Erases the rows, and does not merely delete them. */
  readonly erases?: boolean;
  /** Leaves out the rows of all other topics. */
  readonly only?: ReadonlySet<string>;
  /** Called before each step. It throws to end the deletion. */
  check(): void;
  /** Called after each step with its writes. */
  report?(progress: DeletedMany, writes: readonly WriteOutcome[]): void;
}

type Groups = readonly (readonly WalkedRow[])[];

/** Returns the conditions that these rows are unchanged. A range holds far more of them than the conditions of a request. */
const rangesOf = (rows: readonly ReadRow[]): RangeCondition[] =>
  [...new Set(rows.map(({ topic }) => topic))].flatMap((topic) => {
    const own = rows.filter((row) => row.topic === topic);
    return Array.from({ length: Math.ceil(own.length / RANGE_KEYS_MAX) }, (_, i) => {
      const part = own.slice(i * RANGE_KEYS_MAX, (i + 1) * RANGE_KEYS_MAX);
      return rangeOfRows(topic, { where: { [KEY_FIELD]: part.map(({ key }) => key.toString()) } }, part);
    });
  });

/**
 * Deletes the matches of a query and all rows below them, in transactions of a bounded size:
 *
 *  1. The walk gives each row before the entries that it names.
 *  2. A step reads its rows again, and their parents up to a match of the query. It leaves out the rows that are no longer doomed.
 *  3. The step commits only if all those are unchanged. It is an ordinary deletion, whose cascade takes the rows that were added meanwhile.
 *
 * So every constraint holds after each step, whatever other writers do. Nothing is stored, and a repetition finds what is left.
 */
export class DeletionSteps {
  private deleted = 0;
  private readonly dependents: DependentCounts;
  private steps = 0;
  /** The error of a row that has gained too many dependents since the walk has passed. */
  private obstacle: TidelineError | null = null;
  /** The rows above those of the last step, if it has committed. The next step in a chain needs them again, and its commit checks them. */
  private above: readonly ReadRow[] = [];

  constructor(
    private readonly parts: DeletionStepsParts,
    private readonly deletion: SteppedDeletion,
  ) {
    this.dependents = new DependentCounts(deletion.user);
  }

  /** @throws (rejects) TidelineError `missing-parent` · errors of a transaction. The outcome is `rejected` only if no step has committed. */
  async run(): Promise<DeletedMany> {
    try {
      for (;;) {
        const before = this.steps;
        const obstacle = await this.walk();
        if (obstacle === null) return this.progress;
        if (before === this.steps) throw obstacle;
      }
    } catch (thrown) {
      if (this.steps === 0) throw thrown;
      const { code, message, details } = toTidelineError(thrown);
      throw new TidelineError(
        code,
        `some rows are deleted, and the same call would go on, but a step has failed: ${message}`,
        {
          outcome: 'unknown',
          cause: thrown,
          details: { ...details, ...this.progress },
        },
      );
    }
  }

  private get progress(): DeletedMany {
    return { deleted: this.deleted, dependents: this.dependents.list };
  }

  /** Resolves with an error that another walk may get past, or with null if all is deleted. */
  private async walk(): Promise<TidelineError | null> {
    const { user, only } = this.deletion;
    let [groups, rows] = [[] as (readonly WalkedRow[])[], 0];
    this.obstacle = null;
    await new DeletionWalk(this.parts, this.deletion, async (group) => {
      const [{ reference, topic, key }] = group;
      if (reference?.onDelete === 'refuse') throw refusalFor(user, { reference, key });
      if (only?.has(topic) === false) return;
      groups.push(group.map(({ value: _value, ...row }) => row));
      if ((rows += group.length) < STEP_ROWS) return;
      await this.commitAll(groups);
      [groups, rows] = [[], 0];
    }).run();
    if (groups.length > 0) await this.commitAll(groups);
    return this.obstacle;
  }

  /** Commits the groups in one step. If that is too large, or one of its rows has changed, it tries the halves. */
  private async commitAll(groups: Groups): Promise<void> {
    const { time, limits, rng } = this.parts;
    const deadlineMs = time.clock.monotonicMs() + limits.writeTimeoutMs;
    for (;;) {
      this.deletion.check();
      try {
        return await this.commit(groups.flat());
      } catch (thrown) {
        const isChanged = isTidelineError(thrown, 'condition-failed');
        const error = toTidelineError(thrown);
        if (!isChanged && error.code !== 'request-too-large') throw error;
        if (groups.length > 1) break;
        if (!isChanged) return void (this.obstacle ??= groups[0].length > 1 ? largeCircle(error) : error);
        if (time.clock.monotonicMs() >= deadlineMs) throw keptChanging(this.deletion.topic);
        await pause(time.scheduler, randomBelow(rng, PAUSE_MS_MAX));
      }
    }
    const half = Math.ceil(groups.length / 2);
    await this.commitAll(groups.slice(0, half));
    await this.commitAll(groups.slice(half));
  }

  private async commit(walked: readonly WalkedRow[]): Promise<void> {
    const { commits, limits, time, rng } = this.parts;
    const { user, cause, erases } = this.deletion;
    const { deleted, nulled, guarded, above } = await this.decide(walked);
    if (guarded.length === 0) return;
    const deadlineMs = time.clock.monotonicMs() + limits.writeTimeoutMs;
    let cascaded: readonly Dependent[] = [];
    const { writes } = await commits.commit(user, {
      request: {
        conditions: guarded.map(({ topic, key, offset }): TopicCondition => ({
          topic,
          key,
          condition: { kind: 'offset', offset },
        })),
        ranges: rangesOf(above),
        writes: await Promise.all(deleted.map((row) => commits.deletionOf(user, row, cause, erases))),
        consumed: null,
        idempotencyKey: randomIdempotencyKey(rng),
        retryForMs: limits.writeTimeoutMs,
      },
      digest: '',
      kind: 'transaction',
      leftMs: () => Math.max(1, Math.ceil(deadlineMs - time.clock.monotonicMs())),
      step: { cause, nulled, note: (rows) => (cascaded = rows) },
    });
    this.steps++;
    this.above = above;
    for (const { reference, key } of deleted)
      if (reference === null) this.deleted++;
      else this.dependents.add({ reference, key });
    for (const row of cascaded) this.dependents.add(row);
    this.deletion.report?.(this.progress, writes);
  }

  /** Reads the rows of a step again. Returns what it still has to write, and the rows on which that depends. */
  private async decide(
    walked: readonly WalkedRow[],
  ): Promise<{ deleted: DoomedRow[]; nulled: Dependent[]; guarded: ReadRow[]; above: ReadRow[] }> {
    const rows = new DoomedRows(this.parts, this.deletion);
    const read = await Promise.all(walked.map((row) => rows.read(row)));
    rows.assume(this.above);
    this.above = [];
    const stepped = walked.flatMap(({ reference }, i) => {
      const row = read[i];
      const subject = reference?.onDelete === 'null' ? row?.parents.get(reference) : row;
      return row && subject ? { row, reference, subject } : [];
    });
    const doomed = await rows.among(stepped.map(({ subject }) => subject));
    const deleted = new Map<string, DoomedRow>();
    const nulled: Dependent[] = [];
    const guarded = new Map<string, ReadRow>();
    for (const { row, reference, subject } of stepped) {
      if (!doomed.has(nameOfRow(subject))) continue;
      guarded.set(nameOfRow(row), row);
      if (reference?.onDelete === 'null') nulled.push({ reference, key: row.key });
      else deleted.set(nameOfRow(row), doomed.get(nameOfRow(row))!);
    }
    const above = [...doomed.values()].filter((row) => !guarded.has(nameOfRow(row)));
    return { deleted: [...deleted.values()], nulled, guarded: [...guarded.values()], above };
  }
}

const largeCircle = ({ details }: TidelineError): TidelineError =>
  new TidelineError(
    'request-too-large',
    `rows that name each other in a circle must be deleted together, and these are too many for a transaction of ${COMMANDS_MAX} writes: change one of them so that the circle opens`,
    { details: { limit: details['limit'] } },
  );

const keptChanging = (topic: string): TidelineError =>
  new TidelineError(
    'timeout',
    `other writers have kept changing a row that the deletion in topic ${topic} depends on`,
    {
      outcome: 'rejected',
    },
  );
