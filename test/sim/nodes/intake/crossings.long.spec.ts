import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { expect, test } from '@jest/globals';
import type { Cluster } from '#api';
import { LEVEL_OF, THIS_PROGRAM } from '#kernel';
import { untilTrue } from '../../../support/until-true.js';
import { ask, call } from '../rest-calls.js';
import { onSeededNodes } from '../seeded-cluster.js';
import { NODE_FAULTS } from './faults.js';
import { checkEvents, logOf } from './final-checks.js';
import { Scene } from './scene.js';
import { EVENT_TOPICS, POSTGRES, SHOP_VIEWS, type Account } from './shop.js';

const onScene = (story: (scene: Scene) => Promise<void>) => onSeededNodes((cluster) => story(new Scene(cluster)));

const until = (what: string, condition: () => boolean) => untilTrue(what, async () => condition(), 60_000);

const NOTES = `export const notes = topic('notes', { value: z.object({ text: z.string() }), partitions: 2, postgres: { table: 'notes' } });`;

const putNote = ({ shop }: Scene, key: string, text: string) =>
  shop.database.commit((each) => each.put('notes', key, { text }));

const readNote = ({ running }: Scene, key: string) => ask(running[0], `/v1/views/notes/entries/${key}`);

const untilNote = (scene: Scene, key: string, text: string) =>
  untilTrue(`the note ${key}`, async () => isDeepStrictEqual((await readNote(scene, key)).json, { text }), 60_000);

const intake = async ({ cluster, running }: Scene, ...args: string[]) =>
  expect(await cluster.tideline(running.at(-1)!, 'intake', ...args)).toMatchObject({ code: 0 });

test(
  'live queries and a consumer follow the database through a kill and a TRUNCATE',
  onScene(async (scene) => {
    const { shop } = scene;
    await scene.start();
    const client = await scene.connect();
    let listed: unknown;
    const consumed = new Set<number>();
    client
      .live(() => client.view<Account>('accounts').find({ where: { owner: 'ann' } }))
      .subscribe(({ entries }) => (listed = entries.map(({ key, value }) => [key, value])));
    void client.consume('mails', { group: 'mailer', from: 'earliest' }, ({ value }) => {
      consumed.add((JSON.parse(String(value)) as { n: number }).n);
    });
    for (const fault of [NODE_FAULTS['kill'], () => shop.truncate()]) {
      await Promise.all([scene.work(20), fault(scene)]);
      const ofAnn = [...shop.accounts].filter(([, { owner }]) => owner === 'ann').sort(([a], [b]) => (a < b ? -1 : 1));
      await until('the live list', () => isDeepStrictEqual(listed, ofAnn));
      await until('the consumer', () => shop.events.every(({ topic, n }) => topic !== 'mails' || consumed.has(n)));
    }
  }),
);

test(
  'trimmed and compacted logs keep the intake’s place, so a restart repeats nothing and a copy appends only differences',
  onScene(async (scene) => {
    const { shop, cluster } = scene;
    const [node] = await scene.start({ nodes: 1, args: ['--snapshot-interval-ms=1000'] });
    const client = await scene.connect();
    await client.alterTopic('mails', { retention: { ms: 1_000 } });
    await client.alterTopic('accounts', { retention: { ms: 1_000 } });
    const isTrimmed = async (topic: string) => (await client.extent(topic, 0)).firstOffset > 1;
    const areTrimmed = async () => (await scene.work(3, 500), (await isTrimmed('mails')) && isTrimmed('accounts'));
    await untilTrue('trimmed logs', areTrimmed, 120_000);
    const offsets = async () => (await client.view('accounts').page()).entries.map(({ offset }) => offset);
    const before = await offsets();
    await node.stop('SIGKILL');
    shop.database.crash();
    shop.database.commit((each) => each.migrate('accounts', (row) => row));
    node.start();
    await cluster.ready();
    await scene.untilFollowed();
    expect(await offsets()).toEqual(before);
    const inboxes = (await client.view<number[]>('inboxes').page()).entries.flatMap(({ value }) => value);
    const mails = shop.events.filter(({ topic }) => topic === 'mails').map(({ n }) => n);
    expect(inboxes.sort((a, b) => a - b)).toEqual(mails);
  }),
);

test.each(['changes', 'a copy'])(
  '%s that fill --memory-max wait with a report, and go on after a restart with more',
  (how) =>
    onScene(async (scene) => {
      const { cluster, shop } = scene;
      shop.database.createTable('notes');
      shop.database.rowsPerFetch = 4;
      const text = 'x'.repeat(32 * 1024);
      const fill = async () => {
        for (let n = 0; n < 400; n++) if (putNote(scene, `n${n}`, text) && how === 'changes') await pause(20);
      };
      if (how === 'a copy') await fill();
      const [node] = await cluster.start({
        nodes: 1,
        args: [POSTGRES, '--memory-max=4MiB'],
        views: SHOP_VIEWS + NOTES,
      });
      if (how === 'changes') await scene.untilFollowed().then(fill);
      await scene.work(5);
      await scene.untilProblem('intake-stopped', /--memory-max/);
      expect((await readNote(scene, 'n399')).text).toContain('--memory-max');
      expect((await call<Cluster>(node, '/v1/cluster')).nodes[0].viewBytes).toBeLessThan(8 * 1024 * 1024);
      await node.stop();
      await scene.start({ nodes: 1, args: ['--memory-max=64MiB'], views: NOTES });
      await untilNote(scene, 'n399', text);
      expect(await logOf(await scene.connect(), 'notes', 2)).toHaveLength(400);
      expect(await scene.compare()).toEqual([]);
      await scene.untilNoProblem('intake-stopped');
    })(),
);

test(
  'a full heap holds the intake, the client of a derived view learns that reason, and the intake goes on by itself once there is room',
  onScene(async (scene) => {
    const nodes = await scene.start();
    nodes[1].heapBytes = 1.9 * 1024 ** 3;
    await scene.untilProblem('memory-full');
    await scene.work(30, 200);
    await scene.untilProblem('intake-stopped', /heap/);
    const client = await scene.connect();
    const read = () => client.view('totals').get('ann');
    const results = await Promise.allSettled([read(), client.atOneMoment(read)]);
    expect(results).toMatchObject(
      results.map(() => ({ reason: { message: expect.stringMatching(/is held up: .*heap/) } })),
    );
    nodes[1].heapBytes = 0;
    expect(await scene.compare()).toEqual([]);
  }),
);

test(
  'a leader whose disk is slower than those of its followers makes no run report a gap',
  onScene(async (scene) => {
    await scene.start();
    const leaders = await Promise.all(
      EVENT_TOPICS.flatMap((topic) => [0, 1].map((partition) => scene.cluster.leader(topic, partition))),
    );
    const { faults } = leaders.find((node) => !scene.runners.includes(node))!.disk;
    faults.latencyMsMax = 2_000;
    for (let runs = 0; runs < 4; runs++) {
      const { slot } = scene.shop.database;
      const { confirmed } = slot!;
      while (slot!.confirmed === confirmed) await scene.work(1);
      scene.shop.database.breakSessions();
    }
    faults.latencyMsMax = 1;
    expect(await scene.compare()).toEqual([]);
    expect(await scene.problems('intake-gap')).toEqual([]);
  }),
);

test(
  'a node in another region has every commit in its default reads',
  onScene(async (scene) => {
    const { cluster } = scene;
    await scene.start({ args: ['--region=eu'] });
    const far = cluster.launch('far', 3, [cluster.join(0), POSTGRES, '--region=au'], SHOP_VIEWS);
    await cluster.ready();
    await scene.untilFollowed();
    for (let round = 0; round < 10; round++) {
      cluster.delay(far, 150);
      scene.shop.write();
      expect(await scene.readAll([far])).toEqual([]);
    }
    expect(await cluster.tideline(far, 'topic', 'alter', 'accounts', '--regions', 'au,eu', '--yes')).toMatchObject({
      code: 0,
    });
    await scene.work(30, 500);
    expect(await scene.compare()).toEqual([]);
  }),
);

test(
  'a rolling restart adds a table, which is copied once although older nodes run the intake in between',
  onScene(async (scene) => {
    const { cluster, shop } = scene;
    shop.database.createTable('notes');
    putNote(scene, 'old', 'before');
    const nodes = await scene.start();
    for (const [place, node] of nodes.entries()) {
      await Promise.all([scene.work(5), node.stop()]);
      await cluster.ready([cluster.launch(node.name, place, [POSTGRES], SHOP_VIEWS + NOTES)]);
      for (const each of nodes) {
        each.handOver();
        await scene.work(5, 400);
        await scene.untilFollowed();
        putNote(scene, 'new', `${shop.n}`);
        await untilNote(scene, 'new', `${shop.n}`);
      }
    }
    expect(await scene.compare()).toEqual([]);
    expect((await logOf(await scene.connect(), 'notes', 2)).filter(({ key }) => key === 'old')).toHaveLength(1);
    await scene.untilNoProblem('intake-unbound');
    expect(await scene.problems('intake-gap')).toEqual([]);
  }),
);

test(
  'after a rolling restart that adds a field, every row has it, whichever nodes ran the intake in between',
  onScene(async (scene) => {
    const { cluster, shop } = scene;
    const put = (n: number) => shop.database.commit((each) => each.put('notes', `n${n}`, { text: 'a', stars: n }));
    shop.database.createTable('notes');
    put(0);
    const nodes = await scene.start({ views: NOTES });
    for (const [place, node] of nodes.entries()) {
      await node.stop();
      const views = SHOP_VIEWS + NOTES.replace('text: z.string()', 'text: z.string(), stars: z.number()');
      await cluster.ready([cluster.launch(node.name, place, [POSTGRES], views)]);
      for (const each of nodes) {
        each.handOver();
        put(shop.n);
        await scene.work(3, 400);
      }
    }
    const { entries } = await (await scene.connect()).view('notes').page();
    expect(new Map(entries.map(({ key, value }) => [key, value]))).toEqual(shop.database.table('notes').rows);
  }),
);

test(
  'a rolling restart can add --postgres, and meanwhile a node without it refuses reads with the reason and answers none that is old',
  onScene(async (scene) => {
    const { cluster } = scene;
    const nodes = await cluster.start({ views: SHOP_VIEWS });
    const failures: string[] = [];
    for (const [place, node] of nodes.entries()) {
      await node.stop();
      await cluster.ready([cluster.launch(node.name, place, [POSTGRES], SHOP_VIEWS)]);
      for (const each of nodes) {
        each.handOver();
        await scene.work(5, 400);
        failures.push(...(await scene.readAll()));
      }
    }
    expect(failures.join()).toContain('has no --postgres');
    expect(await scene.compare()).toEqual([]);
    expect(await scene.problems('intake-gap')).toEqual([]);
  }),
);

test(
  'after the loss of the home region, tables are copied and lost events are reported, although the intake’s state has survived',
  onScene(async (scene) => {
    const { cluster, simulation, shop } = scene;
    const home = await scene.start({ args: ['--region=eu'] });
    const far = cluster.launch('far', 3, [cluster.join(0), POSTGRES, '--region=au'], SHOP_VIEWS);
    await cluster.ready();
    await untilTrue('the far replicas', async () => {
      const { moves, topics } = await call<Cluster>(far, '/v1/cluster');
      return (
        moves.length === 0 && topics.every(({ partitions }) => partitions.every(({ learners }) => learners.length > 0))
      );
    });
    await scene.work(10, 500);
    for (const node of home.filter((each) => !scene.runners.includes(each)))
      simulation.network.partition([node.process!.name], [far.process!.name]);
    await scene.work(40);
    await pause(3_000);
    shop.lose(() => home.forEach((node) => node.kill('SIGKILL')), 0);
    await untilTrue(
      'the recovery',
      async () => (await cluster.tideline(far, 'cluster', 'recover', '--lost=eu', '--yes')).code === 0,
    );
    await scene.untilFollowed();
    const client = await scene.connect();
    const { entries } = await client.view('accounts').page();
    expect(new Map(entries.map(({ key, value }) => [key, value]))).toEqual(shop.accounts);
    const checked = await Promise.all(EVENT_TOPICS.map((topic) => checkEvents(shop, client, topic)));
    const lost = checked.flatMap(({ missing }) => missing);
    expect(lost).not.toEqual([]);
    for (const { topic } of lost) await scene.untilProblem('intake-gap', new RegExp(topic));
  }),
);

test(
  'without --postgres on any node, default reads of a bound topic fail with the reason, stale reads work, and nothing is lost',
  onScene(async (scene) => {
    const { cluster, shop } = scene;
    await scene.start({ nodes: 1 });
    await scene.work(10);
    await scene.untilFollowed();
    const [[key, row]] = shop.accounts;
    await cluster.stop();
    const [node] = await cluster.start({ nodes: 1, views: SHOP_VIEWS });
    await scene.work(10);
    expect((await ask(node, `/v1/views/accounts/entries/${key}`)).text).toContain('--postgres');
    expect(await call(node, `/v1/views/accounts/entries/${key}?consistency=stale`)).toEqual(row);
    await scene.untilProblem('intake-stopped', /--postgres/);
    await cluster.stop();
    await scene.start({ nodes: 1 });
    expect(await scene.compare()).toEqual([]);
  }),
);

test('nothing is bound or kept in the source until the last node has the level of intakes', async () => {
  const { level } = THIS_PROGRAM;
  await onScene(async (scene) => {
    const { cluster, simulation, shop } = scene;
    let isUpgraded = false;
    const isOld = () => !isUpgraded && simulation.current.name.startsWith('node-3');
    Object.defineProperty(THIS_PROGRAM, 'level', { get: () => (isOld() ? LEVEL_OF.intakes - 1 : level) });
    const join = cluster.join(0, 1, 2);
    const nodes = [0, 1, 2].map((place) => cluster.launch(`node-${place + 1}`, place, [join]));
    await cluster.ready();
    await scene.work(10);
    for (const place of [0, 1]) {
      await nodes[place].stop();
      await cluster.ready([cluster.launch(nodes[place].name, place, [POSTGRES], SHOP_VIEWS)]);
    }
    await scene.untilProblem('topic-missing', /upgrade node 3/);
    expect((await scene.read('get', nodes[0]))?.message).toContain('unknown-view');
    expect(shop.database.slot).toBeNull();
    await nodes[2].stop();
    isUpgraded = true;
    await cluster.ready([cluster.launch('node-3', 2, [POSTGRES], SHOP_VIEWS)]);
    await scene.untilFollowed();
    await scene.work(10);
    expect(await scene.compare()).toEqual([]);
  })().finally(() => Object.defineProperty(THIS_PROGRAM, 'level', { value: level }));
});

test(
  'a deleted topic stops no other, and one that is created again is copied',
  onScene(async (scene) => {
    scene.shop.database.createTable('notes');
    const [node] = await scene.start({ views: NOTES });
    putNote(scene, 'a', 'first');
    await untilNote(scene, 'a', 'first');
    await call(node, '/v1/topics/notes', { method: 'DELETE' });
    putNote(scene, 'b', 'second');
    await scene.work(10);
    await scene.untilFollowed();
    await call(node, '/v1/topics', { body: { name: 'notes', partitions: 2, compact: true } });
    await untilNote(scene, 'a', 'first');
    await untilNote(scene, 'b', 'second');
    expect(await scene.compare()).toEqual([]);
  }),
);

test(
  'a gap outlasts a kill of all nodes, until it is accepted for each topic',
  onScene(async (scene) => {
    const { shop } = scene;
    await scene.start();
    shop.lose(() => shop.database.loseSlot());
    for (let commits = 0; commits < 10; commits++) shop.write();
    await scene.untilProblem('intake-gap', /mails/);
    await NODE_FAULTS['kill of all'](scene);
    expect(await scene.compare()).not.toEqual([]);
    await intake(scene, 'accept-gap', 'mails');
    await NODE_FAULTS['kill of all'](scene);
    await scene.untilProblem('intake-gap', /audit/);
    expect((await scene.problems('intake-gap')).join()).not.toContain('mails');
    await intake(scene, 'accept-gap', 'audit');
    await scene.untilNoProblem('intake-gap');
  }),
);

test(
  'a removed topic takes writes and keeps its rows, and the removal of all drops the slot for good',
  onScene(async (scene) => {
    const { database } = scene.shop;
    database.createTable('notes');
    await scene.start({ views: NOTES });
    const client = await scene.connect();
    putNote(scene, 'a', 'followed');
    await untilNote(scene, 'a', 'followed');
    await intake(scene, 'remove', 'notes', '--yes');
    putNote(scene, 'a', 'not followed');
    await client.view('notes').set('b', { text: 'ours' });
    await scene.work(10);
    expect(await scene.compare()).toEqual([]);
    expect((await readNote(scene, 'a')).json).toEqual({ text: 'followed' });

    await intake(scene, 'remove', '--yes');
    expect(database.slot).toBeNull();
    await NODE_FAULTS['kill of all'](scene);
    await scene.untilProblem('intake-unbound', /accounts/);
    await pause(5_000);
    expect([database.slot, scene.runners]).toEqual([null, []]);
  }),
);

test(
  'a row that is too large is left out and reported, and arrives once it is smaller',
  onScene(async (scene) => {
    scene.shop.database.createTable('notes');
    await scene.start({ nodes: 1, views: NOTES });
    putNote(scene, 'huge', 'x'.repeat(17 * 1024 * 1024));
    await scene.untilProblem('intake-left-out', /notes.*huge/);
    expect((await readNote(scene, 'huge')).status).toBe(404);
    await scene.work(10);
    expect(await scene.compare()).toEqual([]);
    putNote(scene, 'huge', 'small');
    await untilNote(scene, 'huge', 'small');
    await scene.untilNoProblem('intake-left-out');
  }),
);

test(
  'an event that is too large is reported as a gap, and the later ones arrive',
  onScene(async (scene) => {
    await scene.start({ nodes: 1 });
    const huge = { key: 'k0', type: 'sent', value: 'x'.repeat(17 * 1024 * 1024) };
    scene.shop.database.commit((each) => each.insertEvent('outbox', huge));
    await scene.work(10);
    await scene.untilProblem('intake-gap', /mails/);
    expect(await scene.compare()).toEqual([]);
  }),
);

test(
  'view functions that throw and a row that does not fit the schema stop neither the intake nor other views',
  onScene(async (scene) => {
    const views = `${NOTES}
      const bug = () => { throw new Error('a bug'); };
      export const brokenRows = table(accounts).map(bug).view({ name: 'broken-rows', version: 1 });
      export const halting = fold(mails, { name: 'halting', version: 1, initial: 0, onError: 'halt', on: { sent: bug } });
      export const brokenStream = events(audit).map(bug).to(topic('never', { events: { sent } }), { name: 'never', version: 1 });`;
    scene.shop.database.createTable('notes');
    await scene.start({ nodes: 1, views });
    scene.shop.database.commit((each) => each.put('notes', 'odd', { text: 1 }));
    await scene.work(20);
    await scene.untilProblem('view-halted', /halting/);
    expect((await readNote(scene, 'odd')).json).toEqual({ text: 1 });
    expect(await scene.compare()).toEqual([]);
    expect(await scene.problems('intake-stopped')).toEqual([]);
  }),
);
