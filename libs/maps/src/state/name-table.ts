import { TidelineError } from '#kernel';

/**
 * Numbers the names that many entries share (content types, data types) in order of first use. A name that is too long, or arrives when the
 * table is full, is stored in the entry itself. The table only grows, is filled from the log alone, and is in snapshots.
 */
export const NAMES_MAX = 1024;
export const NAME_BYTES_MAX = 128;

export class NameTable {
  readonly names: string[] = [];
  private readonly bytes: Buffer[] = [];
  private readonly numbers = new Map<string, number>();
  private last = -1;

  /** Returns the number of the name in `start` … `end`, or −1 if it must be stored inline. */
  intern(bytes: Buffer, start: number, end: number): number {
    if (this.last >= 0) {
      const known = this.bytes[this.last];
      if (known.length === end - start) {
        let i = 0;
        while (i < known.length && known[i] === bytes[start + i]) i++;
        if (i === known.length) return this.last;
      }
    }
    if (end - start > NAME_BYTES_MAX) return -1;
    // Invalid UTF-8 would not survive the round trip through a string.
    const name = bytes.toString('utf8', start, end);
    const number = this.numbers.get(name) ?? (Buffer.byteLength(name) === end - start ? this.add(name) : -1);
    if (number >= 0) this.last = number;
    return number;
  }

  numberOf(name: string): number {
    return this.numbers.get(name) ?? this.add(name);
  }

  private add(name: string): number {
    if (this.names.length >= NAMES_MAX) return -1;
    const number = this.names.length;
    this.names.push(name);
    this.bytes.push(Buffer.from(name));
    this.numbers.set(name, number);
    return number;
  }

  /** Adds the next name of a stored table. @throws TidelineError `malformed-frame` */
  load(name: string): void {
    if (this.numbers.has(name) || this.add(name) < 0)
      throw new TidelineError('malformed-frame', 'a bad table of names');
  }
}
