/** The source text of a number that a double cannot hold, or that JavaScript would print differently. */
export class ExactNumber {
  constructor(readonly source: string) {}
}

type Reviver = (this: unknown, key: string, value: unknown, context?: { readonly source: string }) => unknown;

const exact: Reviver = (_key, value, context) =>
  typeof value === 'number' && context !== undefined && String(value) !== context.source
    ? new ExactNumber(context.source)
    : value;

/** Matches numbers that parsing may change. Most texts have none, and are parsed without the slow reviver. */
const SUSPECT = /\d{16}|\d\.\d*0\b|\d[eE]/;

export const parseExact = (text: string): unknown =>
  SUSPECT.test(text) ? JSON.parse(text, exact as Parameters<typeof JSON.parse>[1]) : JSON.parse(text);

/** Returns JSON text with numbers in their original form. `indent` is the spaces per level; 0 gives one line. */
export const textOf = (value: unknown, indent = 0, depth = 0): string => {
  if (value instanceof ExactNumber) return value.source;
  if (typeof value !== 'object' || value === null) return JSON.stringify(value) ?? 'null';
  const isList = Array.isArray(value);
  const members = isList
    ? value.map((one) => textOf(one, indent, depth + 1))
    : Object.entries(value).map(
        ([name, one]) => `${JSON.stringify(name)}:${indent ? ' ' : ''}${textOf(one, indent, depth + 1)}`,
      );
  const [open, close] = isList ? '[]' : '{}';
  if (members.length === 0 || indent === 0) return open + members.join(',') + close;
  const line = `\n${' '.repeat(indent * (depth + 1))}`;
  return `${open}${line}${members.join(`,${line}`)}\n${' '.repeat(indent * depth)}${close}`;
};
