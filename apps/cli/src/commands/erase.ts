import type { Command } from 'commander';
import type { ErasedKey, ErasedRows } from '#api';
import { formatDurationMs } from '#kernel';
import { confirmByTyping } from '../confirmation.js';
import { printRows, type OutputFormat } from '../output.js';
import { restJson } from '../rest.js';
import { asWrite, formatOf } from '../session.js';
import { terminalText } from '../terminal-text.js';

const NOTES = `
It deletes the key's entry, every state under that key in the topic's projections
and streams, and its skipped events and archived entries. Consumers get a
deletion. The key's records stay in the log until the topic's retention ends.
The rows that belong to the key by belongsTo are erased too, at any depth, with
their archived rows and dead letters. Rows with onDelete: 'null' stay.
The command says what it has erased in each topic, and what remains.
In a topic that follows a table of PostgreSQL, delete the row there first.
It needs the right admin, and cannot be undone. Repeat it after a failure.`;

const pathOf = (topic: string): string => `/v1/topics/${encodeURIComponent(topic)}`;

const OF_EARLIER_NODE =
  'the node runs 0.5.0, which deletes the rows that belong to a key without erasing their history, states and archive';

const countText = (count: number, noun: string): string =>
  `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`;

const erasedText = ({ topic, rows, archived, deadLetters, nulled }: ErasedRows): string => {
  const parts = [
    rows > 0 && `erased ${countText(rows, 'row')}`,
    archived > 0 && `erased the archived rows of ${countText(archived, 'expired key')}`,
    deadLetters > 0 && `erased the dead letters of ${countText(deadLetters, 'key')}`,
    nulled > 0 && `set ${countText(nulled, 'field')} to null`,
  ];
  return `topic ${topic}: ${parts.filter(Boolean).join(', ') || 'found no rows'}`;
};

const logText = ({ topic, retentionMs }: Pick<ErasedKey, 'topic' | 'retentionMs'>): string => {
  if (retentionMs === null)
    return `the log of topic ${topic} has no limit in time, and keeps the key's records: tideline topic alter ${topic} --retention 1h, with --compact if its consumers need every key`;
  const until = retentionMs === 0 ? 'until snapshots have replaced them' : `for ${formatDurationMs(retentionMs)}`;
  return `the log of topic ${topic} keeps the key's records ${until}`;
};

/** The places go to stdout, and the sentences to stderr. */
const print = (format: OutputFormat, erased: readonly ErasedKey[]): void => {
  printRows(
    format,
    erased.map(({ hadEntry, dependents, remains, ...place }) =>
      format === 'json' ? { ...place, hadEntry, dependents, remains } : place,
    ),
  );
  const dependents = erased.flatMap((each) => each.dependents ?? []);
  const remains = new Set([
    ...[...erased, ...dependents].map(logText),
    ...erased.flatMap((each) => each.remains ?? OF_EARLIER_NODE),
  ]);
  const absent = erased.flatMap(({ topic, hadEntry }) =>
    hadEntry === false ? `topic ${topic}: the key had no entry. If you expected one, check its spelling` : [],
  );
  for (const line of [
    ...absent,
    ...dependents.map(erasedText),
    'What remains:',
    ...Array.from(remains, (text) => `- ${text}`),
  ])
    console.error(terminalText(line));
};

/** `tideline erase`. */
export const registerEraseCommand = (program: Command): void => {
  program
    .command('erase')
    .description('delete a key in these topics, and all that their views keep of it')
    .argument('<key>')
    .argument('<topics...>')
    .option('-y, --yes', 'skip the confirmation prompt')
    .addHelpText('after', NOTES)
    .action(async (key: string, topics: string[], { yes = false }: { yes?: boolean }, command: Command) => {
      // A misspelt topic stops the command before anything is erased.
      for (const topic of topics) await restJson(command, 'GET', pathOf(topic));
      const question = `Type the key to erase it, ${terminalText(key)}: `;
      if (!yes)
        await confirmByTyping({
          command: 'erase',
          question,
          expected: key,
          refusal: 'nothing is erased: the key was not typed',
        });
      const erased: ErasedKey[] = [];
      // A key with many rows takes longer than --timeout. The node limits each of its steps.
      const erase = (topic: string): Promise<ErasedKey> =>
        restJson<ErasedKey>(command, 'POST', `${pathOf(topic)}/erase`, { key }, { untilBody: true });
      try {
        for (const topic of topics) erased.push(await asWrite(erase(topic)));
      } finally {
        if (erased.length > 0) print(formatOf(command), erased);
      }
    });
};
