import { TidelineError } from '#kernel';
import { latin1Of, paddedBytesOf } from '#maps';
import type { RecordInput } from '#wire';

/** A host applies a request whole before it can tell that its memory is full. */
const PADDED_BYTES_MAX = 1024 * 1024 * 1024;

/** Adds up the lengths to which the commands of one request fill their entries with zeros. */
export class PaddedEntries {
  bytes = 0;
  private byKey: Map<string, number> | undefined;

  add({ key, op }: Pick<RecordInput, 'key' | 'op'>): void {
    const bytes = op ? paddedBytesOf(op) : 0;
    if (bytes === 0 || !key) return;
    const byKey = (this.byKey ??= new Map<string, number>());
    const name = latin1Of(key);
    const before = byKey.get(name) ?? 0;
    byKey.set(name, Math.max(before, bytes));
    this.bytes += Math.max(0, bytes - before);
  }

  /** @throws TidelineError `request-too-large` */
  check(): void {
    const limit = PADDED_BYTES_MAX;
    if (this.bytes <= limit) return;
    const message = `the offsets of setrange, setbit and bitfield in one request make entries of ${this.bytes} bytes, the limit is ${limit}: send fewer together`;
    throw new TidelineError('request-too-large', message, { details: { limit, size: this.bytes } });
  }
}
