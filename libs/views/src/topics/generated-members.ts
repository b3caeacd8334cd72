import type { Schema } from './schema.js';
import { memberAt, membersBeyond, type Member } from './value-members.js';

/*
 * A member is *generated* if parsing one stored value gives it different values at different times, as with a default of `randomUUID()`
 * or `Date.now()`. No validator tells which of its defaults are constant, so the value is parsed again, at another time:
 *
 *     does the output add or change a member? ──► is each of them a known constant? ──► parse again, and compare
 *                        │ no                                     │ yes
 *                        └────────────► nothing is generated ◄────┘
 */

/** The shifts of the clock, each of which changes every part of a date. A check against the clock may refuse the value under some. */
const SHIFTS_MS = [-1, 1, 0].map((sign) => sign * (400 * 86_400_000 + 3_661_001));
/** The parses before a member counts as a constant. A random choice among few values would pass a single one too often. */
const PROOFS = 24;
const CONSTANTS_MAX = 256;
const CONSTANT_CHARS_MAX = 256;
/** A number that is this close to the present time may come from a reference to `Date.now`, which no shift reaches. */
const NOW_MS = 10_000;
const TICK_POLLS_MAX = 1_000_000;

interface Learnt {
  /** The members that have proved constant, each as its name and its JSON. */
  readonly constants: Set<string>;
  /** Whether the members of this name that are near the present time follow the clock. */
  readonly clocks: Map<string, boolean>;
}
const learntOf = new WeakMap<Schema, Learnt>();

/** Parses the stored value anew. Returns undefined if it does not fit. */
type Parse = () => unknown;

const atOtherTime = (shiftMs: number, parse: Parse): unknown => {
  const present = globalThis.Date;
  const now = (): number => present.now() + shiftMs;
  globalThis.Date = new Proxy(present, {
    get: (target, name) => (name === 'now' ? now : Reflect.get(target, name)),
    construct: (target, args) => Reflect.construct(target, args.length === 0 ? [now()] : args),
    apply: () => new present(now()).toString(),
  });
  try {
    return parse();
  } finally {
    globalThis.Date = present;
  }
};

const changedMember = (output: unknown, parse: Parse): Member | undefined => {
  for (const shiftMs of SHIFTS_MS) {
    const again = atOtherTime(shiftMs, parse);
    if (again !== undefined) return membersBeyond(output, again)?.[0];
  }
  return undefined;
};

/** Waits for the next millisecond, once for each name. */
const followsClock = ({ clocks }: Learnt, { path, value }: Member, parse: Parse): boolean => {
  if (typeof value !== 'number' || Number.isNaN(value) || Math.abs(value - Date.now()) > NOW_MS) return false;
  const name = path.at(-1) ?? '';
  if (!clocks.has(name) && clocks.size < CONSTANTS_MAX) {
    const startMs = Date.now();
    for (let polls = 0; polls < TICK_POLLS_MAX; polls++) if (Date.now() !== startMs) break;
    clocks.set(name, (memberAt(parse(), path) ?? value) !== value);
  }
  return clocks.get(name) === true;
};

const constantOf = ({ path, value }: Member): string =>
  `${path.at(-1)} ${typeof value === 'object' ? jsonOf(value) : String(value as string)}`;

const jsonOf = (value: unknown): string => {
  try {
    return JSON.stringify(value);
  } catch {
    return '';
  }
};

/** Returns the path of a generated member of `output`, which `parse` has made of `stored` with this schema. Returns null if it has none. */
export const generatedMember = (
  schema: Schema,
  { stored, output }: { readonly stored: unknown; readonly output: unknown },
  parse: Parse,
): readonly string[] | null => {
  const added = membersBeyond(output, stored);
  if (added === null) return null;
  let learnt = learntOf.get(schema);
  if (learnt === undefined) learntOf.set(schema, (learnt = { constants: new Set(), clocks: new Map() }));
  const { constants } = learnt;
  const unknown = added.map(constantOf).filter((text) => !constants.has(text));
  if (unknown.length === 0) return null;
  const learning = unknown
    .filter(({ length }) => length <= CONSTANT_CHARS_MAX)
    .slice(0, CONSTANTS_MAX - constants.size);
  let found = added.find((member) => followsClock(learnt, member, parse));
  for (let left = learning.length > 0 ? PROOFS : 1; found === undefined && left > 0; left--)
    found = changedMember(output, parse);
  if (found !== undefined) return found.path;
  for (const text of learning) constants.add(text);
  return null;
};
