import { user } from './api';
import type { RecordFilter } from './filter';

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

/** `key` is the key as text, or null if it is binary. */
export const entryCommands = (path: string, view: string, key: string | null): Commands => ({
  curl: curl(path),
  tideline: key === null ? null : `npx tideline get ${shellWord(key)} --view ${view}`,
  typescript: key === null ? null : `await client.get(${JSON.stringify(view)}, ${JSON.stringify(key)});`,
});

export const recordCommands = (topic: string, partition: number, offset: number): Commands => ({
  curl: curl(`/v1/topics/${topic}/records?partition=${partition}&from=${offset}&limit=1`),
  tideline: `npx tideline tail ${topic} --partition ${partition} --from ${offset} --limit 1`,
  typescript: `await client.fetch(${JSON.stringify(topic)}, { partition: ${partition}, from: ${offset} });`,
});

/** `path` is the URL of the search that the page shows. */
export const logCommands = (path: string, topic: string, filter: RecordFilter, raw = false): Commands => {
  const { contains, key, keyPrefix, type, where } = filter;
  const options = Object.entries({ key, prefix: keyPrefix, type, where }).flatMap(([name, given]) =>
    given === null ? [] : [`--${name} ${shellWord(given)}`],
  );
  const words = ['npx tideline search', topic, ...(contains === null ? [] : [shellWord(contains)]), ...options];
  return {
    curl: curl(path),
    tideline: [...words, ...(raw ? ['--raw'] : [])].join(' '),
    typescript: `for await (const record of client.tail(${JSON.stringify(topic)}, { from: 'earliest'${raw ? ', raw: true' : ''} })) console.log(record.offset);`,
  };
};
