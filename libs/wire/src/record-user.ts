import { ByteWriter, TidelineError } from '#kernel';
import type { RecordHeader, RecordInput } from './record-batch-v1.js';
import type { RecordCursor } from './record-cursor.js';

/**
 * The header that names a record's writer. It comes before all other headers. Gateways set it, or verify it if the client encodes the
 * batch. A header of this name from the caller is discarded.
 */
export const USER_HEADER = 'tideline-user';
const USER_HEADER_BYTES = Buffer.from(USER_HEADER);

/** Signs records with the name of a user. There is one object for each user. */
export class RecordUser {
  private readonly header: RecordHeader;
  /** The headers of a signed record that has no others. */
  private readonly headers: readonly RecordHeader[];
  private readonly encoded: Buffer;

  constructor(readonly name: string) {
    this.encoded = new ByteWriter(64).string(USER_HEADER).string(name).finish();
    this.header = { name: USER_HEADER, value: Buffer.from(name), encoded: this.encoded };
    this.headers = [this.header];
  }

  static sign(record: RecordInput, user: RecordUser | null): RecordInput {
    const { headers } = record;
    if (headers === undefined || headers.length === 0) {
      if (user === null) return record;
      const { key, value } = record;
      // Most records are plain: a key and a value.
      const isPlain = record.op === undefined && record.ttlMs === undefined && record.type === undefined;
      return isPlain && record.timestamp === undefined
        ? { key, value, headers: user.headers }
        : { ...record, headers: user.headers };
    }
    const others = headers.filter(({ name }) => name !== USER_HEADER);
    return { ...record, headers: user === null ? others : [user.header, ...others] };
  }

  /** @throws TidelineError `forbidden` */
  static check(cursor: RecordCursor, user: RecordUser | null): void {
    const { bytes, headersStart: start, headerCount } = cursor;
    if (user === null) {
      if (headerCount === 0 || cursor.countHeaders(USER_HEADER_BYTES) === 0) return;
    } else if (headerCount > 0) {
      if (startsWith(bytes, start, user.encoded) && (headerCount === 1 || cursor.countHeaders(USER_HEADER_BYTES) === 1))
        return;
    }
    const by = user === null ? 'nobody' : user.name;
    throw new TidelineError('forbidden', `record ${cursor.index} does not say that it was written by ${by}`);
  }
}

const startsWith = (bytes: Uint8Array, at: number, beginning: Uint8Array): boolean => {
  for (let i = 0; i < beginning.length; i++) if (bytes[at + i] !== beginning[i]) return false;
  return true;
};
