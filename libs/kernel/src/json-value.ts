/** Name of the record header that holds the value's media type. */
export const CONTENT_TYPE_HEADER = 'content-type';
export const JSON_TYPE = 'application/json';

export const isJsonType = (contentType: string | null | undefined): boolean => {
  if (contentType === JSON_TYPE) return true;
  if (!contentType) return false;
  const type = contentType.split(';', 1)[0].trim().toLowerCase();
  return type === JSON_TYPE || type.endsWith('+json');
};

/**
 * Returns whether a value without a content type is worth parsing: its first character opens an object or an array. Text such as `5` or
 * `true` may as well be an identifier, so a scalar is JSON only if its content type says so.
 */
export const mayBeJson = (value: Uint8Array): boolean => {
  for (const byte of value) {
    const isSpace = byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09;
    if (!isSpace) return byte === 0x7b || byte === 0x5b;
  }
  return false;
};
