import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { TidelineClient, json } from '#client';
import { ERROR_CODES, isViolation, toTidelineError, type ErrorCode } from '#kernel';
import type { Part } from '../../../chaos/life/part.js';
import { articles, comments, forumViews, users } from '../constrained-app.js';
import { ask } from '../rest-calls.js';
import { killedNode } from './outages.js';
import type { SeededChore } from './seeded-chore.js';

const PAUSE_MS_MAX = 400;
/** The most time between the starts of one race's writes. */
const SPREAD_MS = 40;
/** The races that follow the last fault. */
const LAST_RACES = 3;

type Row = Record<string, unknown>;
/** Writes a row, or with null deletes it. */
type Door = (topic: typeof users, key: string, row: Row | null) => Promise<unknown>;

export const forum: Part = { views: () => forumViews({ hasPartitions: false }) };

const doorsOf = (client: TidelineClient, node: { readonly httpAddress: string }): Door[] => {
  const rest = async (path: string, method: string, body?: unknown): Promise<void> => {
    // A node that is down gives no answer.
    const answer = await ask(node, `/v1${path}`, { method, body }).catch(() => null);
    if (answer === null || answer.status >= 300) throw answer?.json ?? { code: 'connection-lost', outcome: 'unknown' };
  };
  return [
    ({ name }, key, row) => (row ? client.set(name, key, json(row)) : client.del(name, key)),
    (topic, key, row) => client.topic(topic).update(key, () => row),
    (topic, key, value) => client.topic(topic).transaction({ commands: [{ key, value }] }),
    (topic, key, row) => client.transaction((tx) => (row ? tx.set(topic, key, row) : tx.delete(topic, key))),
    ({ name }, key, row) => rest(`/views/${name}/entries/${key}`, row ? 'PUT' : 'DELETE', row ?? undefined),
    ({ name }, key, value) => rest('/transactions', 'POST', { commands: [{ topic: name, key, value }] }),
  ];
};

const checkRows = async (client: TidelineClient, ends: ReadonlyMap<string, string>): Promise<void> => {
  const [people, posts, replies] = await Promise.all(
    [users, articles, comments].map(async (topic) => {
      const { entries } = await client.topic(topic).find({ limit: 10_000 });
      return new Map(entries.map(({ key, value }) => [key, value as Row]));
    }),
  );
  const emails = [...people.values()].flatMap(({ email }) => email ?? []);
  assert(new Set(emails).size === emails.length, `users share an address: ${emails.toSorted().join()}`);
  for (const [key, { author }] of posts) assert(people.has(author as string), `article ${key} has lost its author`);
  for (const [key, { article }] of replies) assert(posts.has(article as string), `comment ${key} has lost its article`);
  for (const [key, end] of ends)
    assert(
      end === 'unknown' || people.has(key) === (end === 'ok'),
      `the write of user ${key} has ended ${end}, and the opposite is stored`,
    );
  assert(emails.length > 0 && [...ends.values()].includes('rejected'), 'no writers have met');
};

/**
 * Writers on all nodes race through several doors, a kill and a split: for a new address, for one that is handed over, and for the rows of
 * an author who is deleted. Each race has its own keys, so nothing overwrites what it has done wrong.
 */
export const racingWriters: SeededChore = {
  needs: [forum],
  isRough: true,
  run: async (scene) => {
    const { operator, cluster } = scene;
    const { simulation } = cluster;
    const clients = await Promise.all(
      operator.nodes.map(({ nativeAddress }) => TidelineClient.connect({ addresses: [nativeAddress] })),
    );
    const doors = clients.flatMap((client, i) => doorsOf(client, operator.nodes[i]));
    const ends = new Map<string, string>();
    const soon = async (call: () => Promise<unknown>): Promise<string> => {
      await pause(simulation.upTo(SPREAD_MS));
      try {
        await call();
        return 'ok';
      } catch (thrown) {
        const { code, outcome } = thrown as { code: ErrorCode; outcome: string };
        if (!isViolation(code) && !ERROR_CODES[code]?.retriable) throw toTidelineError(thrown);
        return outcome;
      }
    };
    const write: (...given: Parameters<Door>) => Promise<string> = (...given) =>
      soon(() => simulation.pick(doors)(...given));
    const race = async (n: number): Promise<void> => {
      const [holder, author, article] = ['holder', 'author', 'article'].map((kind) => `${kind}-${n}`);
      const held = { email: `held-${n}` };
      await soon(() =>
        simulation.pick(clients).transaction((tx) => {
          tx.set(users, holder, held);
          tx.set(users, author, {});
          tx.set(articles, article, { author });
        }),
      );
      await Promise.all([
        ...[1, 2, 3].map(async (i) =>
          ends.set(`new-${n}-${i}`, await write(users, `new-${n}-${i}`, { email: `new-${n}` })),
        ),
        write(users, holder, held),
        soon(() =>
          simulation.pick(clients).transaction((tx) => {
            tx.set(users, holder, {});
            tx.set(users, `heir-${n}`, held);
          }),
        ),
        write(users, author, null),
        write(articles, `second-${n}`, { author }),
        ...[1, 2].map((i) => write(comments, `comment-${n}-${i}`, { article })),
      ]);
    };
    let [races, racesMax] = [0, Infinity];
    const keepRacing = async (): Promise<void> => {
      for (;;) {
        await pause(simulation.upTo(PAUSE_MS_MAX));
        if (races >= racesMax) return;
        await race(++races);
      }
    };
    const operate = async (): Promise<void> => {
      const split = (): Promise<unknown> =>
        operator.tideline(`topic alter ${simulation.pick(['users', 'comments'])} --partitions 2 --yes`);
      for (const fault of operator.shuffled([split, () => killedNode.run(scene)])) {
        await pause(simulation.upTo(2 * PAUSE_MS_MAX));
        await fault();
      }
      racesMax = races + LAST_RACES;
    };
    await Promise.all([operate(), keepRacing()]);
    await checkRows(clients[0], ends);
    await Promise.all(clients.map((client) => client.close()));
  },
};
