import { ConcurrencyLimit, type Offset } from '#kernel';
import type { FetchResult, Target } from '#command-log';
import { compressBatch } from '#kafka';
import { endOfMarkers } from '#wire';
import { SYSTEM_USER } from '../access/user.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { compresses, usesAppendTime } from './config-table.js';
import { endMarker } from './end-marker.js';
import { fetchedBatches, type FetchedBatch } from './fetched-batches.js';

/** Node's thread pool has four threads, and the logs' writes need some of them. */
const COMPRESSIONS_MAX = 2;

/** The records of a range of offsets in Kafka's form. A page is the same for all users who may read its topic. */
export interface FetchedPage extends Omit<FetchResult, 'batches'> {
  /** The first offset of the range, which ends before `nextOffset`. */
  readonly from: Offset;
  readonly batches: readonly FetchedBatch[];
}

export interface PageLimits {
  readonly maxBytes: number;
  readonly maxWaitMs: number;
}

/** Decides which records Kafka's consumers see, and converts them. Its callers check the consumer's rights. */
export class PageSource {
  private readonly compressions = new ConcurrencyLimit(COMPRESSIONS_MAX);

  constructor(private readonly services: Pick<ProtocolServices, 'records' | 'recordsEnd' | 'topics'>) {}

  /** @throws (rejects) `offset-out-of-range` · `unknown-topic` … */
  async read(target: Target, from: Offset, limits: PageLimits): Promise<FetchedPage> {
    const { records, topics } = this.services;
    const {
      batches,
      recordsEnd = from,
      wasPacked = false,
      ...offsets
    } = await records.fetch(SYSTEM_USER, target, from, { ...limits, effects: true, prefersLeader: true });
    const topic = topics.known(target.topic) ?? {};
    const plain = fetchedBatches(batches, from, { isAppendTime: usesAppendTime(topic) });
    const fetched = compresses(topic, wasPacked)
      ? await Promise.all(plain.map((batch) => this.compressed(batch)))
      : plain;
    const shownEnd = (fetched.at(-1)?.lastOffset ?? from - 1) + 1;
    // A consumer's position moves past a transaction's marker and its aborted records, as it does in Kafka.
    const markersEnd = endOfMarkers(batches);
    if (recordsEnd > Math.max(shownEnd, markersEnd) && (await this.isLast(target, recordsEnd)))
      fetched.push(endMarker(recordsEnd - 1));
    else if (markersEnd > shownEnd) fetched.push(endMarker(markersEnd - 1));
    return { ...offsets, from, batches: fetched };
  }

  /** Whether no record is known to follow. A later record, or its marker, takes a consumer past the offsets that are left out. */
  private async isLast(target: Target, recordsEnd: Offset): Promise<boolean> {
    return recordsEnd >= (await this.services.recordsEnd.of(SYSTEM_USER, target).catch(() => recordsEnd));
  }

  private async compressed(batch: FetchedBatch): Promise<FetchedBatch> {
    return { ...batch, bytes: await this.compressions.take(() => compressBatch(batch.bytes, 'gzip')) };
  }
}
