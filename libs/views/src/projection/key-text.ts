import { isUtf8 } from 'node:buffer';

/**
 * Keys as texts, without loss. A key that is not UTF-8 has one character for each byte: bytes below 0x80 are themselves, and the others are
 * the lone surrogates U+DC80 to U+DCFF, as in Python's PEP 383. No UTF-8 decodes to those, so different keys have different texts.
 */
const ESCAPE_BASE = 0xdc00;
const HIGH_BYTES = /[\u0080-\u00ff]/g;
const ESCAPED_BYTE = /([\udc80-\udcff])/u;

/** Returns the text under which derived views know a key. */
export const textOfKey = (key: Uint8Array): string => {
  const bytes = Buffer.from(key.buffer, key.byteOffset, key.length);
  if (isUtf8(bytes)) return bytes.toString();
  return bytes.toString('latin1').replace(HIGH_BYTES, (byte) => String.fromCharCode(ESCAPE_BASE + byte.charCodeAt(0)));
};

/** Up to this length, a loop is faster than `Buffer.from`. */
const LOOP_CHARS_MAX = 48;

/** Returns null if the text is not ASCII. */
const asciiBytesOf = (text: string): Buffer | null => {
  const bytes = Buffer.allocUnsafe(text.length);
  for (let i = 0; i < text.length; i++) if ((bytes[i] = text.charCodeAt(i)) >= 0x80) return null;
  return bytes;
};

/** Returns the bytes that a key of a derived view stands for. */
export const bytesOfKey = (key: string): Buffer => {
  const ascii = key.length <= LOOP_CHARS_MAX ? asciiBytesOf(key) : null;
  if (ascii !== null) return ascii;
  if (!ESCAPED_BYTE.test(key)) return Buffer.from(key);
  const parts = key.split(ESCAPED_BYTE);
  return Buffer.concat(
    parts.map((part, i) => (i % 2 ? Buffer.of(part.charCodeAt(0) - ESCAPE_BASE) : Buffer.from(part))),
  );
};

const SCRATCH_BYTES_MAX = 128;
const scratches: Uint8Array[] = [];

/** Returns the bytes of a key that has one character per byte. They are valid until the next call. A new buffer would cost more than their hash. */
export const scratchOf = (key: string): Uint8Array => {
  if (key.length > SCRATCH_BYTES_MAX) return Buffer.from(key, 'latin1');
  const bytes = (scratches[key.length] ??= Buffer.alloc(key.length));
  for (let i = 0; i < key.length; i++) bytes[i] = key.charCodeAt(i);
  return bytes;
};
