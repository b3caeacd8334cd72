import type { LogTime, Offset, Term, TermStart } from '#kernel';
import { batchFirstOffset, batchLastOffset, batchLogTime, batchTerm } from '#wire';

/** The summary of a segment's frames. The footer stores it, a scan computes it, and an append continues from it. */
export interface SegmentEnd {
  /** End of the last frame. */
  dataEnd: number;
  /** crc of the last frame; of the header when there is none. */
  chain: number;
  batches: number;
  lastOffset: Offset;
  lastTerm: Term;
  firstLogTime: LogTime;
  lastLogTime: LogTime;
  /** Where terms start in this segment. */
  termStarts: TermStart[];
}

/** Advances the summary over the batch at `at`, whose frame follows the last one. */
export const advanceEnd = (
  end: SegmentEnd,
  bytes: Uint8Array,
  at: number,
  frame: { readonly end: number; readonly crc: number },
): void => {
  const term = batchTerm(bytes, at);
  if (end.batches === 0 || term !== end.lastTerm)
    end.termStarts.push({ term, firstOffset: batchFirstOffset(bytes, at) });
  end.lastLogTime = batchLogTime(bytes, at);
  if (end.batches === 0) end.firstLogTime = end.lastLogTime;
  end.batches++;
  end.lastOffset = batchLastOffset(bytes, at);
  end.lastTerm = term;
  end.chain = frame.crc;
  end.dataEnd = frame.end;
};
