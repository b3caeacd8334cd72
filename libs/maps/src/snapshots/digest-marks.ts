import type { Offset } from '#kernel';

/**
 * Digests of a view at offsets that are the same on every host, for later comparison. A mark is set after each batch in which the offset
 * passes a multiple of DIGEST_MARK_RECORDS. Hosts lag by different amounts, so older marks are kept too, further apart: each level keeps
 * the last MARKS_OF_LEVEL multiples of DIGEST_MARK_RECORDS · 8^level.
 */
export const DIGEST_MARK_RECORDS = 4096;
const LEVEL_FACTOR = 8;
const LEVELS = 5;
const MARKS_OF_LEVEL = 4;

export interface DigestMark {
  readonly offset: Offset;
  /** 16 hex digits, for all slots together. */
  readonly digest: string;
}

export class DigestMarks {
  /** The marks of each level, oldest first. A mark may be in several levels. */
  private readonly levels: DigestMark[][] = Array.from({ length: LEVELS }, () => []);

  /** Whether a batch from after `before` to `offset` calls for a mark. */
  static due(before: Offset, offset: Offset): boolean {
    return Math.floor(offset / DIGEST_MARK_RECORDS) !== Math.floor(before / DIGEST_MARK_RECORDS);
  }

  add(before: Offset, mark: DigestMark): void {
    for (let level = 0, step = DIGEST_MARK_RECORDS; level < LEVELS; level++, step *= LEVEL_FACTOR) {
      if (Math.floor(mark.offset / step) === Math.floor(before / step)) return;
      const marks = this.levels[level];
      marks.push(mark);
      if (marks.length > MARKS_OF_LEVEL) marks.shift();
    }
  }

  /** Oldest first, each once. */
  list(): DigestMark[] {
    return [...new Set(this.levels.flat())].sort((a, b) => a.offset - b.offset);
  }
}
