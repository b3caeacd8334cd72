import { result, type Result } from '#wire';
import type { MultiKeyRead, Problem } from '../data-type.js';
import { integerOf, integerProblem, isWord } from '../arguments.js';
import { reject } from '../effects.js';
import { typeProblem } from './typed-state.js';
import { scanWork } from '../scan-work.js';

/** Limit on the product of the strings' lengths, which is the size of the table. Filling it takes about 10 ms. */
const CELLS_MAX = 4 * 1024 * 1024;
const NO_BYTES = Buffer.alloc(0);

interface Options {
  readonly len: boolean;
  readonly idx: boolean;
  readonly withMatchLength: boolean;
  readonly matchMin: number;
}

const optionsOf = (args: readonly Buffer[]): Options | Problem => {
  const options = { len: false, idx: false, withMatchLength: false, matchMin: 0 };
  for (let i = 0; i < args.length; i++) {
    if (isWord(args[i], 'len')) options.len = true;
    else if (isWord(args[i], 'idx')) options.idx = true;
    else if (isWord(args[i], 'withmatchlen')) options.withMatchLength = true;
    else if (isWord(args[i], 'minmatchlen') && i + 1 < args.length) {
      const problem = integerProblem(args[++i], 'minmatchlen');
      if (problem !== null) return problem;
      options.matchMin = integerOf(args[i])!;
    } else return reject('syntax', 'after the key come len, or idx with minmatchlen n and withmatchlen');
  }
  return options.len && options.idx ? 'len does not go with idx, which has the length too' : options;
};

/** A run of equal bytes in both strings: its last position in each, and its length. */
interface Match {
  readonly a: number;
  readonly b: number;
  length: number;
}

/** Returns the matches that make up the longest common subsequence, from its end. */
const matchesOf = (a: Buffer, b: Buffer): Match[] => {
  const width = b.length + 1;
  const lengths = new Uint32Array((a.length + 1) * width);
  for (let i = 1; i <= a.length; i++) {
    for (let j = 1; j <= b.length; j++) {
      const at = i * width + j;
      lengths[at] =
        a[i - 1] === b[j - 1] ? lengths[at - width - 1] + 1 : Math.max(lengths[at - width], lengths[at - 1]);
    }
  }
  scanWork.bytes += lengths.length;
  const matches: Match[] = [];
  let open = false;
  for (let i = a.length, j = b.length; i > 0 && j > 0;) {
    if (a[i - 1] === b[j - 1]) {
      if (open) matches[matches.length - 1].length++;
      else matches.push({ a: i - 1, b: j - 1, length: 1 });
      open = true;
      i--;
      j--;
      continue;
    }
    open = false;
    if (lengths[(i - 1) * width + j] > lengths[i * width + j - 1]) i--;
    else j--;
  }
  return matches;
};

const rangeResult = (last: number, length: number): Result =>
  result.list([result.integer(last - length + 1), result.integer(last)]);

/** The longest common subsequence of two strings, as in Redis. */
export const lcs: MultiKeyRead = {
  usage: 'key key [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]',
  validate: ([, ...rest]) => {
    const options = optionsOf(rest);
    return options !== null && typeof options === 'object' && 'len' in options ? null : (options as Problem);
  },
  keys: ([other]) => [other],
  readAll: (states, [, ...rest]) => {
    const problem = typeProblem(states, '');
    if (problem !== null) return problem;
    const [a, b] = states.map((state) => state?.value ?? NO_BYTES);
    if (a.length * b.length > CELLS_MAX)
      return reject('record-too-large', 'the strings are too long to be compared so');
    const { len, idx, withMatchLength, matchMin } = optionsOf(rest) as Options;
    const matches = matchesOf(a, b);
    const length = result.integer(matches.reduce((sum, match) => sum + match.length, 0));
    if (len) return length;
    if (!idx) {
      const parts = matches.map((match) => a.subarray(match.a - match.length + 1, match.a + 1));
      return result.bytes(Buffer.concat(parts.toReversed()));
    }
    const shown = matches
      .filter((match) => match.length >= matchMin)
      .map((match) => {
        const places = [rangeResult(match.a, match.length), rangeResult(match.b, match.length)];
        return result.list(withMatchLength ? [...places, result.integer(match.length)] : places);
      });
    const name = (text: string): Result => result.bytes(Buffer.from(text));
    return result.map([
      [name('matches'), result.list(shown)],
      [name('len'), length],
    ]);
  },
};
