import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { TidelineClient, type TransactionScope } from '#client';
import { TidelineError } from '#kernel';
import { killedNode } from './outages.js';
import type { SeededChore } from './seeded-chore.js';

const TEAMS = ['red', 'blue'];
const MEMBERS_MAX = 3;
const RACERS_PER_NODE = 2;
const PAUSE_MS_MAX = 300;
/** The race goes on until so many members have joined after the last fault. */
const LAST_JOINS = 10;

/** Joins a team that has room, and otherwise makes room. Resolves with the number of members that it has seen. */
const joinOrLeave = async (tx: TransactionScope, team: string, key: string, isCounted: boolean): Promise<number> => {
  const where = { team };
  const found = await tx.find('members', isCounted ? { where, limit: 0 } : { where, total: false });
  const members = isCounted ? found.total : found.entries.length;
  if (members < MEMBERS_MAX) tx.set('members', key, JSON.stringify(where));
  else for (const entry of (await tx.find('members', { where, limit: 2 })).entries) tx.delete('members', entry.key);
  return members;
};

/** The topic has one partition, so its offsets tell how many marks each count must have seen. */
const checkCounts = async (client: TidelineClient): Promise<void> => {
  const { entries } = await client.view<{ marks?: number }>('marks').find({ limit: 10_000 });
  const marks = entries.filter(({ value }) => value.marks === undefined);
  for (const { key, value, offset } of entries) {
    const before = marks.filter((mark) => mark.offset < offset).length;
    assert((value.marks ?? before) === before, `${key} has seen ${value.marks} marks, and follows ${before}`);
  }
  assert(entries.length > marks.length, 'no count of marks has committed');
};

/**
 * Transactions on all nodes race for the places of two teams, through a kill and a split. Others count marks, which plain writes add
 * meanwhile.
 */
export const racingQueries: SeededChore = {
  isRough: true,
  run: async (scene) => {
    const { operator, cluster } = scene;
    const { simulation } = cluster;
    await operator.tideline('topic create members --partitions 2');
    await operator.tideline('topic create marks');
    const clients = await Promise.all(
      operator.nodes.map(({ nativeAddress }) => TidelineClient.connect({ addresses: [nativeAddress] })),
    );
    let [calls, joins, joinsMax] = [0, 0, Infinity];
    const repeat = async (call: (key: string) => Promise<unknown>): Promise<void> => {
      for (;;) {
        await pause(simulation.upTo(PAUSE_MS_MAX));
        if (joins >= joinsMax) return;
        await call(`call-${++calls}`).catch((error: unknown) => {
          if (!(error instanceof TidelineError && error.retriable)) throw error;
        });
      }
    };
    const race = (client: TidelineClient): Promise<void> =>
      repeat(async (key) => {
        const [team, isCounted] = [simulation.pick(TEAMS), simulation.pick([true, false])];
        const members = await client.transaction((tx) => joinOrLeave(tx, team, key, isCounted));
        assert(members <= MEMBERS_MAX, `team ${team} has ${members} members`);
        if (members < MEMBERS_MAX) joins++;
      });
    const count = async (tx: TransactionScope, key: string): Promise<void> => {
      const { total } = await tx.find('marks', { where: { marks: null }, limit: 0 });
      tx.set('marks', key, JSON.stringify({ marks: total }));
    };
    const operate = async (): Promise<void> => {
      const split = (): Promise<unknown> => operator.tideline('topic alter members --partitions 4 --yes');
      for (const fault of operator.shuffled([split, () => killedNode.run(scene)])) {
        await pause(simulation.upTo(4 * PAUSE_MS_MAX));
        await fault();
      }
      joinsMax = joins + LAST_JOINS;
    };
    await Promise.all([
      operate(),
      ...clients.flatMap((client) => Array.from({ length: RACERS_PER_NODE }, () => race(client))),
      repeat((key) => clients[0].set('marks', key, '{}')),
      repeat((key) => clients[1].transaction((tx) => count(tx, key))),
    ]);
    for (const team of TEAMS) {
      const { total } = await clients[0].find('members', { where: { team } });
      assert(total <= MEMBERS_MAX, `team ${team} is left with ${total} members`);
    }
    await checkCounts(clients[0]);
    await Promise.all(clients.map((client) => client.close()));
    for (const topic of ['members', 'marks']) await operator.tideline(`topic delete ${topic} --yes`);
  },
};
