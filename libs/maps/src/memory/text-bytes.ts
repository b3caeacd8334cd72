/*
 * Any text as the bytes of a `SortedBytes`, one character per byte, in the order that JavaScript gives the texts:
 *
 *     a UTF-16 unit below 0x80    itself
 *     any other unit              0x80 plus its two highest bits, then twice seven bits
 *
 * No byte is above 0x83, so `TEXT_END` can end such a text within an item.
 */
export const TEXT_END = '\xff';

const NOT_ASCII = /[\u0080-\uffff]/;
const WIDE_UNITS = /[\u0080-\uffff]/g;
const WIDE_BYTES = /[\x80-\x83][^]{2}/g;

export const isAscii = (text: string): boolean => !NOT_ASCII.test(text);

const bytesOfUnit = (char: string): string => {
  const unit = char.charCodeAt(0);
  return String.fromCharCode(0x80 | (unit >>> 14), (unit >>> 7) & 0x7f, unit & 0x7f);
};

const unitOfBytes = (bytes: string): string =>
  String.fromCharCode(((bytes.charCodeAt(0) & 3) << 14) | (bytes.charCodeAt(1) << 7) | bytes.charCodeAt(2));

export const sortedBytesOf = (text: string): string => (isAscii(text) ? text : text.replace(WIDE_UNITS, bytesOfUnit));

export const textOfSortedBytes = (bytes: string): string =>
  isAscii(bytes) ? bytes : bytes.replace(WIDE_BYTES, unitOfBytes);
