import { asOffset, birthOf, type Layout, type Offset } from '#kernel';

/**
 * Tells a tail of a whole topic when to open each partition. A child is opened only once its parent has been read up to the fence, so that
 * each key's records come in order.
 */
export class TailLineage {
  /** The next offset of each partition that is open. */
  private readonly next = new Map<number, number>();

  /** `starts` has the offsets at which the reader wants to begin. A child without one begins after its fence. */
  constructor(private readonly starts: ReadonlyMap<number, Offset>) {}

  /** Notes that the reader has got everything below `nextOffset` of an open partition. */
  reached(partition: number, nextOffset: number): void {
    this.next.set(partition, nextOffset);
  }

  /** Returns the partitions that are to be opened now, each with its first offset, and notes them as open. */
  due(topic: Layout): { readonly partition: number; readonly from: Offset }[] {
    const { next } = this;
    const due: { partition: number; from: Offset }[] = [];
    for (let partition = 0; next.size < topic.partitions && partition < topic.partitions; partition++) {
      if (next.has(partition)) continue;
      const birth = birthOf(topic, partition);
      const from = this.starts.get(partition) ?? asOffset((birth?.fence ?? 0) + 1);
      // A reader that begins within a child's own records has chosen to skip its history.
      if (birth !== null && from <= birth.fence + 1 && (next.get(birth.parent) ?? 0) <= birth.fence) continue;
      next.set(partition, from);
      due.push({ partition, from });
    }
    return due;
  }
}
