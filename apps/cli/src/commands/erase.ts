import type { Command } from 'commander';
import type { ErasedKey } from '#api';
import { confirmByTyping } from '../confirmation.js';
import { printRows } from '../output.js';
import { restJson } from '../rest.js';
import { asWrite, formatOf } from '../session.js';
import { terminalText } from '../terminal-text.js';

const NOTES = `
It deletes the key's entry, every state under that key in the topic's projections
and streams, and its skipped events and archived entries. Consumers get a
deletion. The key's records stay in the log until the topic's retention ends.
In a topic that follows a table of PostgreSQL, delete the row there first.
It needs the right admin, cannot be undone, and may be repeated.`;

const pathOf = (topic: string): string => `/v1/topics/${encodeURIComponent(topic)}`;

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
      for (const topic of topics)
        erased.push(await asWrite(restJson<ErasedKey>(command, 'POST', `${pathOf(topic)}/erase`, { key })));
      printRows(
        formatOf(command),
        erased.map((each) => ({ ...each })),
      );
      for (const { topic } of erased.filter(({ retentionMs }) => retentionMs === null))
        console.error(
          `the log of topic ${topic} has no limit in time, and keeps the key's records: tideline topic alter ${topic} --retention 1h, with --compact if its consumers need every key`,
        );
    });
};
