import { bytesOfTable, memoryOfFrame, readParts, readValue } from '#maps';
import type { FrozenState, Loading, SharedParts } from '#maps';
import type { Contribution } from './grouping.js';

const TABLE_BITS = 6;
const FIRST_CELLS = 8;
const GROWTH = 1.25;
/** During a build, a table grows towards the size at which all rows will give it this load, by at most this factor at a time. */
const BUILT_LOAD = 0.78;
const BUILD_GROWTH_MAX = 8;
const LOAD_MAX = 0.85;
const LOAD_MIN = 0.3;
const NO_CELLS = new Uint32Array(0);

const double = new Float64Array(1);
const halves = new Int32Array(double.buffer);

/** The two lanes of the running hash. */
const lanes = new Int32Array(2);

const mixWord = (word: number): void => {
  const low = Math.imul(lanes[0] ^ word, 0x85ebca6b);
  const high = Math.imul(lanes[1] ^ word, 0xc2b2ae35);
  lanes[0] = low ^ (low >>> 15);
  lanes[1] = high ^ (high >>> 13);
};

/** Texts are most of a row, so this takes two characters at a time, and keeps the lanes in registers. */
const mixText = (text: string): void => {
  const { length } = text;
  let one = lanes[0];
  let other = lanes[1];
  for (let i = 1; i < length; i += 2) {
    const word = text.charCodeAt(i - 1) | (text.charCodeAt(i) << 16);
    one = Math.imul(one ^ word, 0x85ebca6b);
    one ^= one >>> 15;
    other = Math.imul(other ^ word, 0xc2b2ae35);
    other ^= other >>> 13;
  }
  lanes[0] = one;
  lanes[1] = other;
  mixWord(length % 2 === 0 ? ~length : (length << 16) | text.charCodeAt(length - 1));
};

const mix = (value: unknown): void => {
  if (typeof value === 'string') mixText(value);
  else if (typeof value === 'number') {
    double[0] = value;
    mixWord(halves[0]);
    mixWord(halves[1]);
  } else if (value === null) mixWord(3);
  else mixOther(value);
};

const mixFields = (fields: Readonly<Record<string, unknown>>): void => {
  for (const name in fields) {
    mixText(name);
    mix(fields[name]);
  }
};

const mixOther = (value: unknown): void => {
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) mix(value[i]);
    mixWord(value.length);
  } else if (isPlainObject(value)) mixFields(value);
  else if (value instanceof Date) mix(value.getTime());
  else mixWord(value === true ? 1 : value === false ? 2 : 3);
};

/** An instance of a class may have counters and caches that say nothing about its value. */
const isPlainObject = (value: unknown): value is Record<string, unknown> => {
  if (typeof value !== 'object' || value === null) return false;
  const prototype = Object.getPrototypeOf(value) as object | null;
  // In a test, the prototype of plain objects may be that of another realm.
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null;
};

/** Returns a hash of 38 bits: the number of a table, and then a cell, which is never 0. The result must not contain itself. */
export const fingerprintOf = (key: string, result: unknown = null): number => {
  begin(key);
  mix(result);
  return end();
};

/** The fields count even if they are those of an instance. */
export const fingerprintOfContribution = (key: string, { fields, pane, inputs }: Contribution): number => {
  begin(key);
  mixFields(fields);
  mix(pane);
  for (let i = 0; i < inputs.length; i++) mix(inputs[i]);
  return end();
};

const begin = (key: string): void => {
  lanes[0] = 0x811c9dc5;
  lanes[1] = 0x2545f491;
  mixText(key);
};

const end = (): number => {
  mixWord(lanes[1]);
  return (lanes[1] >>> (32 - TABLE_BITS)) * 2 ** 32 + (lanes[0] >>> 0 || 1);
};

const tableOf = (print: number): number => Math.floor(print / 2 ** 32);

/** Returns the place of the cell, or −1. */
const search = (cells: Uint32Array, cell: number): number => {
  if (cells.length === 0) return -1;
  let at = homeOf(cell, cells);
  for (; cells[at] !== cell; at = at + 1 === cells.length ? 0 : at + 1) if (cells[at] === 0) return -1;
  return at;
};

const homeOf = (cell: number, { length }: Uint32Array): number => Math.floor((cell * length) / 2 ** 32);

const insert = (cells: Uint32Array, cell: number): void => {
  let at = homeOf(cell, cells);
  while (cells[at] !== 0) if (++at === cells.length) at = 0;
  cells[at] = cell;
};

/**
 * Shows whether a function gives a former row the result that it gave before, at about five bytes for each row. It is a multiset of
 * the hashes of key and result, in tables with linear probing. Among ten million rows, one wrong result in 27,000 meets the hash of another row.
 */
export class Fingerprints {
  bufferBytes = 0;
  private readonly tables: Uint32Array[] = Array.from({ length: 2 ** TABLE_BITS }, () => NO_CELLS);
  private readonly counts = new Uint32Array(2 ** TABLE_BITS);
  private shared: SharedParts<Uint32Array> | null = null;

  /** `input` gives the rows. Its progress tells how many will come, so that a build copies the tables less often. */
  constructor(private readonly input: { readonly loadedShare: number } = { loadedShare: 1 }) {}

  add(print: number): void {
    const number = tableOf(print);
    const { length } = this.tables[number];
    if (++this.counts[number] > length * LOAD_MAX) this.grow(number);
    insert(this.tableToChange(number), print >>> 0);
  }

  has(print: number): boolean {
    return search(this.tables[tableOf(print)], print >>> 0) >= 0;
  }

  /** Returns whether it was there. */
  remove(print: number): boolean {
    const number = tableOf(print);
    const cells = this.tableToChange(number);
    const { length } = cells;
    let gap = search(cells, print >>> 0);
    if (gap < 0) return false;
    // A later cell of the same cluster moves into the gap, unless its home is behind the gap.
    for (let at = (gap + 1) % length; cells[at] !== 0; at = at + 1 === length ? 0 : at + 1) {
      const home = homeOf(cells[at], cells);
      if (gap < at ? gap < home && home <= at : gap < home || home <= at) continue;
      cells[gap] = cells[at];
      gap = at;
    }
    cells[gap] = 0;
    if (--this.counts[number] < length * LOAD_MIN && length > FIRST_CELLS && this.input.loadedShare === 1)
      this.resize(number, length >>> 1);
    return true;
  }

  /** A table without any hash is left out. */
  freeze(state: FrozenState): void {
    const { tables, counts } = this;
    state.value([...counts]);
    const filled = tables.filter((_cells, number) => counts[number] > 0);
    this.shared = state.share(filled, ({ byteLength }) => byteLength, bytesOfTable);
  }

  *restore(): Loading {
    const { tables, counts } = this;
    counts.set(yield* readValue<number[]>());
    const numbers = [...counts.keys()].filter((number) => counts[number] > 0);
    yield* readParts((frame, i) => {
      tables[numbers[i]] = new Uint32Array(memoryOfFrame(frame));
      this.bufferBytes += frame.length;
    });
  }

  private tableToChange(number: number): Uint32Array {
    const cells = this.tables[number];
    return this.shared?.giveUp(cells) === true ? (this.tables[number] = cells.slice()) : cells;
  }

  private grow(number: number): void {
    const { length } = this.tables[number];
    const expected = this.counts[number] / this.input.loadedShare / BUILT_LOAD;
    this.resize(number, Math.ceil(Math.max(length * GROWTH, Math.min(expected, length * BUILD_GROWTH_MAX))));
  }

  private resize(number: number, length: number): void {
    const [before, cells] = [this.tables[number], new Uint32Array(Math.max(FIRST_CELLS, length))];
    for (let i = 0; i < before.length; i++) if (before[i] !== 0) insert(cells, before[i]);
    this.tables[number] = cells;
    this.bufferBytes += cells.byteLength - before.byteLength;
  }
}
