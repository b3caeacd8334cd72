import { Subscription, type Observable } from 'rxjs';
import { asLogTime, isTidelineError, toTidelineError } from '#kernel';
import type { LogTopic } from '#command-log';
import { BUILT_IN_COMMANDS, EntryCopies } from '#maps';
import type { Reply } from '#redis';
import { isLasting } from '#views';
import { SYSTEM_USER, type User } from '../access/user.js';
import type { EntryPlan } from './commands/command.js';
import { replyOfResult } from './errors.js';
import type { RedisServer } from './redis-server.js';
import { restartingWatch } from './restarting-watch.js';

/** Whether the topic of a database is created when a client first needs it. Until then the database is empty and costs nothing. */
export const isCreatedOnUse = ({ settings }: RedisServer, database: number): boolean =>
  settings.databases[database] === `redis-${database}`;

/** Whether this node knows no topic of such a database. Another node may just have created it. */
export const seemsUnused = (server: RedisServer, database: number): boolean =>
  isCreatedOnUse(server, database) && server.services.topics.known(server.settings.databases[database]) === null;

/** Tells, by asking the cluster, whether a database has no topic yet. */
export const isUnused = async (server: RedisServer, database: number): Promise<boolean> => {
  if (!seemsUnused(server, database)) return false;
  try {
    await server.services.topics.view(server.settings.databases[database]);
    return false;
  } catch (error) {
    if (isTidelineError(error, 'unknown-view')) return true;
    throw error;
  }
};

/**
 * Creates the topic of a database for a user with any right to it. Redis clients read no history, so it keeps none.
 * @throws (rejects) TidelineError `forbidden` · `no-leader` …
 */
export const createDatabase = async (server: RedisServer, database: number, user: User): Promise<LogTopic> => {
  const { topics } = server.services;
  const name = server.settings.databases[database];
  user.know(name);
  if (await isUnused(server, database)) await topics.create(SYSTEM_USER, name, { retention: 'state' });
  return topics.view(name);
};

/** Returns the reply of a read from a database without entries. */
export const replyWithoutEntries = ({
  calls,
  combine,
  tracked,
}: Extract<EntryPlan, { readonly does: 'read' }>): Reply => {
  tracked?.report(() => ({ partition: 0, seenOffset: 0, appended: [] }));
  const copies = new EntryCopies(BUILT_IN_COMMANDS, asLogTime(0));
  for (const { key, otherKeys } of calls) for (const each of [key, ...otherKeys]) copies.add(each, null, 0);
  return combine(calls.map((call) => replyOfResult(copies.read(call))));
};

/** Watches the partitions of one database. */
export interface DatabaseWatcher<Item> {
  readonly database: number;
  /** Opens the watch of a partition. It must emit once when it has begun. */
  watch(place: { readonly view: string; readonly partition: number }): Observable<Item>;
  take(item: Item): void;
}

/**
 * Keeps all partitions of a database watched until `watches` is ended, and resolves when they are. An unused database is watched from its
 * creation on. @throws (rejects) TidelineError `unknown-view`
 */
export const watchDatabase = async <Item>(
  server: RedisServer,
  watcher: DatabaseWatcher<Item>,
  watches: Subscription,
): Promise<void> => {
  const { topics, time, rng } = server.services;
  const { database } = watcher;
  const watched: Subscription[] = [];
  const watch = (view: string): Promise<void> =>
    new Promise((begun) => {
      const partition = watched.length;
      const items = restartingWatch(() => watcher.watch({ view, partition }), time.scheduler, rng);
      const subscription = items.subscribe((item) => {
        begun();
        watcher.take(item);
      });
      subscription.add(() => begun());
      watched.push(subscription);
      watches.add(subscription);
    });
  const follow = ({ name: view, partitions }: LogTopic): Promise<unknown> => {
    for (const surplus of watched.splice(partitions)) surplus.unsubscribe();
    return Promise.all(Array.from({ length: partitions - watched.length }, () => watch(view)));
  };
  if (!seemsUnused(server, database)) await follow(await server.database({ database, user: SYSTEM_USER }));
  // The database may be created later, and its count of partitions may change.
  const changes = topics.changes.subscribe(() => {
    const known = topics.knownView(server.settings.databases[database]);
    if (known !== null) void follow({ ...known.topic, name: known.view });
  });
  watches.add(changes);
};

/** The time that the check of the databases waits for a view. */
const LOADED_WAIT_MS = 1_000;

/** Whether all databases can be read, except those that waiting would not help. */
export const areLoaded = async ({ services: { topics, reads }, settings }: RedisServer): Promise<boolean> => {
  if (topics.knownView(settings.databases[0]) === null) return false;
  const answers = settings.databases.flatMap((view) => {
    const partitions = topics.knownView(view)?.topic.partitions ?? 0;
    return Array.from({ length: partitions }, (_, partition) =>
      reads.getMany(
        SYSTEM_USER,
        { view, partition, partitions, keys: [], bytesMax: 0 },
        { kind: 'default' },
        LOADED_WAIT_MS,
      ),
    );
  });
  return (await Promise.allSettled(answers)).every((answer) => {
    if (answer.status === 'fulfilled') return true;
    const error = toTidelineError(answer.reason);
    return isLasting(error) || !['not-ready', 'timeout', 'no-leader', 'unknown-view'].includes(error.code);
  });
};
