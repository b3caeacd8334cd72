import type { LogTopic } from '#command-log';
import { asOffset, isTidelineError, keyDigest, partitionOf } from '#kernel';
import { isErasureIn } from '#maps';
import { SYSTEM_USER } from '../access/user.js';
import type { RecordReader } from '../service/records/record-reader.js';
import type { RecordsEnd } from '../service/records/records-end.js';

const PAGE = { limit: 2_000, maxBytes: 1024 * 1024, waitMs: 0 };
const LOGS_MAX = 64;

/** The erasures in one partition of a dead-letter topic. */
interface Scanned {
  next: number;
  /** The offset of each key's last erasure, by the key's digest. */
  readonly erasures: Map<string, number>;
}

interface Parts {
  readonly records: RecordReader;
  readonly recordsEnd: RecordsEnd;
}

/** Reads a page of a dead-letter topic's records below `end`. Where they are trimmed, the page is empty and leads to the log's start. */
export const pageOfLetters = (
  { records }: Pick<Parts, 'records'>,
  target: { readonly topic: string; readonly partition: number },
  { from, end }: { readonly from: number; readonly end: number },
): Promise<Pick<Awaited<ReturnType<Parts['records']['read']>>, 'records'> & { readonly nextOffset: number }> =>
  records
    .read(SYSTEM_USER, target, { kind: 'offset', offset: asOffset(from) }, { ...PAGE, committedBelow: asOffset(end) })
    .catch((error: unknown) => {
      const nextOffset = isTidelineError(error, 'offset-out-of-range') ? error.details['logStartOffset'] : null;
      if (typeof nextOffset !== 'number') throw error;
      return { records: [], nextOffset };
    });

const nameOf = (key: Uint8Array): string => keyDigest(key).toString('latin1');

/** Finds the dead letters whose keys were erased later. Such a letter stays in its log until the retention ends, and must not be replayed. */
export class ErasedLetters {
  private readonly logs = new Map<string, Scanned>();

  constructor(private readonly parts: Parts) {}

  /** Each record of a log is read once, however many letters are asked for. */
  async has(
    topic: LogTopic,
    letter: { readonly partition: number; readonly offset: number; readonly key: Uint8Array },
  ): Promise<boolean> {
    const target = { topic: topic.name, partition: partitionOf(letter.key, topic.partitions) };
    const id = `${topic.id}/${target.partition}`;
    const log = this.logs.get(id) ?? { next: 1, erasures: new Map<string, number>() };
    this.logs.set(id, log);
    if (this.logs.size > LOGS_MAX) this.logs.delete(this.logs.keys().next().value!);
    const end = await this.parts.recordsEnd.of(SYSTEM_USER, target);
    while (log.next < end) {
      const from = log.next;
      const { records, nextOffset } = await pageOfLetters(this.parts, target, { from, end });
      for (const record of records)
        if (isErasureIn(topic.name, record)) log.erasures.set(nameOf(record.key!), record.offset);
      if (nextOffset <= from) break;
      log.next = Math.max(log.next, nextOffset);
    }
    // A key that a split has moved was erased after all its letters in the parent.
    return (log.erasures.get(nameOf(letter.key)) ?? 0) > (target.partition === letter.partition ? letter.offset : 0);
  }
}
