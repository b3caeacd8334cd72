const ASTERISK = 0x2a;
const QUESTION = 0x3f;
const OPEN = 0x5b;
const CLOSE = 0x5d;
const CARET = 0x5e;
const BACKSLASH = 0x5c;
const DASH = 0x2d;

/**
 * Matches Redis's glob patterns: `*` is any bytes, `?` one byte, `[a-z]` and `[^a]` one byte of a class, and `\` escapes the next byte. The
 * time is bounded by the product of both lengths, because only the latest `*` is backtracked.
 */
export const matchesGlob = (pattern: Uint8Array, text: Uint8Array): boolean => {
  let p = 0;
  let t = 0;
  let starAt = -1;
  let starText = 0;
  while (t < text.length) {
    if (p < pattern.length && pattern[p] === ASTERISK) {
      starAt = p++;
      starText = t;
      continue;
    }
    const next = p < pattern.length ? afterMatch(pattern, p, text[t]) : -1;
    if (next >= 0) {
      p = next;
      t++;
      continue;
    }
    if (starAt < 0) return false;
    p = starAt + 1;
    t = ++starText;
  }
  while (p < pattern.length && pattern[p] === ASTERISK) p++;
  return p === pattern.length;
};

/** Returns the index after the pattern's next element if that element matches the byte, else −1. */
const afterMatch = (pattern: Uint8Array, at: number, byte: number): number => {
  if (pattern[at] === QUESTION) return at + 1;
  if (pattern[at] === BACKSLASH && at + 1 < pattern.length) return pattern[at + 1] === byte ? at + 2 : -1;
  if (pattern[at] !== OPEN) return pattern[at] === byte ? at + 1 : -1;
  let p = at + 1;
  const inverted = pattern[p] === CARET;
  if (inverted) p++;
  let matches = false;
  // A class that is not closed ends with the pattern.
  for (; p < pattern.length && pattern[p] !== CLOSE; p++) {
    if (pattern[p] === BACKSLASH && p + 1 < pattern.length) {
      if (pattern[++p] === byte) matches = true;
    } else if (pattern[p + 1] === DASH && p + 2 < pattern.length) {
      const [from, to] = [pattern[p], pattern[p + 2]];
      if (byte >= Math.min(from, to) && byte <= Math.max(from, to)) matches = true;
      p += 2;
    } else if (pattern[p] === byte) matches = true;
  }
  return matches === inverted ? -1 : Math.min(p + 1, pattern.length);
};

/** Returns the bytes that every match begins with. */
export const fixedPrefixOf = (pattern: Buffer): Buffer => {
  const bytes: number[] = [];
  for (let at = 0; at < pattern.length; at++) {
    if ([ASTERISK, QUESTION, OPEN].includes(pattern[at])) break;
    if (pattern[at] === BACKSLASH && at + 1 < pattern.length) at++;
    bytes.push(pattern[at]);
  }
  return Buffer.from(bytes);
};
