import { RefusedCommand, wrongArity } from '../errors.js';
import type { CommandKind, PlanOf, RedisCommand } from './command.js';
import { shapeOf } from './command-shape.js';

/** Builds the row of a command with subcommands, from the usage and plan of each by its lower-case name. */
export const subcommands = (
  kind: CommandKind,
  rows: Readonly<Record<string, readonly [usage: string, plan: PlanOf]>>,
): ((name: string) => RedisCommand) => {
  const known = new Map(Object.entries(rows).map(([name, [usage, plan]]) => [name, { shape: shapeOf(usage), plan }]));
  return (name) => ({
    kind,
    usage: 'subcommand [argument…]',
    subcommands: Object.entries(rows).map(([word, [usage]]) => `${word.toUpperCase()} ${usage}`.trim()),
    plan: ([given, ...args], session) => {
      const word = given.toString('latin1').toLowerCase();
      const found = known.get(word);
      if (found === undefined) {
        throw new RefusedCommand(`ERR unknown subcommand '${given.toString()}'. Try ${name.toUpperCase()} HELP.`);
      }
      session.lastCommand = `${name}|${word}`;
      if (args.length < found.shape.argsMin || args.length > found.shape.argsMax) throw wrongArity(`${name}|${word}`);
      return found.plan(args, session);
    },
  });
};
