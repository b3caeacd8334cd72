import { viewOffsetOf, type AppendResult, type CommandLog, type Target } from '#command-log';
import type { TransactionPlace } from '#groups';
import {
  COMMANDS_MAX,
  TidelineError,
  waitsFor,
  asOffset,
  isTidelineError,
  newCountIn,
  pause,
  logTimeNow,
  type TransactionMarker,
} from '#kernel';
import type { ApplyResult, KeyCommand } from '#maps';
import type { CheckedPart, ReadPoint, ViewQuery } from '#views';
import { CHECK_IF, encodeCondition, encodeRound, type RecordInput } from '#wire';
import type { GatewayLimits, GatewayTime } from '../service/gateway-options.js';
import { rejectionOf } from '../service/records/commands.js';
import type { PlannedPart } from './round-plan.js';
import { commandFailed, conditionFailed } from './transaction-checks.js';

export interface RoundPartitionsParts {
  readonly log: CommandLog;
  readonly views: Pick<ViewQuery, 'readCommands' | 'readCommandsNow' | 'tryWrites' | 'checkRanges'>;
  readonly limits: GatewayLimits;
  readonly time: GatewayTime;
}

/** The pause before a partition that has failed gets another round. */
const FAILED_PAUSE_MS = 20;

const targetOf = ({ topic, topicId: id, partition }: TransactionPlace): Target => ({ topic, id, partition });

const commandsOf = ({ conditions }: PlannedPart): KeyCommand[] =>
  conditions.map(({ key, condition }) => ({ key, name: CHECK_IF, args: [encodeCondition(condition)] }));

/** Returns the error of a part's first condition that does not hold, or null. The results of its commands begin at `start`. */
const failureOf = ({ conditions }: PlannedPart, results: readonly ApplyResult[], start = 0): TidelineError | null => {
  let failure: TidelineError | null = null;
  for (const [i, condition] of conditions.entries()) {
    const found = results[start + i];
    if (found.value?.tag !== 'integer') throw rejectionOf(found);
    if (found.value.value >= 0) failure ??= conditionFailed(condition, Number(found.value.value));
  }
  return failure;
};

/** The ranges of a part and its first failed condition, read at one position, or the error by which no host reads those ranges. */
export type RangesRead = (CheckedPart & { readonly failure: TidelineError | null }) | TidelineError;

/** Runs the steps of a round in the log and the view of one partition. */
export class RoundPartitions {
  constructor(private readonly parts: RoundPartitionsParts) {}

  /** Returns the point of a linearizable read. @throws (rejects) `transaction-open` while a Kafka transaction has records there … */
  async present(place: TransactionPlace, timeoutMs: number): Promise<ReadPoint> {
    const barrier = await this.parts.log.barrier(targetOf(place), { timeoutMs });
    const open = barrier.held?.transaction;
    if (open === undefined || open.isRound) return { offset: viewOffsetOf(barrier), time: barrier.time };
    throw waitsFor(place, open);
  }

  /** Returns the point at which the view stops while the appended records are open. */
  before({ firstOffset, logTime }: AppendResult): ReadPoint {
    return { offset: asOffset(firstOffset - 1), time: logTime };
  }

  /**
   * Returns for each part the error of its first condition that does not hold, or null. A part is checked at one position of the view, so
   * one with ranges is left to `readRanges`.
   */
  async check(parts: readonly PlannedPart[], at: ReadPoint, timeoutMs: number): Promise<(TidelineError | null)[]> {
    const pages: PlannedPart[][] = [];
    let room = 0;
    for (const part of parts) {
      if (pages.length === 0 || part.conditions.length > room) {
        pages.push([]);
        room = COMMANDS_MAX;
      }
      room -= part.conditions.length;
      pages.at(-1)!.push(part);
    }
    return (await Promise.all(pages.map((page) => this.checkPage(page, at, timeoutMs)))).flat();
  }

  /** Reads the parts that have ranges. A query that no index serves fails only its own part, and indexes that are being built no other. */
  async readRanges(
    parts: readonly PlannedPart[],
    at: ReadPoint,
    timeoutMs: number,
  ): Promise<ReadonlyMap<PlannedPart, RangesRead>> {
    const ranged = parts.filter(({ ranges }) => ranges.size > 0);
    const read = new Map<PlannedPart, RangesRead>();
    const ask = async (asked: readonly PlannedPart[]): Promise<void> => {
      const [{ place, partitions }] = parts;
      const last = asked.at(-1)!;
      const wanted = new Set(asked);
      const sent = parts.slice(0, parts.indexOf(last) + 1);
      try {
        const answer = await this.parts.views.checkRanges({
          view: place.topic,
          partition: place.partition,
          at: { ...at, partitions },
          timeoutMs,
          parts: sent.map((part) => ({
            commands: wanted.has(part) ? commandsOf(part) : [],
            ranges: wanted.has(part) ? [...part.ranges.values()] : [],
            records: part === last ? [] : part.records,
          })),
        });
        for (const [i, { results, ...checked }] of answer.parts.entries())
          if (wanted.has(sent[i])) read.set(sent[i], { ...checked, failure: failureOf(sent[i], results) });
      } catch (error) {
        if (!isTidelineError(error, 'no-index') && !isTidelineError(error, 'not-ready')) throw error;
        if (asked.length === 1 || error.code === 'not-ready') return asked.forEach((part) => read.set(part, error));
        const half = asked.length >> 1;
        await Promise.all([ask(asked.slice(0, half)), ask(asked.slice(half))]);
      }
    };
    await ask(ranged);
    return read;
  }

  /**
   * Tries the records of the parts in their order. Returns the parts that need a trial and do not pass it. One that also fails without the
   * others has its error. Any other has null, because the earlier parts may never commit.
   */
  async tryCommands(
    parts: readonly PlannedPart[],
    at: ReadPoint,
    timeoutMs: number,
  ): Promise<ReadonlyMap<PlannedPart, TidelineError | null>> {
    const { topic, partition } = parts[0].place;
    const failuresOf = async (runs: readonly RecordInput[][]) =>
      (await this.parts.views.tryWrites({ view: topic, partition, at, runs, timeoutMs })).failures;
    const owners = parts.flatMap((part) => part.records.map(() => part));
    const [inOrder] = await failuresOf([parts.flatMap(({ records }) => records)]);
    const failing = [...new Set(inOrder.map(({ index }) => owners[index]))].filter(({ needsTrial }) => needsTrial);
    if (failing.length === 0) return new Map();
    const alone = parts.length === 1 ? [inOrder] : await failuresOf(failing.map(({ records }) => records));
    return new Map(
      failing.map((part, i) => {
        const first = alone[i].at(0);
        return [part, first ? commandFailed({ topic, record: part.records[first.index] }, first) : null];
      }),
    );
  }

  append(
    parts: readonly PlannedPart[],
    round: Pick<TransactionMarker, 'producerId' | 'number'>,
    timeoutMs: number,
  ): Promise<AppendResult> {
    const { log, limits, time } = this.parts;
    const records = parts.flatMap((part) => part.records);
    const batches = encodeRound(records, round, {
      createTime: logTimeNow(time.clock),
      batchBytesMax: limits.batchBytesMax,
    });
    return log.append(targetOf(parts[0].place), batches, { timeoutMs, partitions: parts[0].partitions });
  }

  /** Resolves when a partition that has failed is worth another round, or at the time limit of a read. It never rejects. */
  async recovery(place: TransactionPlace, error: TidelineError, isRead: boolean): Promise<void> {
    const { log, views, limits, time } = this.parts;
    const { topic: view, partition } = place;
    const timeoutMs = limits.readTimeoutMs;
    const probe = async (): Promise<void> => {
      const count = newCountIn(error);
      if (count !== null) await log.untilPartitions?.(view, count, timeoutMs);
      const at = await this.present(place, timeoutMs);
      if (isRead) await views.readCommands({ view, partition, at, commands: [], timeoutMs });
    };
    await Promise.allSettled([probe(), pause(time.scheduler, FAILED_PAUSE_MS)]);
  }

  private async checkPage(parts: PlannedPart[], at: ReadPoint, timeoutMs: number): Promise<(TidelineError | null)[]> {
    const { views } = this.parts;
    const commands = parts.flatMap((part) => (part.ranges.size === 0 ? commandsOf(part) : []));
    if (commands.length === 0) return parts.map(() => null);
    const asked = { view: parts[0].place.topic, partition: parts[0].place.partition, commands, at };
    const { results } = views.readCommandsNow?.(asked) ?? (await views.readCommands({ ...asked, timeoutMs }));
    let next = 0;
    return parts.map((part) => {
      if (part.ranges.size > 0) return null;
      const failure = failureOf(part, results, next);
      next += part.conditions.length;
      return failure;
    });
  }
}
