import { COMMAND_TABLE } from './command-table.js';
import type { CommandKind } from './command.js';

const TITLES: Readonly<Record<CommandKind, string>> = {
  read: 'Reads',
  write: 'Writes',
  blocking: 'Blocking commands',
  transaction: 'Transactions',
  script: 'Scripts',
  pubsub: 'Pub/Sub',
  connection: 'Connection',
  server: 'Server',
};

/** Returns the list of commands for docs/reference.md. */
export const commandsMarkdown = (): string =>
  Object.entries(TITLES)
    .map(([kind, title]) => {
      const lines = [...COMMAND_TABLE.values()]
        .filter((command) => command.kind === kind)
        .flatMap(({ name, usage, subcommands }) =>
          (subcommands ?? [usage]).map((rest) => `${name.toUpperCase()} ${rest}`.trim()),
        )
        .sort();
      return `**${title}**\n\n\`\`\`\n${lines.join('\n')}\n\`\`\`\n`;
    })
    .join('\n');
