import { readFileSync } from 'node:fs';
import { HUGE_COLLECTION_BYTES_MAX, RECORD_BYTES_MAX } from '#kernel';
import { BUILT_IN_COMMANDS, COLLECTION_BYTES_MAX, RESULTS_BYTES_MAX, RESULTS_MAX, isRead, type DataType } from '#maps';
import { startEmptyNode } from '../support/empty-node.js';
import { COMMAND_SECTIONS, type CommandSection } from './command-examples.js';
import { GENERATED, blocks, code, linkTo, table } from './markdown.js';

/** The commands that only the gateway and the clients' own methods send. */
const INTERNAL = new Set(['put-if', 'del-if', 'check-if', 'restore-entry', 'steps', 'copy-entry', 'scan-items']);

const mebibytes = (bytes: number): string => `${bytes / 1024 / 1024} MiB`;

const INTRODUCTION = `[Data types](../data-types.md) shows how to send a command. Names and semantics follow Redis, and so does the notation: \`[ ]\` marks an optional
argument, \`…\` a repeatable one, and \`|\` alternatives.

- A command's first key names the entry, and goes into the path of the request. All other arguments go into \`args\`.
- Arguments are strings, so \`5\` and \`"5"\` are the same. Words such as \`NX\` may be in either case.
- \`random\` is an integer that the sender draws, so that every replica picks the same element.
- In a result, booleans are 1 and 0, nil is \`null\`, and OK is \`true\`. Bytes that are not UTF-8 come as \`{"base64": "…"}\`.
- A command that only reads appends no record, and takes a \`consistency\`.
- Commands keep an entry's TTL, except \`set\`, \`setnx\`, \`getset\` and those that are meant to change it.
- A command on an entry of another type fails with \`wrong-type\`. PUT and DELETE work on any entry.

Each line of an example has a key, a command with its arguments, and the \`result\` that REST returned.`;

const LIMITS = table(
  ['what', 'limit'],
  [
    [
      'a hash, list, set, sorted set or Redis stream',
      `${mebibytes(HUGE_COLLECTION_BYTES_MAX)}. Beyond ${mebibytes(COLLECTION_BYTES_MAX)}, it has at most 2,097,152 elements, two for each field of a hash, and only commands read it. A get is then refused, and pages, watches and the archive list it with an empty value of the type \`application/vnd.tideline.omitted\``,
    ],
    [
      'any other entry',
      `as much as [a record](../limits.md#size-of-records), ${mebibytes(RECORD_BYTES_MAX)} by default`,
    ],
    ['a result', mebibytes(COLLECTION_BYTES_MAX)],
    [
      'the results that a partition keeps for retries',
      `the last ${RESULTS_MAX.toLocaleString('en')}, up to ${mebibytes(RESULTS_BYTES_MAX)}, for the topic's retention (an hour with \`state\`). A later retry gets \`result-evicted\``,
    ],
  ],
);

/** Returns the doc comment of the data type that the file exports. */
const commentOf = (file: string): string => {
  const source = readFileSync(`libs/maps/src/types/${file}`, 'utf8');
  const comment = /\/\*\*((?:(?!\*\/).)*)\*\/\nexport const \w+: DataType/s.exec(source);
  if (comment === null) throw new Error(`the data type of ${file} has no doc comment`);
  return comment[1].replace(/^ \* ?/gm, '').trim();
};

const stepsOf = ({ example }: CommandSection): string[][] =>
  example
    .trim()
    .split('\n')
    .map((line) => line.trim().split(' '));

/** Runs the steps on the topic `default`, and returns them with their results. `""` is the empty argument. */
const runExample = async (url: string, steps: readonly string[][]): Promise<string> => {
  const asked = steps.map(([key, ...command]) => `${key}: ${command.join(' ')}`);
  const width = Math.max(...asked.map(({ length }) => length));
  const lines: string[] = [];
  for (const [i, [key, op, ...args]] of steps.entries()) {
    const response = await fetch(`${url}/v1/views/default/entries/${key}/commands`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ op, args: args.map((arg) => (arg === '""' ? '' : arg)) }),
    });
    if (!response.ok) throw new Error(`${asked[i]} fails: ${await response.text()}`);
    const { result } = (await response.json()) as { readonly result: unknown };
    lines.push(`${asked[i].padEnd(width)}  →  ${JSON.stringify(result)}`);
  }
  return `\`\`\`text\n${lines.join('\n')}\n\`\`\``;
};

const typeOf = (name: string): DataType => BUILT_IN_COMMANDS.find(name)!.type;

const rowOf = (name: string): string[] => {
  const { command } = BUILT_IN_COMMANDS.find(name)!;
  return [code(name), code(command.usage), isRead(command) ? 'yes' : ''];
};

const pageOf = async (url: string): Promise<string> => {
  let unlisted = BUILT_IN_COMMANDS.names.filter((name) => !INTERNAL.has(name));
  const sections: string[] = [];
  for (const section of COMMAND_SECTIONS) {
    const steps = stepsOf(section);
    const types = new Set(steps.map(([, name]) => typeOf(name)));
    const names = unlisted.filter((name) => types.has(typeOf(name)));
    unlisted = unlisted.filter((name) => !names.includes(name));
    sections.push(
      `## ${section.title}`,
      ...section.definitions.map(commentOf),
      await runExample(url, steps),
      table(['command', 'arguments', 'only reads'], names.map(rowOf)),
    );
  }
  if (unlisted.length > 0) throw new Error(`command-examples.ts has no example of the type of ${unlisted.join(', ')}`);
  const contents = [...COMMAND_SECTIONS.map(({ title }) => title), 'Limits'].map((title) => linkTo(title)).join(' · ');
  return `${blocks('# Commands of the data types', GENERATED, contents, INTRODUCTION, ...sections, '## Limits', LIMITS)}\n`;
};

/** Returns docs/reference/commands.md. Its examples run on a new node. */
export const commandsPage = async (): Promise<string> => {
  const node = await startEmptyNode();
  return pageOf(node.url).finally(() => node.stop());
};
