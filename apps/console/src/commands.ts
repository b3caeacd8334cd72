import { user } from './api';
import { isFiltered, type EntryQuery } from './entry-query';
import type { RecordFilter } from './filter';
import { codeOfQuery, isSameInSearch } from './find-query';

/** Quotes a text as one shell word. */
const shellWord = (text: string): string =>
  /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;

/** Commands that repeat what a page shows; null where a tool has no such command. */
export interface Commands {
  readonly curl: string;
  readonly tideline: string | null;
  readonly typescript: string | null;
}

const curl = (path: string): string => {
  const login = user.value === '' ? '' : `-u ${user.value} `;
  return `curl ${login}${shellWord(new URL(`.${path}`, location.href).href)}`;
};

type Options = Readonly<Record<string, string | boolean | null | undefined>>;

/** Formats a command of the CLI. Operands come last, behind `--` if one of them could be taken for an option. */
const tideline = (command: string, operands: readonly string[], options: Options): string => {
  const given = Object.entries(options).flatMap(([name, value]) =>
    typeof value === 'string' ? `--${name} ${shellWord(value)}` : value ? `--${name}` : [],
  );
  const words = operands.map(shellWord);
  const rest = operands.some((word) => word.startsWith('-')) ? [...given, '--', ...words] : [...words, ...given];
  return ['npx tideline', command, ...rest].join(' ');
};

/** `key` is the key as text, or null if it is binary. `at` is an offset or a time, or null for now. */
export const entryCommands = (path: string, view: string, key: string | null, at: string | null): Commands => ({
  curl: curl(at === null ? path : `${path}&at=${encodeURIComponent(at)}`),
  tideline: key === null ? null : tideline('get', [key], { view, at }),
  typescript: key === null || at !== null ? null : `await client.get(${JSON.stringify(view)}, ${JSON.stringify(key)});`,
});

/** `path` is the URL of the list's first page, and `query` has its parameters. The client has no filters, and the command does not
 * compare the elements of lists, so `comparesLists` says whether the filter does. */
export const scanCommands = (path: string, view: string, query: EntryQuery, comparesLists: boolean): Commands => {
  const { prefix, index, value, from, to, order, where, contains, valuesAt, find } = query;
  const sorted = value ? null : index;
  const range = sorted ? { index, from: from ?? undefined, to: to ?? undefined, order: order ?? undefined } : undefined;
  const selection = JSON.stringify({
    prefix: prefix ?? undefined,
    index: value ? { name: index, value } : undefined,
    range,
  });
  const options = { view, prefix, index: value && `${index}=${value}`, sorted, from, to, desc: order === 'desc' };
  const scan = comparesLists ? null : tideline('scan', [], { ...options, where, contains, 'values-at': valuesAt });
  if (find) {
    const json = JSON.stringify(find);
    const code = codeOfQuery(find);
    const imports = code === json ? '' : "import { op } from 'tideline';\n\n";
    return {
      curl: `${curl(path)} -H 'content-type: application/json' -d ${shellWord(json)}`,
      tideline: find.orderBy || !isSameInSearch(where ?? null) ? null : scan,
      typescript: `${imports}await client.view(${JSON.stringify(view)}).find(${code});`,
    };
  }
  return {
    curl: curl(path),
    tideline: scan,
    typescript: isFiltered(query)
      ? null
      : `for await (const entry of client.entries(${JSON.stringify(view)}, ${selection})) console.log(entry.keyText(), entry.text());`,
  };
};

export const recordCommands = (topic: string, partition: number, offset: number): Commands => ({
  curl: curl(`/v1/topics/${topic}/records?partition=${partition}&from=${offset}&limit=1`),
  tideline: `npx tideline tail ${topic} --partition ${partition} --from ${offset} --limit 1`,
  typescript: `await client.fetch(${JSON.stringify(topic)}, { partition: ${partition}, from: ${offset} });`,
});

/** `path` is the URL of the search that the page shows. The client's tail has no filters. */
export const logCommands = (
  path: string,
  topic: string,
  filter: RecordFilter & Readonly<Record<'from' | 'to', string | null>>,
  raw = false,
): Commands => {
  const { contains, key, keyPrefix: prefix, type, where, from, to } = filter;
  return {
    curl: curl(path),
    tideline: tideline('search', contains === null ? [topic] : [topic, contains], {
      key,
      prefix,
      type,
      where,
      from,
      to,
      raw,
    }),
    typescript: Object.values(filter).some((given) => given !== null)
      ? null
      : `for await (const record of client.tail(${JSON.stringify(topic)}, { from: 'earliest'${raw ? ', raw: true' : ''} })) console.log(record.offset);`,
  };
};
