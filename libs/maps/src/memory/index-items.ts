/*
 * The items of an index. A byte is one character (latin1), so items sort as their bytes do.
 *
 *     item     prefix, then the state's key
 *     prefix   the value's UTF-8, with NUL as NUL SOH, then NUL NUL
 *
 * The items of a sorted index are the cursors of its pages, which hosts of different releases share.
 */
const END = '\0\0';
/** Text of these characters is its own UTF-8, and has no NUL. */
const PLAIN = /^[ -~]*$/;

/** Returns where the key of an item begins. */
export const keyStartOf = (item: string): number => item.indexOf(END) + END.length;

/** Returns the text that the items of a value begin with. */
export const prefixOf = (value: string): string =>
  (PLAIN.test(value) ? value : Buffer.from(value).toString('latin1').replaceAll('\0', '\0\u0001')) + END;
