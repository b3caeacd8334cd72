import { BUILT_IN_COMMANDS, isReadCommand } from '#maps';
import { RedisError, wrongKeyCount } from '../errors.js';
import type { RedisSession } from '../redis-session.js';
import { integerOf, wordOf } from './arguments.js';
import { planOne, type CommandRows, type EntryPlan, type RedisCommand } from './command.js';

export interface TypeCommand extends RedisCommand {
  readonly plan: (args: readonly Buffer[], session: RedisSession) => EntryPlan;
}

/** @throws RedisError */
const checkKeyCount = (name: string, numkeys: Buffer): void => {
  const given = numkeys.toString('latin1');
  if (!/^[1-9]\d{0,6}$/.test(given)) throw wrongKeyCount(name, given);
};

/** Plans `numkeys key …`, which a view runs as a command on the first key. @throws RedisError */
const planCounted = (name: string, [numkeys, key, ...args]: readonly Buffer[]): EntryPlan => {
  checkKeyCount(name, numkeys);
  if (name === 'sintercard' && Number(numkeys) > args.length + 1)
    throw new RedisError("ERR Number of keys can't be greater than number of args");
  return planOne(key, name, [numkeys, ...args]);
};

/** The names of arguments that are positions or counts. */
const POSITION_ARGUMENTS = new Set(['start', 'stop', 'end', 'index', 'count', 'offset', 'rank', 'matches', 'length']);
/** Numbers with fewer digits are below 2^53. */
const LONG_DIGITS = 16;

/** Clamps positions and counts from Redis's 64 bits to the views' 53. No collection is that large, so the results are the same. */
const clampPositions = (usage: string): ((args: readonly Buffer[]) => readonly Buffer[]) => {
  const names = usage.replaceAll(/[[\]]/g, '').split(' ');
  if (!names.some((name) => POSITION_ARGUMENTS.has(name))) return (args) => args;
  const options = names.findIndex((name) => name === name.toUpperCase());
  const nameOf = (args: readonly Buffer[], at: number): string => {
    if (options < 0 || at < options) return args.some((arg) => wordOf(arg) === 'BYSCORE') ? 'score' : names[at];
    for (const back of [1, 2]) {
      const option = at - back < options ? -1 : names.indexOf(wordOf(args[at - back]));
      if (option >= 0) return names[option + back];
    }
    return '';
  };
  return (args) =>
    args.map((arg, at) => {
      if (arg.length < LONG_DIGITS || !POSITION_ARGUMENTS.has(nameOf(args, at))) return arg;
      const number = integerOf(arg);
      return Number.isSafeInteger(number) ? arg : Buffer.from(String(Math.sign(number) * Number.MAX_SAFE_INTEGER));
    });
};

const planOfUsage = (usage: string, name: string, type: string): TypeCommand['plan'] => {
  if (usage.startsWith('numkeys ')) return (args) => planCounted(name, args);
  if (usage.startsWith('destination numkeys '))
    return ([destination, numkeys, ...args]) => {
      checkKeyCount(name, numkeys);
      return planOne(destination, name, [numkeys, ...args]);
    };
  // All replicas must pick the same elements, so the random number is drawn here.
  const isRandom = usage.startsWith('key random');
  // The positions of a stream are ids, which are not clamped.
  const clamp = clampPositions(type === 'stream' ? '' : usage.replace(' random', ''));
  return (given, session) => {
    const [key, ...args] = clamp(given);
    return planOne(key, name, isRandom ? [Buffer.from(String(session.server.services.rng.nextU32())), ...args] : args);
  };
};

/** Adapts a data type's command for Redis clients. It has the arguments of its usage, except for the random number. */
export const typeCommand = (name: string): TypeCommand => {
  const { command, type } = BUILT_IN_COMMANDS.find(name)!;
  const { usage } = command;
  return {
    kind: isReadCommand(name) ? 'read' : 'write',
    usage: usage.replace(' random', ''),
    plan: planOfUsage(usage, name, type.name),
  };
};

/** A row for a command of a data type whose arguments Redis checks in a way of its own. `check` throws RedisError. */
export const checkedFirst =
  (check: (args: readonly Buffer[]) => void) =>
  (name: string): TypeCommand => {
    const command = typeCommand(name);
    return {
      ...command,
      plan: (args, session) => {
        check(args);
        return command.plan(args, session);
      },
    };
  };

/** The commands of all data types. Rows of the other tables override those that differ in Redis. */
export const typeCommands: CommandRows = Object.fromEntries(
  BUILT_IN_COMMANDS.names
    .filter((name) => BUILT_IN_COMMANDS.find(name)!.type.isInRedis !== false)
    .map((name) => [name, typeCommand]),
);
