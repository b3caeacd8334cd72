import type { LogTopic } from '#command-log';
import { TidelineError, partitionOf } from '#kernel';
import type { Entry } from '#maps';
import { partitionsOf } from './partitions.js';
import { LINEARIZABLE, type Consistency } from './consistency.js';
import { ReadPoints, type ReadPointsParts } from './read-points.js';
import { cursorOf } from './merged-pages.js';
import type { ReadableView } from './view-directory.js';

/** Gives the partition with a key's latest record, or its usual one. */
export type PlaceOf = (key: Buffer) => number;

/** Whether other producers place the topic's keys by their own rules, so that `partitionOf` does not say where a key is. */
export const isScattered = ({ external }: LogTopic): boolean => external?.hasKeysInAnyPartition === true;

/** An offset to wait for names no partition, and a key of a scattered topic may be in any. A barrier covers the offset. */
export const withoutOffset = (topic: LogTopic, consistency: Consistency): Consistency =>
  isScattered(topic) && typeof consistency.after === 'number' && consistency.after > 0 ? LINEARIZABLE : consistency;

/** Finds the keys of scattered topics, for every read and write. */
export class KeyPlaces {
  constructor(
    private readonly parts: ReadPointsParts,
    private readonly points: ReadPoints = new ReadPoints(parts),
  ) {}

  /** Waits until all partitions of the view have this consistency. */
  async in(
    view: string,
    topic: LogTopic,
    consistency: Consistency = LINEARIZABLE,
    deadlineMs: number = this.points.deadlineMs(undefined),
  ): Promise<PlaceOf> {
    // Without a view, nothing knows where other producers have put a key.
    if (view === topic.name && topic.view.kind === 'none') return (key) => partitionOf(key, topic.partitions);
    const wanted = withoutOffset(topic, consistency);
    const points = await Promise.all(
      partitionsOf(topic).map((partition) => this.points.pointFor(topic, partition, wanted, deadlineMs)),
    );
    return this.parts.views.keyPlaces!({ view, points, timeoutMs: this.points.remainingMs(deadlineMs) });
  }

  /** Returns the partition in which to read a key. It is synchronous unless the topic is scattered. */
  of(
    { view, topic }: ReadableView,
    key: Buffer,
    consistency: Consistency,
    deadlineMs: number,
  ): number | Promise<number> {
    if (!isScattered(topic)) return partitionOf(key, topic.partitions);
    return this.in(view, topic, consistency, deadlineMs).then((placeOf) => placeOf(key));
  }

  /** A write to another partition would leave the key's old value for Kafka's other consumers. @throws (rejects) `cross-partition` */
  async assertIn(
    topic: LogTopic,
    partition: number,
    records: readonly { readonly key: Buffer | null }[],
  ): Promise<void> {
    const placeOf = await this.in(topic.name, topic);
    if (records.every(({ key }) => key === null || placeOf(key) === partition)) return;
    const message = `another producer has put a key of topic ${topic.name} into another partition: write it by REST, gRPC or Redis`;
    throw new TidelineError('cross-partition', message);
  }
}

/** Leaves out the entries of a partition whose keys have a later record in another one. It reads on until a page has an entry. */
export const currentPage = async <Page extends { readonly entries: readonly Entry[]; readonly more: boolean }>(
  read: (after: Buffer | null) => Promise<Page>,
  after: Buffer | null,
  isCurrent: (key: Buffer) => boolean,
): Promise<Page> => {
  const page = await read(after);
  const entries = page.entries.filter(({ key }) => isCurrent(key));
  const last = page.entries.at(-1);
  return entries.length === 0 && page.more && last
    ? currentPage(read, cursorOf(last), isCurrent)
    : { ...page, entries };
};
