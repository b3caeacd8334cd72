import type { LogRecord } from '#wire';
import { must } from '../violation.js';

/** 60: across splits, a tail of a whole topic and a consumer group get all of a key's records, in the order of their offsets. */
export class KeyOrderChecker {
  /** The offsets that the reader has got, by key. */
  private readonly offsets = new Map<string, number[]>();

  /** A reader with `mayRepeat` may get a record again, as a group does after a commit was lost. */
  constructor(
    private readonly reader: string,
    private readonly mayRepeat: boolean,
  ) {}

  got({ key, offset }: LogRecord): void {
    const offsets = this.offsets.get(String(key)) ?? [];
    if (this.mayRepeat && offsets.includes(offset)) return;
    const last = offsets.at(-1) ?? 0;
    must(offset > last, 60, () => `${this.reader} gets offset ${offset} of ${String(key)} after ${last}`);
    this.offsets.set(String(key), [...offsets, offset]);
  }

  /** Names a key of which the reader has another number of records than these, or returns null. */
  lack(counts: ReadonlyMap<string, number>): string | null {
    for (const [key, count] of counts) {
      const got = this.offsets.get(key)?.length ?? 0;
      if (got !== count) return `${this.reader} has ${got} of the ${count} records of ${key}`;
    }
    return null;
  }
}
