import type { CommandLog, LogTopic, Target } from '#command-log';
import { ancestryOf, asOffset, type LogTime, type Offset } from '#kernel';
import { batchFirstOffset, forEachBatch, type FetchResult } from '#wire';
import { OutcomeLog } from '../records/outcome-log.js';

/** The history of one partition as a single log: each ancestor's log up to its fence, then the partition's own. */
export class LineageLog implements Pick<OutcomeLog, 'fetch'> {
  /** The partition and its ancestors, the oldest last, each with the offsets that it contributes. */
  private readonly pieces: readonly { readonly target: Target; readonly after: number; readonly through: number }[];

  constructor(
    private readonly parts: { readonly log: CommandLog; readonly outcomeLog: OutcomeLog },
    topic: LogTopic,
    target: Target,
  ) {
    const ancestry = ancestryOf(topic, target.partition);
    this.pieces = [null, ...ancestry].map((birth, i) => ({
      target: birth === null ? target : { ...target, partition: birth.parent },
      after: ancestry[i]?.fence ?? 0,
      through: birth?.fence ?? Infinity,
    }));
  }

  private pieceOf(offset: number): LineageLog['pieces'][number] {
    return this.pieces.find(({ after }) => offset > after) ?? this.pieces.at(-1)!;
  }

  /** Returns the partition whose log has the offset. */
  targetOf(offset: Offset): Target {
    return this.pieceOf(offset).target;
  }

  /** Returns the first offset from which the history has no gap. */
  async firstOffset(): Promise<Offset> {
    for (const { target, after, through } of this.pieces) {
      const { firstOffset } = await this.parts.log.extent(target);
      if (firstOffset > after + 1) return asOffset(Math.min(firstOffset, through + 1));
    }
    return asOffset(1);
  }

  async fetch(_target: Target, from: Offset, options: Parameters<OutcomeLog['fetch']>[2]): Promise<FetchResult> {
    const { target, through } = this.pieceOf(from);
    const page = await this.parts.outcomeLog.fetch(target, from, options);
    if (page.nextOffset <= through + 1) return page;
    let end = 0;
    forEachBatch(page.batches, (at, length) => {
      if (batchFirstOffset(page.batches, at) <= through) end = at + length;
    });
    return { ...page, batches: page.batches.subarray(0, end), nextOffset: asOffset(through + 1) };
  }

  /** Returns the offset at a log time, which may lie in an ancestor's log. */
  async offsetAtTime(time: LogTime): Promise<Offset> {
    for (const { target, after, through } of this.pieces) {
      const offset = await this.parts.log.offsetAtTime(target, time);
      // A birth has the offset after the fence, and an earlier time is that of the parent's records.
      if (offset > after + 1 || after === 0) return asOffset(Math.min(offset, through + 1));
    }
    return asOffset(1);
  }
}
