import { LEVEL_OF, logTimeNow } from '#kernel';
import { result } from '#wire';
import type { Reply } from '#redis';
import { RedisError, errorReply, syntaxError } from '../errors.js';
import type { RedisSession } from '../redis-session.js';
import { integerOf, wordOf } from './arguments.js';
import { timeoutMsOf } from './blocking.js';
import { checked } from './checked-plan.js';
import {
  answer,
  callOf,
  fields,
  list,
  mapped,
  planOne,
  text,
  unlessError,
  type CommandRows,
  type EntryPlan,
  type KeyCall,
  type Plan,
} from './command.js';
import { subcommands } from './subcommands.js';
import { typeCommand } from './type-commands.js';

/** Returns XADD's options, which Redis takes in any order, in the order of the data type. */
const optionsOfAdd = (args: readonly Buffer[]): readonly Buffer[] => {
  const wordAt = (at: number): string => (at < args.length ? wordOf(args[at]) : '');
  const options: Record<'noStream' | 'trimming' | 'limit', readonly Buffer[]> = {
    noStream: [],
    trimming: [],
    limit: [],
  };
  for (let at = 0; ;) {
    const word = wordAt(at);
    const isTrimming = word === 'MAXLEN' || word === 'MINID';
    const name = isTrimming ? 'trimming' : word === 'NOMKSTREAM' ? 'noStream' : word === 'LIMIT' ? 'limit' : null;
    if (name === null || options[name].length > 0) return [...options.noStream, ...options.trimming, ...options.limit];
    const length = name === 'noStream' ? 1 : isTrimming && ['~', '='].includes(wordAt(at + 1)) ? 3 : 2;
    options[name] = args.slice(at, (at += length));
  }
};

/** The gateway supplies the time of a new id, so that a script knows the id before the entry is in the log. */
const xadd = ([key, ...args]: readonly Buffer[], { server }: RedisSession): Plan => {
  const options = optionsOfAdd(args);
  const entry = args.slice(options.length);
  if (entry[0]?.toString() === '*') entry[0] = Buffer.from(`*${logTimeNow(server.services.time.clock)}`);
  return planOne(key, 'xadd', [...options, ...entry]);
};

interface Reading {
  readonly keys: readonly Buffer[];
  readonly ids: readonly Buffer[];
  readonly count: Buffer | null;
  /** Null if the command does not block. */
  readonly timeoutMs: number | null;
}

const readingOf = (args: readonly Buffer[]): Reading => {
  let count: Buffer | null = null;
  let timeoutMs: number | null = null;
  let at = 0;
  for (; at < args.length && wordOf(args[at]) !== 'STREAMS'; at += 2) {
    const [option, value] = [wordOf(args[at]), args[at + 1]];
    if (value === undefined) throw syntaxError();
    if (option === 'COUNT') count = integerOf(value) > 0 ? value : null;
    else if (option === 'BLOCK') timeoutMs = timeoutMsOf(value, 1);
    else throw syntaxError();
  }
  const streams = args.slice(at + 1);
  if (streams.length === 0) throw syntaxError();
  if (streams.length % 2 === 1) {
    throw new RedisError("ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified.");
  }
  const half = streams.length / 2;
  return { keys: streams.slice(0, half), ids: streams.slice(half), count, timeoutMs };
};

const COUNT = Buffer.from('count');
const TO_THE_END = Buffer.from('+');

/** Plans reading the entries after each stream's id. Streams without such entries are left out. */
const entriesBehind = ({ keys, count }: Reading, ids: readonly Buffer[], { server }: RedisSession): EntryPlan => ({
  does: 'read',
  calls: keys.map((key, i): KeyCall => {
    const limit = count === null ? [] : [COUNT, count];
    if (server.services.level.has(LEVEL_OF.largeStreams)) return callOf(key, 'xread', [ids[i], ...limit]);
    return callOf(key, 'xrange', [Buffer.from(`(${ids[i].toString('latin1')}`), TO_THE_END, ...limit]);
  }),
  combine: unlessError((replies) => {
    const found = replies.flatMap((entries, i) =>
      entries.tag === 'list' && entries.value.length > 0 ? [[result.bytes(keys[i]), entries] as const] : [],
    );
    return found.length === 0 ? result.noList : { tag: 'by-key', value: found };
  }),
});

const xread = (args: readonly Buffer[], session: RedisSession): Plan => {
  const reading = readingOf(args);
  const { keys, ids, timeoutMs } = reading;
  const { server } = session;
  const isNew = ids.map((id) => id.toString() === '$');
  const known = ids.map((id, i) => (isNew[i] ? Buffer.from('0') : id));
  const plan = checked(entriesBehind(reading, known, session), session);
  if (session.transaction !== null && !isNew.includes(true)) return plan;
  return {
    does: 'wait',
    run: async () => {
      const lastIds = await Promise.all(
        keys.map((key, i) => (isNew[i] ? server.execute(lastIdOf(key), session) : result.bytes(ids[i]))),
      );
      const failed = lastIds.find(({ tag }) => tag === 'error');
      if (failed !== undefined) return failed;
      const from = entriesBehind(
        reading,
        lastIds.map((id) => (id.tag === 'bytes' ? id.value : Buffer.from('0'))),
        session,
      );
      if (timeoutMs === null || session.transaction !== null) return server.execute(from, session);
      const attempt = async (again: boolean): Promise<Reply | null> => {
        const found = await server.execute(from, session);
        // As in Redis, a reader goes on waiting while a key holds another type.
        const isOtherType = again && found.tag === 'error' && found.value.startsWith('WRONGTYPE');
        return found.tag === 'no-list' || isOtherType ? null : found;
      };
      const database = await server.database(session);
      return (
        (await server.blocked.wait({ session, database, keys, timeoutMs, attempt, onlyReads: true })) ?? result.noList
      );
    },
  };
};

const lastIdOf = (key: Buffer): EntryPlan =>
  mapped(planOne(key, 'xinfo'), (info) => (info.tag === 'list' ? info.value[1] : info));

const NO_GROUPS = 'NOGROUP No such consumer group';

/** Redis keeps this many entries in a node of its tree. XINFO reports the nodes that it would have. */
const NODE_ENTRIES = 100;
const FULL_COUNT_DEFAULT = Buffer.from('10');

/** Returns the arguments of `xrange` for the entries of XINFO STREAM FULL, or null without FULL. @throws RedisError */
const fullRangeOf = ([full, ...rest]: readonly Buffer[]): readonly Buffer[] | null => {
  if (full === undefined) return null;
  const hasCount = rest.length === 2 && wordOf(rest[0]) === 'COUNT';
  if (wordOf(full) !== 'FULL' || (rest.length > 0 && !hasCount)) throw syntaxError();
  const count = hasCount && integerOf(rest[1]) >= 0 ? rest[1] : FULL_COUNT_DEFAULT;
  return [Buffer.from('-'), TO_THE_END, ...(integerOf(count) === 0 ? [] : [COUNT, count])];
};

const describeStream = ([key, ...options]: readonly Buffer[]): EntryPlan => {
  const range = fullRangeOf(options);
  return {
    does: 'read',
    calls: [callOf(key, 'xinfo'), ...(range === null ? [] : [callOf(key, 'xrange', range)])],
    combine: unlessError(([info, entries]) => {
      if (info.tag !== 'list') return errorReply('ERR no such key');
      // A host of 0.2.0 reports no deleted id.
      const [length, lastId, added, first, last, deletedId = text('0-0')] = info.value;
      const nodes = length.tag === 'integer' ? Math.ceil(length.value / NODE_ENTRIES) : 0;
      return fields({
        length,
        'radix-tree-keys': result.integer(nodes),
        'radix-tree-nodes': result.integer(nodes + 1),
        'last-generated-id': lastId,
        'max-deleted-entry-id': deletedId,
        'entries-added': added,
        'recorded-first-entry-id': first.tag === 'list' ? first.value[0] : text('0-0'),
        ...(range === null
          ? { groups: result.integer(0), 'first-entry': first, 'last-entry': last }
          : { entries, groups: list([]) }),
      });
    }),
  };
};

/** Commands on streams that differ in Redis from those of the data type, or that the data type lacks. */
export const streams: CommandRows = {
  xadd: (name) => ({ ...typeCommand(name), plan: xadd }),
  xread: () => ({ kind: 'read', mayBlock: true, usage: '[COUNT count] [BLOCK ms] STREAMS stream… id…', plan: xread }),
  xinfo: subcommands('read', {
    stream: ['key [FULL [COUNT count]]', describeStream],
    help: ['', () => answer(result.list(['XINFO STREAM|GROUPS key'].map(result.word)))],
    groups: [
      'key',
      ([key]) => mapped(planOne(key, 'xlen'), (reply) => (reply.tag === 'error' ? reply : result.list([]))),
    ],
    consumers: [
      'key group',
      () => {
        throw new RedisError(NO_GROUPS);
      },
    ],
  }),
};
