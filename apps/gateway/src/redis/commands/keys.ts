import { LEVEL_OF, LIFETIME_MS_MAX } from '#kernel';
import { TTL_MS_MAX, result } from '#wire';
import type { Reply } from '#redis';
import { LINEARIZABLE } from '#view-reads';
import { RedisError } from '../errors.js';
import { integerOf, wordOf } from './arguments.js';
import {
  answer,
  callOf,
  command,
  planOne,
  recordOf,
  sum,
  text,
  unlessError,
  type CommandRows,
  type PlanOf,
  wait,
} from './command.js';
import { copy } from './copy.js';
import { subcommands } from './subcommands.js';

/** The latest time that is accepted, in ms: times have 63 bits in Redis. A time beyond the limit of views is kept as that limit. */
const TIME_MS_MAX = 2 ** 63;
/** Bytes that a view needs for an entry beside its key and value, approximately. */
const ENTRY_OVERHEAD_BYTES = 56;

const countRead = (name: string) =>
  command('read', 'key…', (keys) => ({ does: 'read', calls: keys.map((key) => callOf(key, name)), combine: sum }));
const countWritten = (name: string) =>
  command('write', 'key…', (keys) => ({
    does: 'write',
    records: keys.map((key) => recordOf(key, name)),
    combine: sum,
    apart: true,
  }));

/** @throws RedisError */
const checkConditions = (options: readonly Buffer[]): void => {
  for (const word of options) {
    if (!['NX', 'XX', 'GT', 'LT'].includes(wordOf(word)))
      throw new RedisError(`ERR Unsupported option ${word.toString()}`);
  }
  const words = new Set(options.map(wordOf));
  if (words.has('NX') && words.size > 1) {
    throw new RedisError('ERR NX and XX, GT or LT options at the same time are not compatible');
  }
  if (words.has('GT') && words.has('LT')) {
    throw new RedisError('ERR GT and LT options at the same time are not compatible');
  }
};

const DEL = Buffer.from('del');

/** Builds EXPIRE and its variants. A time in the past deletes the entry, so that it causes no `expired` event. */
const expire = (name: string, unitMs: number, absolute: boolean) =>
  command(
    'write',
    `key ${unitMs === 1 ? 'milliseconds' : 'seconds'} [NX|XX|GT|LT]`,
    ([key, time, ...options], { server }) => {
      const ms = integerOf(time) * unitMs;
      if (Math.abs(ms) > (absolute ? TIME_MS_MAX : TTL_MS_MAX)) {
        throw new RedisError(`ERR invalid expire time in '${name}' command`);
      }
      checkConditions(options);
      const most = absolute ? TTL_MS_MAX : LIFETIME_MS_MAX;
      const within = Buffer.from(String(Math.max(-most, Math.min(ms, most))));
      const mayDelete = (absolute || ms <= 0) && server.services.level.has(LEVEL_OF.deletingExpiry);
      return planOne(key, absolute ? 'pexpireat' : 'expire', [within, ...options, ...(mayDelete ? [DEL] : [])]);
    },
  );

/** Rounds a reply in ms to the nearest second. The codes −1 and −2 stay. */
const inSeconds = (name: string) =>
  command('read', 'key', ([key]) => ({
    does: 'read',
    calls: [callOf(key, name)],
    combine: unlessError(([reply]) =>
      reply.tag === 'integer' && reply.value >= 0 ? result.integer(Math.floor((reply.value + 500) / 1000)) : reply,
    ),
  }));

/** One encoding is reported for each type, whatever the entry's size. */
const ENCODINGS: Readonly<Record<string, string>> = {
  string: 'raw',
  list: 'quicklist',
  set: 'hashtable',
  hash: 'hashtable',
  zset: 'skiplist',
};

/** Plans a reply that depends only on the entry's type. It is null if the entry does not exist. */
const ofType =
  (tell: (type: string) => Reply): PlanOf =>
  ([key]) => ({
    does: 'read',
    calls: [callOf(key, 'type')],
    combine: unlessError(([reply]) =>
      reply.tag !== 'word' || reply.value === 'none' ? result.none : tell(reply.value),
    ),
  });

const object = subcommands('read', {
  encoding: ['key', ofType((type) => text(ENCODINGS[type] ?? type))],
  refcount: ['key', ofType(() => result.integer(1))],
  idletime: ['key', ofType(() => result.integer(0))],
  freq: ['key', ofType(() => result.integer(0))],
  help: ['', () => answer(result.list(['OBJECT ENCODING|REFCOUNT|IDLETIME|FREQ key'].map(result.word)))],
});

const memory = subcommands('read', {
  usage: [
    'key [SAMPLES count]',
    ([key], session) =>
      wait(async () => {
        const { name } = await session.server.database(session);
        const { entry } = await session.server.services.reads.get(session.user, name, key, LINEARIZABLE);
        return entry === null ? result.none : result.integer(ENTRY_OVERHEAD_BYTES + key.length + entry.value.length);
      }),
  ],
});

export const keys: CommandRows = {
  object,
  memory,
  del: countWritten('del'),
  unlink: countWritten('del'),
  exists: countRead('exists'),
  // If the view neither evicts nor has an idle limit, TOUCH only reads, because a record would break other clients' WATCH.
  touch: command('write', 'key…', (keys, session) => {
    const settings = session.server.services.topics.known(session.view)?.view;
    const isUseCounted =
      settings === undefined ||
      [settings.maxIdleMs, settings.maxEntries, settings.maxBytes].some((limit) => limit !== null);
    return (isUseCounted ? countWritten : countRead)(isUseCounted ? 'touch' : 'exists')().plan(keys, session);
  }),
  expire: expire('expire', 1000, false),
  pexpire: expire('pexpire', 1, false),
  expireat: expire('expireat', 1000, true),
  pexpireat: expire('pexpireat', 1, true),
  ttl: inSeconds('pttl'),
  expiretime: inSeconds('pexpiretime'),
  copy,
  bitop: command('write', 'AND|OR|XOR|NOT destination key…', ([operation, destination, ...keys]) =>
    planOne(destination, 'bitop', [operation, ...keys]),
  ),
};
