import { asLogTime } from '#kernel';
import { Apply, View, type Projection, type ViewEvent } from '#views';
import { batchFirstOffset, batchLastOffset, decodeRecords, forEachBatch } from '#wire';
import { THINGS } from '../place.js';
import type { ReferenceView } from '../reference-view.js';
import { must } from '../violation.js';

const INVARIANT = 44;

export const OFFSET_SUMS = 'offset-sums';

/** A projection that adds up the offsets of each key's events. */
@View({ topic: THINGS, name: OFFSET_SUMS, version: 1 })
export class OffsetSums {
  @Apply()
  add(sum: number | null, { offset }: ViewEvent): number {
    return (sum ?? 0) + offset;
  }
}

const ALL = Number.MAX_SAFE_INTEGER;

/** 44: tails and projections get exactly the writes that the view has accepted. */
export class SameOutcomesChecker {
  /** The number of times that a projection was compared. */
  projections = 0;

  tailed(name: string, { accepted, fold }: ReferenceView, batches: Buffer): void {
    forEachBatch(batches, (at) => {
      const got = new Map(decodeRecords(batches, at).map((record) => [record.offset as number, record]));
      const last = Math.min(batchLastOffset(batches, at), fold.offset);
      for (let offset: number = batchFirstOffset(batches, at); offset <= last; offset++) {
        const [given, written] = [got.get(offset), accepted.get(offset)];
        // A host that began at a snapshot of version 2 may not know an outcome, and says so.
        if (given?.outcome === 'unknown') continue;
        const parts = ['key', 'value', 'op'] as const;
        must(
          parts.every((part) => given?.[part]?.toString('latin1') === written?.[part]?.toString('latin1')),
          INVARIANT,
          () =>
            `${name} gets ${given ? 'a' : 'no'} record at ${offset}, where the view accepted ${written ? 'one' : 'none'}`,
        );
      }
    });
  }

  projected(
    node: number,
    { eventOffsets, oldEventOffsets, fold, partition }: ReferenceView,
    projection: Projection,
  ): void {
    const { offset, map } = projection;
    const { mayBeOld, changeOffset, wrongFrom } = map.rule;
    if (offset > fold.offset || wrongFrom !== null) return;
    // An upgraded cluster may apply its first records before its level has risen.
    const oldThrough = changeOffset > 0 ? changeOffset : mayBeOld ? Infinity : 0;
    const events = [
      ...oldEventOffsets.filter((at) => at <= oldThrough),
      ...eventOffsets.filter((at) => at > oldThrough),
    ];
    const all = { after: null, limit: ALL, bytesMax: ALL, values: true, time: asLogTime(0) };
    const sum = projection.table
      .page({ kind: 'scan', prefix: Buffer.alloc(0) }, all)
      .entries.reduce((total, { value }) => total + Number(value.toString()), 0);
    const expected = events.reduce((total, each) => total + (each <= offset ? each : 0), 0);
    this.projections++;
    must(
      sum === expected,
      INVARIANT,
      () =>
        `the projection of partition ${partition} on node ${node} has other events up to ${offset} than the view accepted`,
    );
  }
}
