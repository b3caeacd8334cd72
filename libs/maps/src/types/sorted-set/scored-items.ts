import { hashKey } from '#kernel';
import type { Block } from '../../memory/blocked-value.js';
import { compareAt, elementAt, elementEnd, elementStart } from '../elements.js';

/**
 * Items of a sorted set, ascending by score, then by the member's bytes:
 *
 *     f64 score, little endian · varint length, member
 *
 * No score is NaN or −0.
 */
export const SCORE_BYTES = 8;

export interface ScoredMember {
  readonly member: Buffer;
  readonly score: number;
}

/** A cursor over the items of a block. After `next()`, the fields `at`, `end`, `index` and `score` describe an item. */
export class ScoredItems {
  at: number;
  end: number;
  /** Index of the item in its block. */
  index = -1;
  private readonly bytes: Buffer;
  private readonly words: DataView;

  constructor({ bytes, start }: Pick<Block, 'bytes' | 'start'>) {
    this.bytes = bytes;
    this.at = this.end = start;
    this.words = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  next(): boolean {
    const { bytes } = this;
    if (this.end >= bytes.length) return false;
    this.at = this.end;
    this.end = elementEnd(bytes, this.at + SCORE_BYTES);
    this.index++;
    return true;
  }

  get score(): number {
    return this.words.getFloat64(this.at, true);
  }

  get member(): Buffer {
    return elementAt(this.bytes, this.at + SCORE_BYTES);
  }

  get memberStart(): number {
    return elementStart(this.bytes, this.at + SCORE_BYTES);
  }

  get hash(): number {
    return hashKey(this.bytes, this.memberStart, this.end);
  }

  /** Compares the item's member with this one, by bytes. */
  compareMember(member: Buffer): number {
    return compareAt(this.bytes, this.memberStart, this.end, member);
  }

  /** Compares the item with this one, in the order of the set. */
  compare({ member, score }: ScoredMember): number {
    const own = this.score;
    return own === score ? this.compareMember(member) : own < score ? -1 : 1;
  }
}
