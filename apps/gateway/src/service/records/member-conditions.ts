import { textSearchFor, TidelineError, exactJson, scalarText } from '#kernel';
import { foldedText } from '#views';

/** A condition on a member of a JSON value: `qty>1`, `to.city="New York"`, `"first name"=Ann`, `title~*=login`. */
interface MemberCondition {
  /** The path to the member, such as `['to', 'city']`. An array element is named by its index. */
  readonly path: readonly string[];
  /** `^=` asks for a text with this beginning, and `*=` for a text with this part. */
  readonly operator: '=' | '!=' | '^=' | '*=' | '>' | '>=' | '<' | '<=';
  /** It is in capitals if the condition ignores case. */
  readonly wanted: string;
  /** A `~` stands before the operator. */
  readonly ignoresCase: boolean;
  /** Present if a member that holds a list is compared by its elements. One element must meet all these conditions. */
  readonly ofElement?: readonly MemberCondition[];
}

/** The terms of a `where`, all of which must hold. A term has several conditions if `or` joins them, and then one of them must hold. */
export type MemberConditions = readonly (readonly MemberCondition[])[];

const CONDITIONS_MAX = 100_000;
/** The characters that all conditions may compare in one value. A condition on a short text counts as a few. */
const COMPARED_CHARS_MAX = 256 * 1024 * 1024;
const COMPARED_CHARS_MIN = 16;

const OR = /^or$/i;
const QUOTE_TO_ITS_END = /"(?:[^"\\]|\\.)*("?)/g;
const QUOTED = /"(?:[^"\\]|\\.)*"/g;
const PART = new RegExp(`(?:[^\\s"]|${QUOTED.source})+`, 'g');
/** A name with other characters, such as a space or a dot, is quoted. */
const NAME = new RegExp(`[\\p{L}\\p{M}\\p{N}_$-]+|${QUOTED.source}`, 'gu');
const CONDITION = new RegExp(`^((?:[\\p{L}\\p{M}\\p{N}_$.-]|${QUOTED.source})+)(~?[!^*]?=|[<>]=?)(.+)$`, 'u');

/** Decodes quoted text as a JSON string. Text that is not valid JSON only loses its quotes. */
const unquoted = (text: string): string =>
  text.replace(QUOTED, (quoted) => {
    try {
      return JSON.parse(quoted) as string;
    } catch {
      return quoted.slice(1, -1);
    }
  });

const wrongWhere = (problem: string): TidelineError =>
  new TidelineError('bad-request', `where ${problem}`, { details: { parameter: 'where' } });

const conditionOf = (part: string): MemberCondition => {
  const [, path, operator, wanted] = CONDITION.exec(part) ?? [];
  const names = path?.match(NAME);
  if (!names || names.join('.') !== path)
    throw wrongWhere(`is a list of conditions like qty>1 and to.city="New York", not ${part.slice(0, 80)}`);
  const ignoresCase = operator.startsWith('~');
  return {
    path: names.map(unquoted),
    operator: operator.replace('~', '') as MemberCondition['operator'],
    wanted: ignoresCase ? foldedText(unquoted(wanted)) : unquoted(wanted),
    ignoresCase,
  };
};

/** A quote without an end separates like a space. If it stayed, the search for an end would begin again at each escaped quote behind it. */
const withoutOpenQuotes = (line: string): string =>
  line.replace(QUOTE_TO_ITS_END, (quoted, end: string) => (end === '' ? quoted.replaceAll('"', ' ') : quoted));

/** Parses conditions separated by spaces or by `or`. Spaces within quotes do not separate. @throws TidelineError `bad-request` */
export const parseConditions = (line: string): MemberConditions => {
  const parts: string[] = [];
  let conditions = 0;
  for (const [part] of withoutOpenQuotes(line).matchAll(PART)) {
    parts.push(part);
    if (!OR.test(part) || OR.test(parts.at(-2) ?? '')) conditions++;
    if (conditions > CONDITIONS_MAX) throw wrongWhere(`has at most ${CONDITIONS_MAX} conditions`);
  }
  const terms: MemberCondition[][] = [];
  for (let i = 0; i < parts.length; i++) {
    if (OR.test(parts[i]) && i > 0 && i + 1 < parts.length) terms.at(-1)!.push(conditionOf(parts[++i]));
    else terms.push([conditionOf(parts[i])]);
  }
  return terms;
};

const soleConditionsOf = (terms: MemberConditions): MemberCondition[] =>
  terms.filter(({ length }) => length === 1).flat();

/** Lets conditions compare lists as `find` does: `tags=a` needs one such element, `tags!=a` none, and `n>1 n<5` one between both bounds. */
export const byElements = (terms: MemberConditions): MemberConditions => {
  const boundsByPath = new Map<string, MemberCondition[]>();
  const boundsBeside = new Map<MemberCondition, MemberCondition[]>();
  for (const bound of soleConditionsOf(terms).filter(({ operator }) => /[<>]/.test(operator))) {
    const path = JSON.stringify(bound.path);
    const bounds = boundsByPath.get(path) ?? [];
    bounds.push(bound);
    boundsByPath.set(path, bounds);
    boundsBeside.set(bound, bounds);
  }
  return terms.map((term) => term.map((each) => ({ ...each, ofElement: boundsBeside.get(each) ?? [each] })));
};

/** Text that JSON does not escape. */
const PLAIN = /^[\w.:+ -]+$/;

/** An array has its indexes and its length without naming them. */
const isWritten = (name: string): boolean => PLAIN.test(name) && !/^(\d+|length)$/.test(name);

/** Returns a text that every matching value contains, preferably a rare one, or null if none is known. */
export const textOfConditions = (terms: MemberConditions): string | null => {
  const conditions = soleConditionsOf(terms);
  const equal = conditions.find(
    ({ operator, wanted, ignoresCase }) => operator === '=' && !ignoresCase && PLAIN.test(wanted),
  );
  const other = conditions.find(({ operator, path }) => operator !== '!=' && isWritten(path.at(-1)!));
  return equal?.wanted ?? (other ? `"${other.path.at(-1)}"` : null);
};

/** A value that is not JSON meets only conditions with `!=`. @throws TidelineError `request-too-large` */
export const meetsConditions = (value: Buffer | null, terms: MemberConditions): boolean => {
  const json = value === null ? undefined : parsed(value);
  const work: Work = { chars: 0 };
  return terms.every((term) => term.some((condition) => holds(memberAt(json, condition.path), condition, work)));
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

/** The characters that the conditions have compared in one value so far. */
interface Work {
  chars: number;
}

const count = (work: Work, chars: number): void => {
  if ((work.chars += chars) <= COMPARED_CHARS_MAX) return;
  const message = `the conditions of where would compare more than ${COMPARED_CHARS_MAX} characters of one value: give fewer`;
  throw new TidelineError('request-too-large', message, { details: { limit: COMPARED_CHARS_MAX } });
};

const holds = (found: unknown, condition: MemberCondition, work: Work): boolean => {
  const { operator, ofElement } = condition;
  if (ofElement === undefined || !Array.isArray(found)) return holdsForValue(found, condition, work);
  const passes = (element: unknown): boolean => ofElement.every((each) => holdsForValue(element, each, work));
  return operator === '!=' ? found.every(passes) : found.some(passes);
};

const holdsForValue = (found: unknown, { operator, wanted, ignoresCase }: MemberCondition, work: Work): boolean => {
  count(work, COMPARED_CHARS_MIN);
  if (found === undefined || (typeof found === 'object' && found !== null)) return operator === '!=';
  const stored = found === null ? 'null' : scalarText(found as string | number | boolean);
  count(work, ignoresCase || operator === '*=' ? stored.length : Math.min(stored.length, wanted.length));
  const text = ignoresCase ? foldedText(stored) : stored;
  if (operator === '=') return text === wanted;
  if (operator === '!=') return text !== wanted;
  // Only a text is the same as its own text, even among the numbers that `exactJson` keeps as strings.
  if (operator === '^=') return found === stored && text.startsWith(wanted);
  if (operator === '*=') return found === stored && textSearchFor(wanted)(text);
  count(work, text.length + wanted.length);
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
