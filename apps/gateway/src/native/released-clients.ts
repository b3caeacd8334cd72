import { tap, type Observable } from 'rxjs';
import type { TailChunk } from '#command-log';
import { TidelineError, isViolation, newCountIn } from '#kernel';
import { batchPayloadCrc, batchRecordCount, batchSequence, batchSessionLow, fencedCountIn } from '#wire';
import { TopicDirectory } from '../service/topic-directory.js';

/** The most refused batches that are remembered. */
const REFUSED_MAX = 10_000;

/** Tells clients before 0.3.0 of a split, in the terms that they know. They can neither reroute a batch nor follow a fence. */
export class ReleasedClients {
  private readonly refused = new Set<string>();

  constructor(private readonly topics: Pick<TopicDirectory, 'known'>) {}

  /** A misplaced batch first gets an error after which the client asks for the topics and retries. The retry fails for good. */
  refuse(error: unknown, batch: Buffer): never {
    const { refused } = this;
    const partitions = newCountIn(error);
    if (partitions === null) throw error;
    const name = `${batchSessionLow(batch)}/${batchSequence(batch)}/${batchPayloadCrc(batch)}`;
    if (refused.has(name)) throw gained(partitions);
    refused.add(name);
    if (refused.size > REFUSED_MAX) refused.delete(refused.values().next().value!);
    throw new TidelineError('not-ready', gained(partitions).message);
  }

  /** Ends a tail at the fence of a split that is later than its start, since its reader would miss the new partitions. */
  untilSplit(topic: string, chunks: Observable<TailChunk>): Observable<TailChunk> {
    const known = this.topics.known(topic)?.partitions ?? Infinity;
    return chunks.pipe(
      tap(({ batches }) => {
        const partitions = fencedCountIn(batches);
        if (partitions > known) throw gained(partitions);
      }),
    );
  }
}

const gained = (partitions: number): TidelineError =>
  new TidelineError(
    'unknown-partition',
    `the topic has ${partitions} partitions now, and this client has used the old count: try again`,
    { details: { partitions } },
  );

/** Clients before 0.5.0 do not know the codes of constraints. After `invalid-value` they fail only the calls that the error lists. */
export const asInvalidValue = (error: unknown): never => {
  if (!(error instanceof TidelineError) || !isViolation(error.code)) throw error;
  throw new TidelineError('invalid-value', error.message, { details: error.details });
};

/** Clients before 0.4.0 do not know the code `invalid-value`, and give a batch's error to every call in it. */
export const wholeBatchRefusal = ({ message, details }: TidelineError, batch: Buffer): TidelineError => {
  const { records: _records, ...first } = details;
  const others =
    batchRecordCount(batch) > 1 ? '; nothing of its batch is stored, which concurrent calls may share' : '';
  return new TidelineError('bad-request', message + others, { details: first });
};
