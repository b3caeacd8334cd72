import { ExactNumber } from './exact-json';

/**
 * A parsed filter line such as `key:order-1 type:placed item=tea qty>1 some words`. Fields are named like the routes' parameters.
 * `key:order-*` is a prefix. The plain words form one phrase to search for. A whole term in JSON quotes counts as a plain word,
 * and so does `or`, unless it stands between two conditions.
 */
export interface RecordFilter {
  readonly key: string | null;
  readonly keyPrefix: string | null;
  readonly type: string | null;
  readonly contains: string | null;
  /** Conditions on members of the value. */
  readonly where: string | null;
}

/** One condition, such as `qty>1` or `title~*=login`. */
export interface Condition {
  /** The field as it was typed; see `pathOf`. */
  readonly field: string;
  /** The operator without its `~`. */
  readonly operator: string;
  readonly ignoresCase: boolean;
  readonly wanted: string;
  readonly isQuoted: boolean;
}

/** The conditions that `or` joins, or a single one. */
export type Term = readonly Condition[];

const OR = /^or$/i;
const QUOTED = /"(?:[^"\\]|\\.)*"/g;
const TOKEN = new RegExp(`(?:[^\\s"]|${QUOTED.source})+`, 'g');
const PLAIN_NAME = /[\p{L}\p{M}\p{N}_$-]+/u;
const NAME = new RegExp(`${PLAIN_NAME.source}|${QUOTED.source}`, 'gu');
const FIELD = new RegExp(`^(?:${NAME.source})(?:\\.(?:${NAME.source}))*`, 'u');
const CONDITION = new RegExp(`${FIELD.source}(~?[!^*]?=|[<>]=?).`, 'u');
const COLUMN = new RegExp(`(?:[^,"]|${QUOTED.source})+`, 'g');

const unquoted = (text: string): string =>
  text.replace(QUOTED, (quoted) => {
    try {
      return JSON.parse(quoted) as string;
    } catch {
      return quoted.slice(1, -1);
    }
  });

export const parseFilter = (line: string): RecordFilter => {
  let key: string | null = null;
  let keyPrefix: string | null = null;
  let type: string | null = null;
  const conditions: string[] = [];
  const words: string[] = [];
  const tokens = line.match(TOKEN) ?? [];
  const isCondition = (at: number): boolean => CONDITION.test(tokens[at] ?? '');
  for (const [i, token] of tokens.entries()) {
    if (token.startsWith('key:') && token.endsWith('*')) keyPrefix = unquoted(token.slice(4, -1));
    else if (token.startsWith('key:')) key = unquoted(token.slice(4));
    else if (token.startsWith('type:')) type = unquoted(token.slice(5));
    else if (isCondition(i) || (OR.test(token) && isCondition(i - 1) && isCondition(i + 1))) conditions.push(token);
    else words.push(unquoted(token));
  }
  return { key, keyPrefix, type, contains: words.join(' ') || null, where: conditions.join(' ') || null };
};

const conditionOf = (token: string): Condition => {
  const field = FIELD.exec(token)?.[0] ?? '';
  const operator = CONDITION.exec(token)?.[1] ?? '';
  const rest = token.slice(field.length + operator.length);
  const ignoresCase = operator.startsWith('~');
  return {
    field,
    operator: operator.replace('~', ''),
    ignoresCase,
    wanted: unquoted(rest),
    isQuoted: rest.startsWith('"'),
  };
};

/** Splits the `where` of a filter into its terms. */
export const termsOf = (where: string | null): Term[] => {
  const tokens = where?.match(TOKEN) ?? [];
  const terms: Condition[][] = [];
  for (let i = 0; i < tokens.length; i++) {
    if (OR.test(tokens[i])) terms.at(-1)!.push(conditionOf(tokens[++i]));
    else terms.push([conditionOf(tokens[i])]);
  }
  return terms;
};

/** Splits the name of a field, as conditions and columns have it: `to.city`, `"first name"`. */
export const pathOf = (field: string): string[] => (field.match(NAME) ?? []).map(unquoted);

/** Returns a member's name as a part of a field's name. */
export const nameOf = (member: string): string =>
  PLAIN_NAME.exec(member)?.[0] === member ? member : JSON.stringify(member);

/** Splits the parameter `columns` into the names of fields. */
export const columnsOf = (text: string | null): string[] => [
  ...new Set((text?.match(COLUMN) ?? []).map((name) => name.trim()).filter(Boolean)),
];

/** Returns the nested member of a value at `path`, or undefined. */
export const memberAt = (value: unknown, path: readonly string[]): unknown => {
  let at = value;
  for (const name of path) {
    if (typeof at !== 'object' || at === null || at instanceof ExactNumber || !Object.hasOwn(at, name))
      return undefined;
    at = (at as Record<string, unknown>)[name];
  }
  return at;
};

/** Returns the fields of conditions that are neither among the known fields, nor inside or around one. */
export const unknownFields = (where: string | null, known: readonly string[]): string[] => {
  const paths = known.map(pathOf);
  const isKnown = (path: readonly string[]): boolean =>
    paths.some((other) => path.every((name, i) => i >= other.length || name === other[i]));
  const fields = termsOf(where)
    .flat()
    .map(({ field }) => field);
  return [...new Set(fields)].filter((field) => !isKnown(pathOf(field)));
};
