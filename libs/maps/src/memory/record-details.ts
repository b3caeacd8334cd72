import { ByteReader, ByteWriter } from '#kernel';
import { PUT_IF, DEL_IF, opNameOf, type RecordCursor, type RecordHeader } from '#wire';

/**
 * What an entry or tombstone of a compacted topic keeps of its record besides key and value, so that readers get the record back.
 *
 *     u8      attributes     1 type · 2 command · 4 headers
 *     varint  timestamp
 *     string  type                                                   if 1
 *     string  name of the command                                    if 2
 *     varint  count, then the headers as a record batch has them     if 4
 */
const Attribute = { Type: 1, Command: 2, Headers: 4 } as const;

export interface RecordDetails {
  readonly timestamp: number;
  readonly type: string | undefined;
  /** The name of the command; null for a plain or conditional write. */
  readonly op: string | null;
  readonly headers: readonly RecordHeader[];
}

const out = new ByteWriter(256);

/** Returns the details of the cursor's record. They are valid until the next call. */
export const encodeDetails = (cursor: RecordCursor): Buffer => {
  const { bytes, typeStart, headerCount } = cursor;
  const op = cursor.opStart < 0 ? null : opNameOf(cursor.op!);
  const isCommand = op !== null && op !== PUT_IF && op !== DEL_IF;
  out.position = 0;
  out.u8(
    (typeStart >= 0 ? Attribute.Type : 0) |
      (isCommand ? Attribute.Command : 0) |
      (headerCount > 0 ? Attribute.Headers : 0),
  );
  out.varint(Math.max(0, cursor.timestamp));
  if (typeStart >= 0) out.lengthPrefixed(bytes.subarray(typeStart, cursor.typeEnd));
  if (isCommand) out.string(op);
  if (headerCount > 0) out.varint(headerCount).bytes(bytes.subarray(cursor.headersStart, cursor.recordEnd));
  return out.buffer.subarray(0, out.position);
};

/** The values of the headers refer to `details`. */
export const decodeDetails = (details: Buffer): RecordDetails => {
  const reader = new ByteReader(details);
  const text = (): string => reader.lengthPrefixed().toString();
  const attributes = reader.u8();
  const timestamp = reader.varint();
  const type = attributes & Attribute.Type ? text() : undefined;
  const op = attributes & Attribute.Command ? text() : null;
  const length = attributes & Attribute.Headers ? reader.varint() : 0;
  return {
    timestamp,
    type,
    op,
    headers: Array.from({ length }, () => ({ name: text(), value: reader.lengthPrefixed() })),
  };
};
