import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import type { Cluster, Topic } from '#api';
import { INTAKE_TOPIC } from '#kernel';
import { untilTrue } from '../../../support/until-true.js';
import { logOf } from '../intake/final-checks.js';
import { ask, call } from '../rest-calls.js';
import { onSeededNodes } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import { BROKERS, FOLLOW, SITE_VIEWS, Site, USERS } from './site.js';
import { TeamPartition } from './team-kafka.js';

const onSite = (story: (site: Site) => Promise<void>, partitions = 3) =>
  onSeededNodes((cluster) => story(new Site(cluster, partitions)));

const restart = async ({ cluster }: Site, node: SeededNode, args: readonly string[], views = SITE_VIEWS) => {
  const places = cluster.processes.map((_, place) => place);
  await node.stop();
  const join = places.length > 1 ? [cluster.join(...places)] : [];
  await cluster.ready([cluster.launch(node.name, cluster.processes.indexOf(node), [...join, ...args], views)]);
};

const append = (node: SeededNode, key: string, value: number) =>
  ask(node, '/v1/topics/clicks/records', { body: { records: [{ key, type: 'click', value }] } });

test(
  'windows are the same after ten minutes without Tideline, in which Kafka has gained partitions',
  onSite(async (site) => {
    const [node] = await site.start();
    await site.work(30);
    await node.stop('SIGKILL');
    await site.work(200, 3_000);
    site.partitions.push(new TeamPartition(), new TeamPartition());
    await site.work(220, 3_000);
    node.start();
    await site.work(30);
    await site.compare();
  }),
);

test(
  "a key's first record in a partition that was added during an outage does not overtake its earlier ones",
  onSite(async (site) => {
    const [node] = await site.start();
    await node.stop('SIGKILL');
    for (const added of [[], [new TeamPartition()]]) {
      site.partitions.push(...added);
      for (const user of [...USERS, ...USERS]) await pause(10).then(() => site.click(user));
    }
    node.start();
    await site.compare();
  }, 2),
);

test(
  'a mirror may copy one partition seconds before the other, and a timestamp that is ahead spoils no other window',
  onSite(async (site) => {
    await site.start();
    const from = Date.now() - 86_400_000;
    for (const [partition, user] of ['ann', 'bob'].entries()) {
      for (let i = 0; i < 40; i++) {
        const timestamp = from + 700 * i + (i === 20 && partition === 0 ? 50 * 60_000 : 0);
        site.partitions[partition].append({
          key: Buffer.from(user),
          value: Buffer.from(`${site.note(user, timestamp)}`),
          timestamp,
        });
      }
      await pause(3_000);
    }
    await site.compare();
  }),
);

test(
  'a record without a timestamp takes the time of its append',
  onSite(async (site) => {
    await site.start();
    await pause(2_100 - (Date.now() % 2_000));
    site.partitions[0].append({ key: Buffer.from('ann'), value: Buffer.from(`${site.note('ann')}`), timestamp: 0 });
    await site.compare();
  }),
);

test(
  'history that is produced in order while the node runs gives the windows of its timestamps',
  onSite(async (site) => {
    await site.start();
    await pause(15_000);
    const from = Date.now() - 86_400_000;
    for (let i = 0; i < 100; i++, await pause(40)) site.click(undefined, from + i * 300);
    await site.compare();
  }),
);

test(
  'an open transaction hides only the records of its partition, and the stream says that it waits for it',
  onSite(async (site) => {
    const [node] = await site.start();
    await site.work(10);
    site.partitions[1].begin();
    await site.work(40, 400);
    await site.untilFollowed();
    expect((await ask(node, '/v1/views/stream.per-user')).text).toContain(
      '"partition":1,"reason":"a transaction is open in Kafka: ',
    );
    site.partitions[1].end();
    await site.compare();
  }),
);

test(
  'an idle topic appends nothing',
  onSite(async (site) => {
    await site.start();
    await site.work(10);
    await site.compare();
    await pause(10_000);
    const client = await site.connect();
    const before = await client.extent('clicks', 0);
    await pause(20_000);
    expect(await client.extent('clicks', 0)).toEqual(before);
  }),
);

test.each<[string, RegExp, (site: Site) => void]>([
  [
    'retention',
    /deleted the offsets 5 to 6 of partition 0.*In all, 2 unread offsets/,
    ({ partitions: [partition] }) => void (partition.firstOffset = [1, 2].map(() => partition.append(null))[1] + 1),
  ],
  [
    'an unclean election',
    /lost the records of partition 0 from offset 3 on/,
    ({ partitions }) => partitions[0].elect(3),
  ],
  [
    'compaction',
    /compaction has removed events/,
    ({ partitions: [partition] }) => void (partition.compacted = partition.append(null)),
  ],
  [
    'a new topic',
    /deleted and created again/,
    (site) => void (site.partitions = site.cluster.simulation.teamKafka.create('clicks', 2)),
  ],
  [
    'a record that is too large',
    /offset 5 of Kafka's partition 0 has \d+ bytes.*--record-bytes-max/,
    ({ partitions }) => void partitions[0].append({ key: Buffer.from('x'), value: Buffer.alloc(9_000_000) }),
  ],
])('%s stops the intake with a report until the gap is accepted', async (cause, report, lose) => {
  for (const isDown of [false, true])
    await onSite(async (site) => {
      const [node] = await site.start();
      await site.work(5);
      await site.untilFollowed();
      // Only the stored position tells records that Kafka has deleted after they were read.
      if (cause === 'retention' || cause === 'compaction') await pause(1_000);
      if (isDown) await node.stop('SIGKILL');
      // The first clicks stay visible in the cluster, whatever Kafka loses.
      site.clicks = site.clicks.map((click) => ({ ...click, isVisible: () => true }));
      lose(site);
      for (const user of USERS) site.click(user);
      if (isDown) node.start();
      await site.cluster.ready();
      await site.untilProblem(/^intake-gap.*tideline intake accept-gap clicks/);
      await restart(site, node, FOLLOW);
      await site.untilProblem(report);
      const refused = await ask(node, '/v1/views/counts/entries/ann');
      expect([refused.status, refused.text]).toEqual([503, expect.stringMatching(report)]);
      expect(await logOf(await site.connect(), 'clicks', 2)).toHaveLength(5);
      expect((await site.cluster.tideline(node, 'intake', 'accept-gap', 'clicks')).code).toBe(0);
      await site.compare();
    }, 1)();
});

test(
  'a higher limit lets a large record pass',
  onSite(async (site) => {
    const [node] = await site.start({ args: ['--record-bytes-max=64KiB'] });
    site.click('ann', Date.now(), ' '.repeat(100_000));
    await site.untilProblem(/record-bytes-max/);
    await restart(site, node, FOLLOW);
    await site.compare();
  }),
);

test(
  'a running topic moves to Kafka with its states, by the steps of the manual',
  onSite(async (site) => {
    const { cluster } = site;
    const nodes = await cluster.start({ views: SITE_VIEWS });
    const client = await site.connect();
    const write = async (count: number) => {
      for (let left = count; left > 0; left--, await pause(100)) {
        const key = cluster.simulation.pick(USERS);
        await client.append('clicks', [{ key, type: 'click', value: String(site.note(key)) }]);
      }
    };
    const inKafka = () => site.partitions.flatMap(({ entries }) => entries).length;
    site.partitions[0].append({ key: Buffer.from('ann'), value: Buffer.from('0'), timestamp: 1 });
    for (const node of nodes) {
      await write(10);
      expect(inKafka()).toBe(1);
      await restart(site, node, [BROKERS, '--kafka-follow=clicks:latest', '--kafka-write']);
    }
    await write(50);
    expect((await cluster.tideline(nodes[0], 'intake', 'list')).stdout).toMatch(/clicks.*following/s);
    const before = inKafka();
    await write(10);
    expect(inKafka()).toBe(before + 10);
    await site.work(20);
    await cluster.stop('SIGKILL');
    await site.work(40, 1_000);
    for (const node of nodes) node.start();
    await site.compare();
  }),
);

test(
  'a topic with records needs a stated start, and one that is removed takes writes and stays removed',
  onSite(async (site) => {
    const [node] = await site.cluster.start({ nodes: 1, views: SITE_VIEWS });
    await append(node, 'ann', site.note('ann'));
    await restart(site, node, FOLLOW);
    await site.untilProblem(/^intake-unbound.*clicks:earliest.*clicks:latest/);
    site.click('ann');
    await restart(site, node, [BROKERS, '--kafka-follow=clicks:earliest']);
    await untilTrue('both clicks', async () => (await ask(node, '/v1/views/counts/entries/ann')).text === '2');
    expect((await append(node, 'ann', 0)).text).toMatch(/follows Kafka.*--kafka-write/);
    expect(
      (await site.cluster.tideline(node, 'topic', 'alter', 'clicks', '--partitions', '4', '--yes')).stderr,
    ).toContain('follows Kafka');

    await restart(site, node, []);
    await site.untilProblem(/^intake-stopped.*lacks it in --kafka-follow/);
    await restart(site, node, FOLLOW);
    expect((await site.cluster.tideline(node, 'intake', 'remove', 'clicks', '--yes')).code).toBe(0);
    await site.untilProblem(/removed from the intake/);
    site.click('ann');
    await append(node, 'ann', 0);
    await pause(2_000);
    expect(await call(node, '/v1/views/counts/entries/ann')).toBe(3);
  }),
);

test(
  "a topic waits for Kafka's, takes its partitions and retention, and spreads over the nodes",
  onSite(async (site) => {
    const { cluster } = site;
    const { teamKafka } = cluster.simulation;
    const views = `${SITE_VIEWS}
      export const rows = topic('rows', { value: z.number(), copies: 1 });`;
    teamKafka.retentionMs = 3_600_000;
    const [node] = await cluster.start({ args: [BROKERS, '--kafka-follow=clicks,rows,typo'], views });
    await site.untilProblem(/^topic-missing.*Kafka has no topic rows/);
    await site.untilProblem(/^intake-unbound.*typo.*not declared/);
    teamKafka.create('rows', 6)[5].append({ key: Buffer.from('k'), value: Buffer.from('1'), timestamp: Date.now() });
    await untilTrue('the row', async () => (await ask(node, '/v1/views/rows/entries/k')).text === '1');
    expect(await call<Topic>(node, '/v1/topics/rows')).toMatchObject({ compact: true, intake: 'kafka' });
    expect(await call<Topic>(node, '/v1/topics/clicks')).toMatchObject({ retention: { ms: 3_600_000 } });
    const { topics } = await (await site.connect()).describe();
    const hosts = topics.find(({ name }) => name === 'rows')!.partitions.flatMap((partition) => partition.hosts);
    expect([hosts.length, new Set(hosts).size]).toEqual([6, 3]);
    const reported = async () => (await call<Cluster>(node, '/v1/cluster')).intakes?.flatMap((intake) => intake.topics);
    await untilTrue('one report of each topic', async () => (await reported())?.length === 2);
  }),
);

test(
  'brokers that stay away are reported, and weaker reads go on',
  onSite(async (site) => {
    const [node] = await site.start();
    site.click('ann');
    await site.untilFollowed();
    site.cluster.simulation.teamKafka.isDown = true;
    await site.untilProblem(/^intake-stopped.*no broker answers/);
    expect((await ask(node, '/v1/views/counts/entries/ann')).text).toContain('no broker answers');
    expect(await call(node, '/v1/views/counts/entries/ann?consistency=stale')).toBe(1);
  }),
);

test(
  "a new version with migrate keeps what Kafka has trimmed, and a function's bug skips one event",
  onSite(async (site) => {
    site.cluster.simulation.teamKafka.retentionMs = 3_600_000;
    const [node] = await site.start();
    for (let i = 0; i < 10; i++) site.click('ann');
    await site.untilFollowed();
    // Until the intake has saved its position, a later run must take Kafka's deletion for a gap.
    const saved = `"next":${site.clicks.length + 1},`;
    await untilTrue('the saved position', async () =>
      node.disk.files().some((path) => node.disk.contents(path).includes(saved)),
    );
    await node.stop();
    for (const partition of site.partitions) partition.firstOffset = partition.stable + 1;
    const second = `${SITE_VIEWS}
      export const doubled = fold(clicks, { name: 'counts', version: 2, initial: 0, migrate: { from: counts, state: (n) => 2 * n },
        on: { click: (n, value) => { if (value === 11) throw new Error('a bug'); return n + 2; } } });`;
    await restart(site, node, [...FOLLOW, '--kafka-write'], second);
    await untilTrue('the new version', async () => (await ask(node, '/v1/views/counts/entries/ann')).text === '20');
    site.click('ann');
    site.click('ann');
    expect(await call(node, '/v1/views/counts/entries/ann')).toBe(22);
    expect(await site.cluster.tideline(node, 'erase', 'ann', 'clicks', '--yes')).toMatchObject({ code: 0 });
    expect((await ask(node, '/v1/views/counts/entries/ann')).status).toBe(404);
    expect(site.partitions.flatMap(({ entries }) => entries)).toHaveLength(12);
  }),
);

test(
  'another region has every record in its default reads, and fetches again what the lost home region has taken along',
  onSite(async (site) => {
    const { cluster } = site;
    const home = await site.start({ nodes: 3, args: ['--region=eu'] });
    const far = cluster.launch('far', 3, [cluster.join(0), ...FOLLOW, '--region=au'], SITE_VIEWS);
    await cluster.ready();
    await untilTrue('the far replicas', async () => {
      const { moves, topics } = await call<Cluster>(far, '/v1/cluster');
      return (
        moves.length === 0 && topics.every(({ partitions }) => partitions.every(({ learners }) => learners.length > 0))
      );
    });
    for (const user of USERS) {
      cluster.delay(far, 150);
      site.click(user);
      expect(await site.read(far, user)).toBe(true);
    }
    // The far region goes on getting the intake's state, and not the partitions of other leaders.
    for (const node of home.filter((each) => !each.leads(INTAKE_TOPIC)))
      cluster.simulation.network.partition([node.process!.name], [far.process!.name]);
    await site.work(20);
    await pause(1_000);
    for (const node of home) node.kill('SIGKILL');
    const recover = async () => (await cluster.tideline(far, 'cluster', 'recover', '--lost=eu', '--yes')).code === 0;
    await untilTrue('the recovery', recover);
    await site.untilFollowed();
    expect(await logOf(await site.connect(), 'clicks', 2)).toHaveLength(site.clicks.length);
  }),
);

test(
  'a view that wants a type and names the topic without its declaration lists the records that have none',
  onSite(async (site) => {
    const views = `
      import { Apply, View } from 'tideline/views';
      @View({ topic: 'clicks', name: 'named', version: 1 })
      export class Named { @Apply('click') click(n) { return (n ?? 0) + 1; } }`;
    const [node] = await site.start({ views, args: ['--kafka-write'] });
    site.click('ann');
    expect((await ask(node, '/v1/views/named/entries/ann')).status).toBe(404);
    expect((await ask(node, '/v1/views/named/dead-letters')).text).toContain('send the header tideline-type');
    expect((await site.cluster.tideline(node, 'view', 'replay', 'named', '--all')).code).toBe(0);
    expect(site.partitions.flatMap(({ entries }) => entries)).toHaveLength(1);
    await append(node, 'ann', 2);
    expect(await call(node, '/v1/views/named/entries/ann')).toBe(1);
  }),
);

test(
  'a full node holds the intake up with a report, and it goes on when there is room',
  onSite(async (site) => {
    const [node] = await site.start();
    node.heapBytes = 1.9 * 1024 ** 3;
    await site.work(60, 400);
    await site.untilProblem(/^intake-stopped.*heap/);
    node.heapBytes = 0;
    await site.compare();
  }),
);
