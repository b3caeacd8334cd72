import { NO_OFFSET, TidelineError, partitionOf, toTidelineError } from '#kernel';
import type { ApplyResult } from '#maps';
import type { Reply } from '#redis';
import { keysOfRecord, type KeyCommand } from '#wire';
import { User } from '../access/user.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { readAtOnePosition, type CommandReads } from '../service/reads/long-reads.js';
import type { Admitted } from '../service/writes/admission.js';
import { TRY_AGAIN, errorReply, replyOf, replyOfResult } from './errors.js';

/* Pipelined commands were grouped for one partition, and a split has parted their keys since. Each command now goes to its own partition. */

/** Appends the records by their new partitions, and returns the reply to each. A step whose keys are apart has no effect. It never rejects. */
export const appendApart = async (
  { topics, writes }: ProtocolServices,
  {
    user,
    view,
    records,
    stepEnds,
  }: {
    readonly user: User;
    readonly view: string;
    readonly records: readonly Admitted[];
    readonly stepEnds: readonly number[];
  },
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
