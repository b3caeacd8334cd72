import type { LogTopic, Target } from '#command-log';
import { NO_TERM, asGroupId, asLogTime, asOffset, heirsOf, type Offset } from '#kernel';
import type { ViewDirectory } from '#view-reads';
import type { ViewQuery } from '#views';
import { BatchParts, decodeFrom } from '#wire';
import { askMap, followingSplits, type Patience } from './map-calls.js';

/*
 * A split moves no record, so a parent's compacted log still has the records of the keys that its children have now. Such a record is an
 * entry or tombstone in the view of an *heir*, with an offset from before the fence. It is shown in the parent until the heir replaces it.
 * A key that its producer had put into a wrong partition keeps its old record in the parent, as it does in Kafka.
 */

type Asked = Parameters<ViewQuery['compacted']>[0];
type Page = Awaited<ReturnType<ViewQuery['compacted']>>;

type Parts = Parameters<typeof askMap>[0] & {
  readonly topics: ViewDirectory;
  readonly views: Pick<ViewQuery, 'compacted'>;
};
type Request = Pick<Asked, 'from' | 'below' | 'notBefore' | 'bytesMax'> & { readonly patience: Patience };

/** Returns a page of a partition's compacted log, or null if the hosts are too old. `from` must be beyond the partition's birth. */
export const compactedPageOf = (
  parts: Parts,
  topic: LogTopic,
  target: Required<Target>,
  request: Request,
): Promise<Page | null> =>
  followingSplits(parts, topic, request.patience, (newest) => pageBy(parts, newest, target, request));

const pageBy = async (
  parts: Parts,
  topic: LogTopic,
  target: Required<Target>,
  { patience, ...range }: Request,
): Promise<Page | null> => {
  const heirs = heirsOf(topic, target.partition).filter(({ fence }) => fence > range.from);
  const bytesMax = Math.ceil(range.bytesMax / (heirs.length + 1));
  const ask = async (partition: number, below: Offset): Promise<Page | null> => {
    const asked = {
      ...range,
      below,
      bytesMax,
      isInherited: partition !== target.partition,
      partitions: topic.partitions,
    };
    const page = await askMap(parts, { ...target, partition }, patience, (map) =>
      parts.views.compacted({ ...map, ...asked }),
    );
    // An heir has nothing beyond its fence.
    return page && page.nextOffset >= below ? { ...page, nextOffset: range.below } : page;
  };
  const pages = await Promise.all([
    ask(target.partition, range.below),
    ...heirs.map(({ partition, fence }) => ask(partition, asOffset(Math.min(range.below, fence)))),
  ]);
  const found = pages.filter((page) => page !== null);
  if (found.length < pages.length) return null;
  return found.length === 1 ? found[0] : { ...found[0], ...merged(found, range.from) };
};

/** Merges pages up to the end of the shortest. A host that has not passed the fence yet also has the heirs' records. */
const merged = (pages: readonly Page[], from: Offset): Pick<Page, 'batches' | 'nextOffset'> => {
  const nextOffset = asOffset(Math.min(...pages.map((page) => page.nextOffset)));
  const records = pages.flatMap(({ batches }) => [...decodeFrom(batches, from, {})].flat());
  const made: Buffer[] = [];
  const stamp = { firstOffset: from, term: NO_TERM, logTime: asLogTime(0), group: asGroupId(0), createTime: 0 };
  const parts = new BatchParts(stamp, made);
  let last = 0;
  for (const record of records.toSorted((a, b) => a.offset - b.offset)) {
    if (record.offset > last && record.offset < nextOffset) parts.add(record.offset, record, record.logTime);
    last = record.offset;
  }
  parts.skipTo(nextOffset);
  return { batches: Buffer.concat(made), nextOffset };
};
