/**
 * V8 prepares its skips for only the last 250 characters of a pattern. With a longer one, `includes` may compare most of the pattern at every
 * position of the text, which takes minutes for a megabyte of each.
 */
export const NATIVE_SEARCH_MAX = 250;

/** For each length of a partial match, returns the length of its longest proper end that also begins the pattern. */
const fallbacksOf = (pattern: string): Int32Array => {
  const fallbacks = new Int32Array(pattern.length + 1);
  for (let i = 1, matched = 0; i < pattern.length; i++) {
    while (matched > 0 && pattern.charCodeAt(i) !== pattern.charCodeAt(matched)) matched = fallbacks[matched];
    if (pattern.charCodeAt(i) === pattern.charCodeAt(matched)) matched++;
    fallbacks[i + 1] = matched;
  }
  return fallbacks;
};

/** Returns a test of whether a text includes the pattern. Its time follows the text's length, by the method of Knuth, Morris and Pratt. */
export const textSearchFor = (pattern: string): ((text: string) => boolean) => {
  if (pattern.length <= NATIVE_SEARCH_MAX) return (text) => text.includes(pattern);
  const head = pattern.slice(0, NATIVE_SEARCH_MAX);
  let fallbacks: Int32Array | undefined;
  return (text) => {
    const start = text.length < pattern.length ? -1 : text.indexOf(head);
    if (start < 0) return false;
    fallbacks ??= fallbacksOf(pattern);
    for (let i = start, matched = 0; i < text.length; i++) {
      while (matched > 0 && text.charCodeAt(i) !== pattern.charCodeAt(matched)) matched = fallbacks[matched];
      if (text.charCodeAt(i) === pattern.charCodeAt(matched) && ++matched === pattern.length) return true;
    }
    return false;
  };
};

/** Returns the same test for bytes. */
export const byteSearchFor = (pattern: Buffer): ((bytes: Buffer) => boolean) => {
  if (pattern.length <= NATIVE_SEARCH_MAX) return (bytes) => bytes.includes(pattern);
  const isIn = textSearchFor(pattern.toString('latin1'));
  return (bytes) => bytes.length >= pattern.length && isIn(bytes.toString('latin1'));
};
