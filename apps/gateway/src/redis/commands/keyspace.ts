import { fixedPrefixOf, GlobMatcher, randomBelow } from '#kernel';
import type { LogTopic } from '#command-log';
import type { HashScanPage } from '#maps';
import { CLEAR, encodeOp, result } from '#wire';
import type { Reply } from '#redis';
import type { Consistency } from '#view-reads';
import { isUnused, seemsUnused } from '../databases.js';
import { RedisError, crossSlot, syntaxError } from '../errors.js';
import type { RedisSession } from '../redis-session.js';
import { integerOf, wordOf } from './arguments.js';
import { command, list, text, unlessError, type CommandRows, type Plan, wait } from './command.js';

/** A SCAN cursor is the partition times this unit, plus the cursor within the partition. */
const PARTITION_UNIT = 2 ** 32;
const END_OF_SCAN = list([text('0'), list([])]);
const COUNT_DEFAULT = 10;
const COUNT_MAX = 10_000;
/** The most keys in a reply to KEYS. More could exhaust the gateway's memory. */
const KEYS_MAX = 1_000_000;
const PAGE_KEYS = 10_000;
const PAGE_BYTES = 4 * 1024 * 1024;

/** At any consistency, the connection sees its own writes. */
const consistencyOf = (session: RedisSession, database: LogTopic): Consistency => ({
  kind: session.readOnly ? 'stale' : 'default',
  after: session.writtenTo(database),
});

/** Some keys of a partition, in the order of their hashes. */
const pageOf = (
  session: RedisSession,
  database: LogTopic,
  request: { readonly partition: number; readonly from: number; readonly limit: number },
): Promise<HashScanPage> =>
  session.server.services.reads.scanHashes(session.user, database.name, request, consistencyOf(session, database));

interface ScanOptions {
  readonly cursor: number;
  readonly count: number;
  readonly pattern: Buffer | null;
  readonly type: string | null;
}

const scanOptionsOf = ([given, ...options]: readonly Buffer[]): ScanOptions => {
  const cursor = given.toString('latin1');
  if (!/^\d{1,16}$/.test(cursor) || !Number.isSafeInteger(Number(cursor))) throw new RedisError('ERR invalid cursor');
  let [count, pattern, type]: [number, Buffer | null, string | null] = [COUNT_DEFAULT, null, null];
  for (let at = 0; at < options.length; at += 2) {
    const [option, value] = [wordOf(options[at]), options[at + 1]];
    if (value === undefined) throw syntaxError();
    if (option === 'COUNT') {
      count = Math.min(integerOf(value), COUNT_MAX);
      if (count < 1) throw syntaxError();
    } else if (option === 'MATCH') pattern = value;
    else if (option === 'TYPE') type = value.toString('latin1').toLowerCase();
    else throw syntaxError();
  }
  return { cursor: Number(cursor), count, pattern, type };
};

const scan = async ({ cursor, count, pattern, type }: ScanOptions, session: RedisSession): Promise<Reply> => {
  const database = await session.server.database(session);
  const { partitions } = database;
  const partition = Math.floor(cursor / PARTITION_UNIT);
  if (partition >= partitions) return END_OF_SCAN;
  const page = await pageOf(session, database, { partition, from: cursor % PARTITION_UNIT, limit: count });
  const next =
    page.next === null ? ((partition + 1) % partitions) * PARTITION_UNIT : partition * PARTITION_UNIT + page.next;
  const glob = new GlobMatcher();
  const keys = page.keys.filter(
    (found) => (pattern === null || glob.matches(pattern, found.key)) && (type === null || type === found.type),
  );
  return list([text(String(next)), list(keys.map(({ key }) => result.bytes(key)))]);
};

/** Scans the keys in order, limited to the pattern's literal prefix. */
const keysLike = async (pattern: Buffer, session: RedisSession): Promise<Reply> => {
  const database = await session.server.database(session);
  const selection = { kind: 'scan', prefix: fixedPrefixOf(pattern) } as const;
  const glob = new GlobMatcher();
  const found: Buffer[] = [];
  for (let after: Buffer | null = null; ;) {
    const page = { selection, after, limit: PAGE_KEYS, values: false, partition: null, bytesMax: PAGE_BYTES };
    const { entries, more } = await session.server.services.reads.scan(
      session.user,
      database.name,
      page,
      consistencyOf(session, database),
    );
    for (const { key } of entries) if (glob.matches(pattern, key)) found.push(key);
    if (found.length > KEYS_MAX) throw new RedisError(`ERR more than ${KEYS_MAX} keys; use SCAN`);
    if (!more || entries.length === 0) return result.list(found.map(result.bytes));
    after = entries.at(-1)!.key;
  }
};

const countKeys = async (session: RedisSession): Promise<Reply> => {
  const database = await session.server.database(session);
  // The count of a view is as new as the last read from that view, so every partition is read first.
  await Promise.all(
    Array.from({ length: database.partitions }, (_, partition) =>
      pageOf(session, database, { partition, from: 0, limit: 1 }),
    ),
  );
  const stats = await session.server.services.reads.stats(session.user);
  return result.integer(stats.find(({ view }) => view === database.name)?.entries ?? 0);
};

/** Picks a key after a random hash position, or from the beginning if none follows that position. */
const randomKey = async (session: RedisSession): Promise<Reply> => {
  const database = await session.server.database(session);
  const { partitions } = database;
  const { rng } = session.server.services;
  const first = randomBelow(rng, partitions);
  for (let shift = 0; shift < partitions; shift++) {
    const partition = (first + shift) % partitions;
    for (const start of [rng.nextU32(), 0]) {
      for (let from: number | null = start; from !== null;) {
        const { keys, next }: HashScanPage = await pageOf(session, database, { partition, from, limit: 1 });
        if (keys.length > 0) return result.bytes(keys[randomBelow(rng, keys.length)].key);
        from = next;
      }
    }
  }
  return result.none;
};

/** A flush can be part of a transaction only if it covers a single partition. */
const flush = (all: boolean) =>
  command('write', '[ASYNC|SYNC]', ([mode], session) => {
    if (mode !== undefined && !/^a?sync$/i.test(mode.toString('latin1'))) throw syntaxError();
    if (all) session.user.allowEverywhere('admin');
    const databases = all ? [...session.server.settings.databases.keys()] : [session.database];
    if (session.transaction === null) {
      const { databases: names } = session.server.settings;
      return wait(async () => {
        for (const database of databases) {
          session.user.allowAll('write', names[database]);
          // A compacted database refuses before any other is cleared.
          const topic = session.server.services.topics.known(names[database]);
          if (topic !== null) session.server.services.admission.admitClear(session.user, topic);
        }
        const unused = await Promise.all(databases.map((database) => isUnused(session.server, database)));
        for (const database of databases.filter((_, i) => !unused[i]))
          await session.server.services.writes.clear(session.user, names[database]);
        session.server.tracking.invalidateAll();
        return result.ok;
      });
    }
    const hasOthers = databases.some(
      (database) => database !== session.database && !seemsUnused(session.server, database),
    );
    if (hasOthers || session.server.partitions(session) > 1) {
      throw crossSlot();
    }
    return {
      does: 'write',
      records: [{ key: null, op: encodeOp(CLEAR, []) }],
      combine: unlessError(() => result.ok),
    };
  });

/** Plans a command on all keys, which has the reply `empty` in a database without a topic. */
const unlessUnused = (session: RedisSession, empty: Reply, run: () => Promise<Reply>): Plan =>
  wait(async () => ((await isUnused(session.server, session.database)) ? empty : run()));

export const keyspace: CommandRows = {
  scan: command('read', 'cursor [MATCH pattern] [COUNT count] [TYPE type]', (args, session) => {
    const options = scanOptionsOf(args);
    return unlessUnused(session, END_OF_SCAN, () => scan(options, session));
  }),
  keys: command('read', 'pattern', ([pattern], session) =>
    unlessUnused(session, list([]), () => keysLike(pattern, session)),
  ),
  dbsize: command('read', '', (_args, session) => unlessUnused(session, result.integer(0), () => countKeys(session))),
  flushdb: flush(false),
  flushall: flush(true),
  randomkey: command('read', '', (_args, session) => unlessUnused(session, result.none, () => randomKey(session))),
};
