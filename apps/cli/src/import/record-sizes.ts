import type { RecordToAppend } from '#client';
import { contentBytesOf } from '#client/internal';
import { recordTooLarge } from '#kernel';

/** No node has a lower `--record-bytes-max`. */
const BYTES_ALWAYS_ALLOWED = 1024;

/** Remembers the largest record of a file, which is read before the node's limit is known. */
export class RecordSizes {
  private largest = { bytes: BYTES_ALWAYS_ALLOWED, line: 0 };

  /** `encodedBytes` is an upper bound of the record's size. */
  note(record: RecordToAppend, encodedBytes: number, line: number): void {
    if (encodedBytes <= this.largest.bytes) return;
    const bytes = contentBytesOf(record);
    if (bytes > this.largest.bytes) this.largest = { bytes, line };
  }

  /** Names the line that exceeds the limit. Returns null if none does. */
  problem(recordBytesMax: number): string | null {
    const { bytes, line } = this.largest;
    return bytes > recordBytesMax
      ? `line ${line}: ${recordTooLarge('the record', bytes, recordBytesMax).message}`
      : null;
  }
}
