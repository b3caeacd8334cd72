import { CONTENT_TYPE_HEADER, TidelineError } from '#kernel';
import type { RecordHeader } from './record-batch-v1.js';
import type { RecordCursor } from './record-cursor.js';

const TAB = 0x09;
const SPACE = 0x20;
const DELETE = 0x7f;
const CONTENT_TYPE_BYTES = Buffer.from(CONTENT_TYPE_HEADER);

const hasControl = (bytes: Uint8Array, start: number, end: number): boolean => {
  for (let i = start; i < end; i++) if ((bytes[i] < SPACE && bytes[i] !== TAB) || bytes[i] === DELETE) return true;
  return false;
};

const isContentType = (bytes: Uint8Array, start: number, end: number): boolean => {
  if (end - start !== CONTENT_TYPE_BYTES.length) return false;
  // `| SPACE` lowercases a letter and leaves a hyphen unchanged.
  for (let i = 0; i < CONTENT_TYPE_BYTES.length; i++)
    if ((bytes[start + i] | SPACE) !== CONTENT_TYPE_BYTES[i]) return false;
  return true;
};

/**
 * Header names and content types must have no control characters (RFC 9110 §5.5), because they are sent as HTTP headers and databases
 * reject U+0000. The values of other headers may be any bytes. @throws TidelineError `bad-request`
 */
const checkHeader = (
  bytes: Uint8Array,
  name: { readonly start: number; readonly end: number },
  value: { readonly bytes: Uint8Array; readonly start: number; readonly end: number },
): void => {
  if (hasControl(bytes, name.start, name.end))
    throw new TidelineError('bad-request', 'the name of a header has no control characters', {
      details: { member: 'headers' },
    });
  if (isContentType(bytes, name.start, name.end) && hasControl(value.bytes, value.start, value.end))
    throw new TidelineError('bad-request', 'a content type has no control characters', {
      details: { member: `headers.${CONTENT_TYPE_HEADER}` },
    });
};

/** Checks the headers of a record before it is encoded. @throws TidelineError `bad-request` */
export const checkHeaders = (headers: readonly RecordHeader[]): void => {
  for (const { name, value } of headers) {
    const bytes = Buffer.from(name);
    checkHeader(bytes, { start: 0, end: bytes.length }, { bytes: value, start: 0, end: value.length });
  }
};

/** Checks the headers of an encoded record in the same way. @throws TidelineError `bad-request` */
export const checkEncodedHeaders = (cursor: RecordCursor): void => {
  const { bytes } = cursor;
  if (cursor.headerCount > 0) cursor.visitHeaders((name, value) => checkHeader(bytes, name, { bytes, ...value }));
};
