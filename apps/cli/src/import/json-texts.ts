import { JsonValues } from './json-values.js';

/* JSON is taken apart and put together as text, so that numbers keep their digits and members their order. */

/** A string of JSON, or the white space between its parts. */
const STRING_OR_SPACE = /"[^"\\]*(?:\\[^][^"\\]*)*"|[ \t\r\n]+/g;
/** A string, a bracket, a separator, or a number or word. */
const TOKEN = /"[^"\\]*(?:\\[^][^"\\]*)*"|[{}[\]:,]|[^\s"{}[\]:,]+/g;

/** Valid JSON text without spaces between its parts, and with escapes only where they are needed. Numbers stay as they are written. */
export const compactJson = (json: string): string =>
  /[\s\\]/.test(json)
    ? json.replace(STRING_OR_SPACE, (token) => {
        if (!token.startsWith('"')) return '';
        return token.includes('\\') ? JSON.stringify(JSON.parse(token)) : token;
      })
    : json;

/** Returns the source text of each member of an object. Of two members with one name, the last wins. */
export const memberTexts = (json: string): ReadonlyMap<string, string> => {
  const members = new Map<string, string>();
  let depth = 0;
  let name: string | null = null;
  let start = -1;
  for (const { 0: token, index } of json.matchAll(TOKEN)) {
    if (depth === 1 && (token === ',' || token === '}')) {
      if (name !== null) members.set(name, json.slice(start, index).trim());
      name = null;
    } else if (depth === 1 && name === null) {
      name = JSON.parse(token) as string;
      start = -1;
    } else if (start < 0) start = index + 1;
    if (token === '{' || token === '[') depth++;
    else if (token === '}' || token === ']') depth--;
  }
  return members;
};

export const elementTexts = (array: string): string[] => new JsonValues().push(array).map(({ json }) => json);

export const objectText = (members: readonly (readonly [name: unknown, json: string])[]): string =>
  `{${members.map(([name, json]) => `${JSON.stringify(String(name))}:${json}`).join(',')}}`;
