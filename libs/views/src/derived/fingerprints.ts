const TABLE_BITS = 6;
const FIRST_CELLS = 8;
const GROWTH = 1.25;
const LOAD_MAX = 0.85;
const LOAD_MIN = 0.3;
const NO_CELLS = new Uint32Array(0);

const double = new Float64Array(1);
const halves = new Int32Array(double.buffer);

/** The two lanes of the running hash. */
let low = 0;
let high = 0;

const mixWord = (word: number): void => {
  low = Math.imul(low ^ word, 0x85ebca6b);
  low ^= low >>> 15;
  high = Math.imul(high ^ word, 0xc2b2ae35);
  high ^= high >>> 13;
};

const mixText = (text: string): void => {
  for (let i = 0; i < text.length; i++) mixWord(text.charCodeAt(i));
  mixWord(~text.length);
};

const mix = (value: unknown): void => {
  if (typeof value === 'string') mixText(value);
  else if (typeof value === 'number') {
    double[0] = value;
    mixWord(halves[0]);
    mixWord(halves[1]);
  } else if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) mix(value[i]);
    mixWord(value.length);
  } else if (typeof value === 'object' && value !== null) {
    for (const name in value) {
      mixText(name);
      mix((value as Record<string, unknown>)[name]);
    }
  } else mixWord(value === true ? 1 : value === false ? 2 : 3);
};

/** Sets `low` to the fingerprint, which is never 0, and returns the number of its table. */
const hash = (key: string, result: unknown): number => {
  [low, high] = [0x811c9dc5 | 0, 0x2545f491];
  mixText(key);
  mix(result);
  mixWord(high);
  low ||= 1;
  return high >>> (32 - TABLE_BITS);
};

const homeOf = (print: number, { length }: Uint32Array): number => Math.floor((print * length) / 2 ** 32);

const insert = (cells: Uint32Array, print: number): void => {
  let at = homeOf(print, cells);
  while (cells[at] !== 0) if (++at === cells.length) at = 0;
  cells[at] = print;
};

/**
 * Shows whether a function gives a former row the result that it gave before, at about five bytes for each row. It is a multiset of 38-bit
 * hashes of key and result, in tables with linear probing. Among ten million rows, one wrong result in 27,000 meets the hash of another row.
 */
export class Fingerprints {
  bufferBytes = 0;
  private readonly tables: Uint32Array[] = Array.from({ length: 2 ** TABLE_BITS }, () => NO_CELLS);
  private readonly counts = new Uint32Array(2 ** TABLE_BITS);

  /** `result` is made of texts, numbers, booleans, null, arrays and plain objects. */
  add(key: string, result: unknown = null): void {
    const number = hash(key, result);
    const { length } = this.tables[number];
    if (++this.counts[number] > length * LOAD_MAX) this.resize(number, Math.ceil(length * GROWTH));
    insert(this.tables[number], low >>> 0);
  }

  /** Returns false if the key was not added with this result. */
  remove(key: string, result: unknown = null): boolean {
    const number = hash(key, result);
    const [cells, print] = [this.tables[number], low >>> 0];
    const { length } = cells;
    if (length === 0) return false;
    let gap = homeOf(print, cells);
    for (; cells[gap] !== print; gap = gap + 1 === length ? 0 : gap + 1) if (cells[gap] === 0) return false;
    // A later cell of the same cluster moves into the gap, unless its home is behind the gap.
    for (let at = (gap + 1) % length; cells[at] !== 0; at = at + 1 === length ? 0 : at + 1) {
      const home = homeOf(cells[at], cells);
      if (gap < at ? gap < home && home <= at : gap < home || home <= at) continue;
      cells[gap] = cells[at];
      gap = at;
    }
    cells[gap] = 0;
    if (--this.counts[number] < length * LOAD_MIN && length > FIRST_CELLS) this.resize(number, length >>> 1);
    return true;
  }

  private resize(number: number, length: number): void {
    const [before, cells] = [this.tables[number], new Uint32Array(Math.max(FIRST_CELLS, length))];
    for (let i = 0; i < before.length; i++) if (before[i] !== 0) insert(cells, before[i]);
    this.tables[number] = cells;
    this.bufferBytes += cells.byteLength - before.byteLength;
  }
}
