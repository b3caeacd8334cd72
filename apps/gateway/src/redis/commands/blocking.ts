import { result } from '#wire';
import { doubleText, type Reply } from '#redis';
import { RedisError } from '../errors.js';
import type { RedisSession } from '../redis-session.js';
import { checked } from './checked-plan.js';
import {
  callOf,
  command,
  list,
  mapped,
  planOne,
  type CommandRows,
  type EntryPlan,
  type Plan,
  wait,
} from './command.js';
import { typeCommand } from './type-commands.js';

const SECONDS = /^[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?$/i;
/** Times have 63 bits in Redis. */
const TIMEOUT_MS_MAX = 2 ** 62;

/** @throws RedisError */
export const timeoutMsOf = (argument: Buffer, unitMs = 1000): number => {
  const given = argument.toString('latin1');
  const ms = Math.ceil(Number(given) * unitMs);
  if (!SECONDS.test(given) || ms > TIMEOUT_MS_MAX) throw new RedisError('ERR timeout is not a float or out of range');
  if (ms < 0) throw new RedisError('ERR timeout is negative');
  return ms;
};

interface Waiting {
  /** Takes elements from the first of `keys` that has any. */
  readonly take: EntryPlan;
  readonly keys: readonly Buffer[];
  /** The command that counts the elements. It runs first, so that empty keys cost no record. */
  readonly sizeOf: 'llen' | 'zcard';
  /** Puts the taken elements back if the client has disconnected. Null if `take` moves them to another entry, where they are not lost. */
  readonly giveBack: ((taken: Reply) => EntryPlan) | null;
}

/** Blocks until there is an element to take. Within MULTI it does not block. @throws RedisError */
const waitFor = ({ take, keys, sizeOf, giveBack }: Waiting, timeout: Buffer, session: RedisSession): Plan => {
  const timeoutMs = timeoutMsOf(timeout);
  if (session.transaction !== null) return take;
  const { server } = session;
  const sizes: EntryPlan = {
    does: 'read',
    calls: keys.map((key) => callOf(key, sizeOf)),
    combine: list,
  };
  checked(take, session);
  const attempt = async (again: boolean): Promise<Reply | null> => {
    const found = await server.execute(sizes, session);
    // An entry of the wrong type is an error only on the first attempt. Later it counts as empty.
    const isEmpty = (size: Reply): boolean =>
      (size.tag === 'integer' && size.value === 0) ||
      (again && size.tag === 'error' && size.value.startsWith('WRONGTYPE'));
    if (found.tag === 'list' && found.value.every(isEmpty)) return null;
    if (again && session.hasLeft) return null;
    const taken = await server.execute(take, session);
    // Another client may have been faster.
    if (taken.tag === 'none' || taken.tag === 'no-list') return null;
    if ((session.ended || (again && session.hasLeft)) && taken.tag !== 'error' && giveBack !== null) {
      await server.execute(giveBack(taken), session);
      return null;
    }
    return taken;
  };
  return wait(async () => {
    const database = await server.database(session);
    return (await server.blocked.wait({ session, database, keys, timeoutMs, attempt })) ?? result.noList;
  });
};

/** Flattens `[key, [element]]` to `[key, element]`, and a member with its score likewise. */
const flat = (reply: Reply): Reply => {
  if (reply.tag !== 'list') return reply;
  const [key, taken] = reply.value;
  const [element] = taken.tag === 'list' ? taken.value : [taken];
  return list([key, ...(element.tag === 'list' ? element.value : [element])]);
};

const ONE = Buffer.from('1');

const bytesOf = (value: Reply): Buffer => (value.tag === 'bytes' ? value.value : Buffer.alloc(0));

/** The values in a list and in the lists within it. */
const leavesOf = (value: Reply): readonly Reply[] => {
  if (value.tag === 'list') return value.value.flatMap(leavesOf);
  return value.tag === 'pairs' ? value.value.flat() : [value];
};

/** Plans putting back the elements of a reply, which has a key, then elements or members with their scores. */
const planPutBack =
  (name: 'lmpop' | 'zmpop', end: string) =>
  (reply: Reply): EntryPlan => {
    const [key, ...taken] = reply.tag === 'list' ? leavesOf(reply) : [];
    if (name === 'lmpop') {
      return planOne(bytesOf(key), /^left$/i.test(end) ? 'lpush' : 'rpush', taken.map(bytesOf).reverse());
    }
    const args: Buffer[] = [];
    for (let at = 0; at + 1 < taken.length; at += 2) {
      const score = taken[at + 1];
      args.push(Buffer.from(score.tag === 'double' ? doubleText(score.value) : '0'), bytesOf(taken[at]));
    }
    return planOne(bytesOf(key), 'zadd', args);
  };

/** Waits for elements that `take` pops at an end of the first of these lists or sorted sets that has any. */
const popFrom = (name: 'lmpop' | 'zmpop', end: string, keys: readonly Buffer[], take: EntryPlan): Waiting => ({
  take,
  keys,
  sizeOf: name === 'lmpop' ? 'llen' : 'zcard',
  giveBack: planPutBack(name, end),
});

const blockingPop = (name: 'lmpop' | 'zmpop', end: string) =>
  command('blocking', 'key… timeout', (args, session) => {
    const keys = args.slice(0, -1);
    const [first, ...others] = keys;
    const count = Buffer.from(String(keys.length));
    const take = planOne(first, name, [count, ...others, Buffer.from(end), Buffer.from('count'), ONE]);
    return waitFor(popFrom(name, end, keys, mapped(take, flat)), args.at(-1)!, session);
  });

const blockingCounted = (name: 'lmpop' | 'zmpop') => {
  const { usage, plan } = typeCommand(name);
  return command('blocking', `timeout ${usage}`, ([timeout, ...args], session) => {
    const take = plan(args, session);
    const end = 1 + Number(args[0]);
    return waitFor(popFrom(name, args[end].toString('latin1'), args.slice(1, end), take), timeout, session);
  });
};

const blockingMove = (name: 'lmove' | 'rpoplpush', usage: string) =>
  command('blocking', `source destination ${usage}timeout`, (args, session) => {
    const [source, ...others] = args.slice(0, -1);
    const take = planOne(source, name, others);
    return waitFor({ take, keys: [source], sizeOf: 'llen', giveBack: null }, args.at(-1)!, session);
  });

export const blockingCommands: CommandRows = {
  blpop: blockingPop('lmpop', 'left'),
  brpop: blockingPop('lmpop', 'right'),
  blmpop: blockingCounted('lmpop'),
  blmove: blockingMove('lmove', 'LEFT|RIGHT LEFT|RIGHT '),
  brpoplpush: blockingMove('rpoplpush', ''),
  bzpopmin: blockingPop('zmpop', 'min'),
  bzpopmax: blockingPop('zmpop', 'max'),
  bzmpop: blockingCounted('zmpop'),
};
