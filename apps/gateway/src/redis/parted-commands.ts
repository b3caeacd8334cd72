import { NO_OFFSET, TidelineError, partitionOf, toTidelineError } from '#kernel';
import { WorstCost, mayGrowView, type ApplyResult } from '#maps';
import type { Reply } from '#redis';
import { keysOfRecord, type KeyCommand } from '#wire';
import { User } from '../access/user.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { readAtOnePosition, type CommandReads } from '../service/reads/long-reads.js';
import type { Admitted } from '../service/writes/admission.js';
import { isSmallCost } from '../service/writes/request-costs.js';
import { TRY_AGAIN, errorReply, replyOf, replyOfResult } from './errors.js';

/* Pipelined commands were grouped for one partition, but cannot go together: a split has parted their keys since, or they cost too much. */

interface GroupedWrites {
  readonly user: User;
  readonly view: string;
  readonly records: readonly Admitted[];
  /** The end index of each step in `records`. The records of one step take effect together. */
  readonly stepEnds: readonly number[];
}

/** Appends the records by their new partitions, and returns the reply to each. A step whose keys are apart has no effect. It never rejects. */
export const appendApart = async (
  { topics, writes }: ProtocolServices,
  { user, view, records, stepEnds }: GroupedWrites,
): Promise<Reply[]> => {
  const partitions = topics.known(view)?.partitions ?? 1;
  const replies = records.map(() => errorReply(TRY_AGAIN));
  const indexesByPartition = new Map<number, number[]>();
  for (const [step, end] of stepEnds.entries()) {
    const start = stepEnds[step - 1] ?? 0;
    const [partition, ...others] = new Set(
      records
        .slice(start, end)
        .flatMap(keysOfRecord)
        .map((key) => partitionOf(key, partitions)),
    );
    if (partition === undefined || others.length > 0) continue;
    const indexes = indexesByPartition.get(partition) ?? [];
    for (let index = start; index < end; index++) indexes.push(index);
    indexesByPartition.set(partition, indexes);
  }
  const appends = [...indexesByPartition].map(async ([partition, indexes]) => {
    const part = indexes.map((index) => records[index]);
    const results = await writes
      .appendTo(user, { topic: view, partition }, part, true)
      .then((appended) => appended.results, toTidelineError);
    for (const [i, index] of indexes.entries())
      replies[index] = results instanceof TidelineError ? replyOf(results, { wrote: true }) : replyOfResult(results[i]);
  });
  await Promise.all(appends);
  return replies;
};

/**
 * Appends the steps in pieces of a small cost, one after the other, and returns the reply to each record. So a pipeline is refused only
 * from where it has filled the memory, or in a step that costs too much by itself. It never rejects.
 */
export const appendInPieces = async (
  services: ProtocolServices,
  { user, view, records, stepEnds }: GroupedWrites,
  partition: number,
): Promise<Reply[]> => {
  const target = { topic: view, partition };
  const steps = stepEnds.map((end, step) => records.slice(stepEnds[step - 1] ?? 0, end));
  const replies: Reply[][] = [];
  for (const piece of piecesOf(steps)) {
    const refusal = await services.admission.costs
      .check([{ ...target, records: piece.flat() }])
      ?.then(() => null, toTidelineError);
    const full = services.hostMemory.refusalOf(target);
    const errors = piece.map((step) => refusal ?? (step.some(mayGrowView) ? full : null));
    const taken = piece.filter((_, i) => errors[i] === null);
    let end = 0;
    const ends = taken.map(({ length }) => (end += length));
    const answers = await appendApart(services, { user, view, records: taken.flat(), stepEnds: ends });
    let next = 0;
    for (const [i, error] of errors.entries())
      replies.push(piece[i].map(() => (error === null ? answers[next++] : replyOf(error, { wrote: false }))));
  }
  return replies.flat();
};

/** Groups consecutive steps while their worst cost is small. A step that exceeds that by itself is a piece of its own. */
const piecesOf = (steps: readonly Admitted[][]): Admitted[][][] => {
  const pieces: Admitted[][][] = [];
  let worst = new WorstCost();
  for (const step of steps) {
    for (const record of step) worst.add(record);
    if (pieces.length === 0 || !isSmallCost(worst)) {
      pieces.push([]);
      worst = new WorstCost();
      for (const record of step) worst.add(record);
    }
    pieces.at(-1)!.push(step);
  }
  return pieces;
};

/** Returns the results of the calls of one command. If their keys are apart, all are errors. It never rejects. */
export const readApart = (reads: CommandReads, calls: readonly KeyCommand[]): Promise<readonly ApplyResult[]> =>
  readAtOnePosition(reads, calls).catch((thrown: unknown) => {
    const { code, message } = toTidelineError(thrown);
    return calls.map(() => ({
      ok: false,
      code: code === 'cross-partition' ? 'repartitioned' : code,
      message,
      value: null,
      entryOffset: NO_OFFSET,
    }));
  });
