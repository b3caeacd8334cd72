import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { untilTrue } from '../../../support/until-true.js';
import { ask, call } from '../rest-calls.js';
import { onSeededNodes } from '../seeded-cluster.js';
import { logOf } from './final-checks.js';
import { Scene } from './scene.js';
import { POSTGRES } from './shop.js';

const VIEWS = `
  import { z } from 'zod';
  import { count, sum, table, topic } from 'tideline/views';
  export const owners = topic('owners', { value: z.object({ n: z.number() }), postgres: { table: 'owners' } });
  export const notes = topic('notes', { value: z.object({ n: z.number(), body: z.string() }), postgres: { table: 'notes' } });
  export const total = table(notes).aggregate({ rows: count(), n: sum(({ n }) => n) }).view({ name: 'total', version: 1 });`;
const KEYS = Array.from({ length: 60 }, (_, n) => `k${n}`);

/** One node follows a small table of owners, and a table of notes whose copy takes about twelve seconds. */
class SlowCopy extends Scene {
  readonly database = this.shop.database;

  /** Follows the notes, and then has a migration give each a new body, so that all entries are outdated. */
  async begin(...args: string[]): Promise<void> {
    const { database } = this;
    database.createTable('notes', ['body']);
    database.commit((each) => KEYS.forEach((key) => each.put('notes', key, { n: 1, body: 'old' })));
    await this.cluster.start({ nodes: 1, args: [POSTGRES, ...args], views: VIEWS });
    await this.untilTotal({ rows: 60, n: 60 });
    database.slowFetchMsMax = 400;
    database.commit((each) => each.migrate('notes', () => ({ n: 2, body: 'new' })));
    await untilTrue('the first rows', async () => (await this.note('k1'))?.n === 2);
  }

  async note(key: string): Promise<{ n: number } | null> {
    const { status, json } = await ask(this.running[0], `/v1/views/notes/entries/${key}?consistency=stale`);
    return status === 200 ? (json as { n: number }) : null;
  }

  async untilTotal(total: object): Promise<void> {
    const read = () => ask(this.running[0], '/v1/views/total/entries/all');
    await untilTrue('the total', async () => (await read()).status === 200, 90_000);
    expect((await read()).json).toEqual(total);
  }

  /** Commits a change of an owner, and expects it in a default read and the slot beyond it, while the notes are still being copied. */
  async expectOthersGoOn(n: number): Promise<void> {
    const { database } = this;
    const { end } = database.commit((each) => each.put('owners', 'ann', { n }));
    expect(await call(this.running[0], '/v1/views/owners/entries/ann')).toEqual({ n });
    await untilTrue('the slot', async () => database.slot!.confirmed >= end, 2_000);
    expect(await this.note('k59')).toEqual({ n: 1, body: 'old' });
  }
}

const onSlowCopy = (story: (scene: SlowCopy) => Promise<void>) =>
  onSeededNodes((cluster) => story(new SlowCopy(cluster)));

test(
  'the slot and the other topics go on during a copy, whose end does not end the session',
  onSlowCopy(async (scene) => {
    await scene.begin();
    const sessions = [...scene.database.backends];
    for (const n of [1, 2, 3]) await scene.expectOthersGoOn(n);
    await scene.untilTotal({ rows: 60, n: 120 });
    await pause(2_000);
    expect(scene.database.backends.has(sessions[0])).toBe(true);
  }),
);

test(
  'changes during a copy arrive once and in order, before or after the copy has come to their rows',
  onSlowCopy(async (scene) => {
    await scene.begin();
    // These updates leave out the body, which the topic has only in its outdated form for the last keys.
    scene.database.commit((each) => {
      for (const key of ['k0', 'k55']) each.put('notes', key, { n: 3, body: 'new' });
      for (const key of ['k1', 'k56']) each.delete('notes', key);
      each.put('notes', 'moved', { n: 2, body: 'new' }, 'k57');
    });
    await scene.untilTotal({ rows: 58, n: 118 });
    const log = (await logOf(await scene.connect(), 'notes', 1)).slice(KEYS.length);
    const valuesOf = (wanted: string) => log.filter(({ key }) => key === wanted).map(({ value }) => value);
    const [copied, updated] = [2, 3].map((n) => ({ n, body: 'new' }));
    expect(['k0', 'k55', 'k1', 'k56', 'k57', 'moved'].map(valuesOf)).toEqual([
      [copied, updated],
      [updated],
      [copied, null],
      [null],
      [null],
      [copied],
    ]);
    const timestamps = log.map(({ timestamp }) => timestamp);
    expect(timestamps).toEqual(timestamps.toSorted((a, b) => a - b));
  }),
);

test(
  'updates whose large values would take long to look up hold nothing up, and another pass of the copy gets their rows',
  onSlowCopy(async (scene) => {
    await scene.begin();
    scene.database.lookupMs = 1_000;
    const updated = KEYS.slice(30, 59);
    for (const [round, n] of [3, 4, 5].entries()) {
      for (const key of updated) {
        scene.database.commit((each) => each.put('notes', key, { n, body: 'new' }));
        await pause(30);
      }
      const beganMs = performance.now();
      await scene.expectOthersGoOn(round);
      expect(performance.now() - beganMs).toBeLessThan(3_000);
    }
    await scene.untilTotal({ rows: 60, n: 31 * 2 + 29 * 5 });
    const log = (await logOf<{ body: string }>(await scene.connect(), 'notes', 1)).slice(KEYS.length);
    expect(new Set(log.map(({ value }) => value.body))).toEqual(new Set(['new']));
    expect(log.filter(({ key }) => key === 'k0')).toHaveLength(1);
  }),
);

test(
  'a change that the slot has let go during a copy outlasts a kill in that copy',
  onSlowCopy(async (scene) => {
    await scene.begin();
    scene.database.commit((each) => [each.put('notes', 'k0', { n: 10, body: 'new' }), each.delete('notes', 'k58')]);
    await scene.expectOthersGoOn(1);
    await scene.cluster.stop('SIGKILL');
    await scene.cluster.start({ nodes: 1, args: [POSTGRES], views: VIEWS });
    await scene.untilTotal({ rows: 59, n: 126 });
  }),
);

test(
  'the slot goes on while the topic that is being copied is full, and the status says why that topic waits',
  onSlowCopy(async (scene) => {
    const { database } = scene;
    await scene.begin();
    scene.running[0].heapBytes = 1.9 * 1024 ** 3;
    await scene.untilProblem('intake-stopped', /topic notes is full/);
    const { end } = database.commit((each) => each.put('notes', 'k0', { n: 10, body: 'new' }));
    await untilTrue('the slot', async () => database.slot!.confirmed >= end, 10_000);
    expect(await scene.note('k0')).toEqual({ n: 2, body: 'new' });
    scene.running[0].heapBytes = 0;
    await scene.untilTotal({ rows: 60, n: 128 });
  }),
);
