import { ExactNumber } from './exact-json';

/**
 * A parsed filter line such as `key:order-1 type:placed item=tea qty>1 some words`. Fields are named like the routes' parameters.
 * `key:order-*` is a prefix. The plain words form one phrase to search for. A whole term in JSON quotes counts as a plain word.
 */
export interface RecordFilter {
  readonly key: string | null;
  readonly keyPrefix: string | null;
  readonly type: string | null;
  readonly contains: string | null;
  /** Conditions on members of the value. */
  readonly where: string | null;
}

const QUOTED = /"(?:[^"\\]|\\.)*"/g;
const TOKEN = new RegExp(`(?:[^\\s"]|${QUOTED.source})+`, 'g');
const PLAIN_NAME = /[\p{L}\p{M}\p{N}_$-]+/u;
const NAME = new RegExp(`${PLAIN_NAME.source}|${QUOTED.source}`, 'gu');
const FIELD = new RegExp(`^(?:${NAME.source})(?:\\.(?:${NAME.source}))*`, 'u');
const CONDITION = new RegExp(`${FIELD.source}(!=|[<>]=?|=).`, 'u');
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
  for (const token of line.match(TOKEN) ?? []) {
    if (token.startsWith('key:') && token.endsWith('*')) keyPrefix = unquoted(token.slice(4, -1));
    else if (token.startsWith('key:')) key = unquoted(token.slice(4));
    else if (token.startsWith('type:')) type = unquoted(token.slice(5));
    else if (CONDITION.test(token)) conditions.push(token);
    else words.push(unquoted(token));
  }
  return { key, keyPrefix, type, contains: words.join(' ') || null, where: conditions.join(' ') || null };
};

/** Splits the `where` of a filter into its conditions. */
export const conditionsOf = (where: string | null) =>
  (where?.match(TOKEN) ?? []).map((condition) => {
    const field = FIELD.exec(condition)?.[0] ?? '';
    const operator = CONDITION.exec(condition)?.[1] ?? '';
    const rest = condition.slice(field.length + operator.length);
    return { field, operator, wanted: unquoted(rest), isQuoted: rest.startsWith('"') };
  });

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
  const fields = conditionsOf(where).map(({ field }) => field);
  return [...new Set(fields)].filter((field) => !isKnown(pathOf(field)));
};
