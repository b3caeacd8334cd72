import { TidelineError } from './errors.js';

const ASTERISK = 0x2a;
const QUESTION = 0x3f;
const OPEN = 0x5b;
const CLOSE = 0x5d;
const CARET = 0x5e;
const BACKSLASH = 0x5c;
const DASH = 0x2d;

/** The steps that one matcher may take beyond those that its texts allow. They take about half a second. */
const GLOB_STEPS_MAX = 2 ** 27;
/** An ordinary pattern takes one or two steps for each byte of a text. */
const STEPS_PER_BYTE = 16;

const tooManySteps = (): TidelineError =>
  new TidelineError(
    'request-too-large',
    `matching the pattern takes more than ${GLOB_STEPS_MAX} steps: use a shorter pattern`,
    { details: { limit: GLOB_STEPS_MAX } },
  );

/**
 * Matches Redis's glob patterns: `*` is any bytes, `?` one byte, `[a-z]` and `[^a]` one byte of a class, and `\` escapes the next byte.
 * One match may take the product of both lengths, and a command may match a million keys. So all matches of a command share one matcher,
 * which limits their steps.
 */
export class GlobMatcher {
  constructor(private stepsLeft = GLOB_STEPS_MAX) {}

  /** @throws TidelineError `request-too-large` */
  matches(pattern: Uint8Array, text: Uint8Array): boolean {
    this.stepsLeft += STEPS_PER_BYTE * text.length;
    let p = 0;
    let t = 0;
    let starAt = -1;
    let starText = 0;
    while (t < text.length) {
      if (--this.stepsLeft < 0) throw tooManySteps();
      if (p < pattern.length && pattern[p] === ASTERISK) {
        starAt = p++;
        starText = t;
        continue;
      }
      const next = p < pattern.length ? this.afterMatch(pattern, p, text[t]) : -1;
      if (next >= 0) {
        p = next;
        t++;
        continue;
      }
      if (starAt < 0) return false;
      p = starAt + 1;
      t = ++starText;
    }
    for (; p < pattern.length && pattern[p] === ASTERISK; p++) if (--this.stepsLeft < 0) throw tooManySteps();
    return p === pattern.length;
  }

  /** Returns the index after the pattern's next element if that element matches the byte, else −1. */
  private afterMatch(pattern: Uint8Array, at: number, byte: number): number {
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
    this.stepsLeft -= p - at;
    return matches === inverted ? -1 : Math.min(p + 1, pattern.length);
  }
}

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
