import { TidelineError, exactJson, scalarText } from '#kernel';

const OPERATORS = ['!=', '>=', '<=', '=', '>', '<'] as const;

/** A condition on a member of a JSON value: `qty>1`, `to.city="New York"`, `"first name"=Ann`. */
export interface MemberCondition {
  /** The path to the member, such as `['to', 'city']`. An array element is named by its index. */
  readonly path: readonly string[];
  readonly operator: (typeof OPERATORS)[number];
  readonly wanted: string;
}

const QUOTED = /"(?:[^"\\]|\\.)*"/g;
const PART = new RegExp(`(?:[^\\s"]|${QUOTED.source})+`, 'g');
/** A name with other characters, such as a space or a dot, is quoted. */
const NAME = new RegExp(`[\\p{L}\\p{M}\\p{N}_$-]+|${QUOTED.source}`, 'gu');
const CONDITION = new RegExp(`^((?:[\\p{L}\\p{M}\\p{N}_$.-]|${QUOTED.source})+)(${OPERATORS.join('|')})(.+)$`, 'u');

/** Decodes quoted text as a JSON string. Text that is not valid JSON only loses its quotes. */
const unquoted = (text: string): string =>
  text.replace(QUOTED, (quoted) => {
    try {
      return JSON.parse(quoted) as string;
    } catch {
      return quoted.slice(1, -1);
    }
  });

/** Parses conditions separated by spaces. Spaces within quotes do not separate. @throws TidelineError `bad-request` */
export const parseConditions = (line: string): readonly MemberCondition[] =>
  (line.match(PART) ?? []).map((part) => {
    const [, path, operator, wanted] = CONDITION.exec(part) ?? [];
    const names = path?.match(NAME);
    if (names?.join('.') === path && names)
      return {
        path: names.map(unquoted),
        operator: operator as MemberCondition['operator'],
        wanted: unquoted(wanted),
      };
    const message = `where is a list of conditions like qty>1 and to.city="New York", not ${part.slice(0, 80)}`;
    throw new TidelineError('bad-request', message, { details: { parameter: 'where' } });
  });

/** Text that JSON does not escape. */
const PLAIN = /^[\w.:+ -]+$/;

/** An array has its indexes and its length without naming them. */
const isWritten = (name: string): boolean => PLAIN.test(name) && !/^(\d+|length)$/.test(name);

/** Returns a text that every matching value contains, preferably a rare one, or null if none is known. */
export const textOfConditions = (conditions: readonly MemberCondition[]): string | null => {
  const equal = conditions.find(({ operator, wanted }) => operator === '=' && PLAIN.test(wanted));
  const other = conditions.find(({ operator, path }) => operator !== '!=' && isWritten(path.at(-1)!));
  return equal?.wanted ?? (other ? `"${other.path.at(-1)}"` : null);
};

/** A value that is not JSON meets only conditions with `!=`. */
export const meetsConditions = (value: Buffer | null, conditions: readonly MemberCondition[]): boolean => {
  const json = value === null ? undefined : parsed(value);
  return conditions.every(({ path, operator, wanted }) => holds(memberAt(json, path), operator, wanted));
};

const parsed = (value: Buffer): unknown => {
  try {
    return exactJson(value.toString());
  } catch {
    return undefined;
  }
};

const memberAt = (value: unknown, path: readonly string[]): unknown => {
  let at = value;
  for (const name of path) {
    if (typeof at !== 'object' || at === null || !Object.hasOwn(at, name)) return undefined;
    at = (at as Record<string, unknown>)[name];
  }
  return at;
};

const holds = (found: unknown, operator: MemberCondition['operator'], wanted: string): boolean => {
  if (found === undefined || (typeof found === 'object' && found !== null)) return operator === '!=';
  const text = found === null ? 'null' : scalarText(found as string | number | boolean);
  if (operator === '=') return text === wanted;
  if (operator === '!=') return text !== wanted;
  const order = compare(text, wanted);
  return found !== null && { '>': order > 0, '<': order < 0, '>=': order >= 0, '<=': order <= 0 }[operator];
};

const INTEGER = /^-?\d+$/;

/** Two numbers are compared as numbers, integers with every digit, and everything else as text. */
const compare = (a: string, b: string): number => {
  const difference = Number(a) - Number(b);
  if (difference === 0 && INTEGER.test(a) && INTEGER.test(b)) return Number(BigInt(a) - BigInt(b));
  return Number.isNaN(difference) ? (a < b ? -1 : a > b ? 1 : 0) : difference;
};
