import { isPlain, type Reads } from './narrow-rows.js';

/** Every way of using an object, but for reading one member. */
const OTHER_USES = [
  'defineProperty',
  'deleteProperty',
  'getOwnPropertyDescriptor',
  'getPrototypeOf',
  'has',
  'isExtensible',
  'ownKeys',
  'preventExtensions',
  'set',
  'setPrototypeOf',
] as const;

/** A function that always reads the same fields is watched for this many rows. Its first calls may throw before they have read them all. */
const FIXED_ROWS_WATCHED = 1000;

/** Puts the rows that one function gets behind a proxy, which notices every use beyond the fields that the function should read. */
export class RowGuard {
  private readonly handler: ProxyHandler<Record<string | symbol, unknown>>;
  /** A proxy costs more than a small function, so it is left out once it can show nothing new. */
  private rowsLeft: number;

  constructor({ fields, isFixed = false }: Reads, miss: () => never) {
    const expected = new Set<string | symbol>(fields);
    this.rowsLeft = isFixed ? FIXED_ROWS_WATCHED : Infinity;
    this.handler = {
      ...Object.fromEntries(OTHER_USES.map((use) => [use, miss])),
      get: (row, name) => (expected.has(name) ? row[name] : miss()),
    };
  }

  around(row: unknown): unknown {
    if (this.rowsLeft === 0 || !isPlain(row)) return row;
    this.rowsLeft--;
    return new Proxy(row, this.handler);
  }
}
