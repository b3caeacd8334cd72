/** Matches a string or a punctuation mark of JSON. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\]:,]/g;

type Span = readonly [start: number, end: number];

/** Returns where the value of each member is in the text of an object. As in `JSON.parse`, the last member of a name counts. */
const membersOf = (text: string): Map<string, Span> => {
  const members = new Map<string, Span>();
  let [depth, start, name, previous] = [0, -1, '', ''];
  for (const { 0: token, index } of text.matchAll(TOKEN)) {
    if (depth === 1 && token === ':') [name, start] = [JSON.parse(previous) as string, index + 1];
    if (depth === 1 && start >= 0 && (token === ',' || token === '}')) members.set(name, [start, index]);
    if (token === '{' || token === '[') depth++;
    else if (token === '}' || token === ']') depth--;
    previous = token;
  }
  return members;
};

/**
 * Returns a JSON text with null in one field, which dots lead to as in a query. A missing field is added. All other bytes stay as they are,
 * because parsing and writing the text would round a number such as 9007199254740993. A text that is no object is returned unchanged.
 */
export const withNullAt = (text: string, field: string): string => {
  if (!text.trimStart().startsWith('{')) return text;
  const members = membersOf(text);
  const dot = members.has(field) ? -1 : field.indexOf('.');
  const name = dot < 0 ? field : field.slice(0, dot);
  const valueFor = (former: string): string => (dot < 0 ? 'null' : withNullAt(former, field.slice(dot + 1)));
  const span = members.get(name);
  if (span !== undefined) return text.slice(0, span[0]) + valueFor(text.slice(...span)) + text.slice(span[1]);
  const end = text.lastIndexOf('}');
  return `${text.slice(0, end)}${members.size > 0 ? ',' : ''}${JSON.stringify(name)}:${valueFor('{}')}${text.slice(end)}`;
};
