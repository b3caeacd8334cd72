import { blockingCommands } from './blocking.js';
import { channels } from './channels.js';
import { collections } from './collections.js';
import type { CommandRows, RedisCommand } from './command.js';
import { shapeOf, type CommandShape } from './command-shape.js';
import { connection } from './connection.js';
import { keys } from './keys.js';
import { keyspace } from './keyspace.js';
import { scripting } from './scripting.js';
import { sentinel } from './sentinel.js';
import { server } from './server.js';
import { sorting } from './sorting.js';
import { streams } from './streams.js';
import { strings } from './strings.js';
import { transactions } from './transactions.js';
import { typeCommands } from './type-commands.js';

export interface NamedCommand extends RedisCommand {
  readonly name: string;
  readonly shape: CommandShape;
}

/** Commands by lower-case name. A Redis command that is missing here is answered as an unknown command. */
export type CommandTable = ReadonlyMap<string, NamedCommand>;

const tableOf = (...families: readonly CommandRows[]): CommandTable =>
  new Map(
    families
      .flatMap((rows) => Object.entries(rows))
      .map(([name, row]) => {
        const command = row(name);
        return [name, { ...command, name, shape: shapeOf(command.usage) }];
      }),
  );

export const COMMAND_TABLE = tableOf(
  typeCommands,
  connection,
  server,
  sentinel,
  keys,
  keyspace,
  strings,
  collections,
  streams,
  sorting,
  blockingCommands,
  transactions,
  scripting,
  channels,
);
