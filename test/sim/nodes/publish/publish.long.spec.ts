import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { TidelineError } from '#kernel';
import { expectNoFailure, simulate } from '../../simulate.js';
import { call } from '../rest-calls.js';
import { onSeededNodes } from '../seeded-cluster.js';
import { PUBLISH_MUTANTS } from './mutants.js';
import { DOWN, PUBLISH, PublishedTopic } from './published-topic.js';

/** With SIM_SEEDS set, the suite runs that many seeds and all mutants. */
const SEEDS = Number(process.env['SIM_SEEDS'] ?? 0);

test('each record reaches Kafka once through faults of the nodes and of Kafka', async () =>
  expectNoFailure(await simulate('--publish', '--seeds', String(Math.max(SEEDS, 1)))));

if (SEEDS > 0)
  test.each(Object.keys(PUBLISH_MUTANTS))('the mutant %s is found within 30 seeds', async (mutant) => {
    const { output } = await simulate('--publish', '--seeds', '30', '--mutant', mutant);
    expect(output).toMatch(/^again: npm run sim -- --publish --seed /m);
  });

const story = (name: string, play: (out: PublishedTopic) => Promise<void>): void =>
  test(
    name,
    onSeededNodes((cluster) => play(new PublishedTopic(cluster))),
  );

/** Starts a node, and publishes `a=1`. The outlet has then copied its position. */
const begin = async (out: PublishedTopic, create = ''): Promise<void> => {
  await out.start({ create });
  await out.write('a=1');
  await out.untilArrived('a=1');
  await pause(11_000);
};

/** Expects that nothing arrives until the gap is accepted. */
const accept = async (out: PublishedTopic, reason: RegExp): Promise<void> => {
  await out.untilProblem(reason);
  const { arrived } = out;
  await pause(12_000);
  expect(await out.problems()).toContain('tideline outlet accept-gap out');
  expect(out.arrived).toEqual(arrived);
  expect(await out.run('outlet accept-gap out')).toMatch(reason);
};

const untilTrimmed = (out: PublishedTopic): Promise<void> =>
  out.until('a trimmed log', async () => (await out.client.extent('out', 0)).firstOffset > out.lastWritten);

story('commands, transactions and deletions arrive as their results, and rejected ones do not', async (out) => {
  await begin(out);
  const { client, node } = out;
  await call(node, '/v1/views/out/entries/a/commands', { body: { op: 'incrby', args: ['4'] } });
  await out.untilArrived('a=1', 'a=5');
  let attempts = 0;
  await client.transaction(async (tx) => {
    await tx.get('default', 'guard');
    if (++attempts === 1) await call(node, '/v1/views/default/entries/guard', { method: 'PUT', body: 1 });
    tx.set('out', 'b', String(attempts));
    tx.set('default', 'guard', '2');
  });
  await client.del('out', 'a');
  await out.untilArrived('a=1', 'a=5', 'b=2', 'a=null');
});

for (const [sender, view] of Object.entries({
  'a stream': "events('in').to('out', { name: 'copy', version: 1 })",
  publishTo: "table('in').view({ name: 'copy', version: 1, publishTo: 'out' })",
  expiredTo: '',
}))
  story(`a published topic is the target of ${sender}`, async (out) => {
    await out.start({ views: view && `import { events, table } from 'tideline/views'; export const copy = ${view};` });
    await out.run(`topic create in ${sender === 'expiredTo' ? '--ttl 1s --expired-to out' : ''}`);
    await out.client.set('in', 'a', '1');
    await out.untilArrived('a=1');
  });

story('a busy outlet commits at most ten times a second, and an idle one only once an hour', async (out) => {
  await begin(out, '-p 4');
  const { work } = out.kafka;
  const [commits, beganMs] = [work['commit'], Date.now()];
  for (let n = 0; n < 200; n++) await out.write(`k${n}=1`);
  expect(work['commit'] - commits).toBeLessThanOrEqual(1 + (Date.now() - beganMs) / 100);
  await pause(2_000);
  expect(out.arrived).toHaveLength(201);
  const before = { ...work };
  await pause(3_500_000);
  expect(work).toEqual(before);
  await pause(100_000);
  expect(work['commit']).toBe(before['commit'] + 1);
});

story(
  'ten minutes without Kafka, and then without the node, lose nothing to compaction, and show as lag',
  async (out) => {
    await begin(out, '--retention 1s --compact');
    expect(out.target.configs['cleanup.policy']).toBe('compact');
    out.kafka.failure = DOWN;
    await out.write('a=2', 'a=3');
    await pause(603_000);
    expect(await out.run('cluster status')).toMatch(/outlet of topic out into kafka out: stopped · lag 60\d s/);
    expect(await out.problems()).toContain('no broker answers');
    const { node } = out;
    await node.stop('SIGKILL');
    await pause(600_000);
    node.start();
    await pause(30_000);
    expect((await out.status()).outlets![0].lagMs).toBeGreaterThan(1_200_000);
    out.kafka.failure = null;
    await out.untilArrived('a=1', 'a=2', 'a=3');
    await untilTrimmed(out);
  },
);

story('an old compacted topic begins with the latest record of each key', async (out) => {
  await out.start({ args: [], create: '--retention 1s --compact' });
  await out.write('a=1', 'b=1', 'a=2');
  await untilTrimmed(out);
  await out.relaunch(out.node, PUBLISH);
  await out.write('c=1', 'c=2');
  await out.untilArrived('b=1', 'a=2', 'c=1', 'c=2');
});

story('without the option the log is trimmed, and with it again that is a gap', async (out) => {
  await begin(out, '--retention 1s');
  await out.relaunch(out.node, []);
  await out.write('a=2');
  await untilTrimmed(out);
  expect(await out.problems()).toBe('');
  await out.relaunch(out.node, PUBLISH);
  await out.write('a=3');
  await accept(out, /lost the unpublished offsets/);
  await out.untilArrived('a=1', 'a=3');
});

story(
  'one node with the option publishes, and while it is away the log is kept and the status says so',
  async (out) => {
    await out.start({ nodes: 3, args: [], create: '--retention 1s' });
    const node = out.cluster.processes[2];
    await out.relaunch(node, PUBLISH);
    await out.write('a=1');
    await out.untilArrived('a=1');
    await node.stop('SIGKILL');
    await out.write('a=2');
    await out.relaunch(out.cluster.processes.find((each) => each.leadsMetadata) ?? out.node, []);
    await pause(40_000);
    expect(await out.problems()).toContain('no node that is up has it');
    node.start();
    await out.untilArrived('a=1', 'a=2');
  },
);

story('deleted records of all partitions are one gap, unless they were published', async (out) => {
  await begin(out, '-p 2 --retention 1d');
  await out.run('topic trim out --before latest --yes');
  await out.relaunch(out.node, PUBLISH);
  await out.write('a=2');
  await out.untilArrived('a=1', 'a=2');
  expect(await out.run('outlet accept-gap out')).toBe('topic out has no gap\n');
  out.kafka.failure = DOWN;
  await out.write('a=3', 'b=3', 'c=3', 'd=3', 'e=3');
  await pause(1_000);
  await out.run('topic trim out --before latest --yes');
  await out.write('a=4');
  out.kafka.failure = null;
  await accept(out, /partition 0 has lost.*partition 1 has lost/s);
  await out.untilArrived('a=1', 'a=2', 'a=4');
});

story('a position that Kafka has lost is a gap, after which our copy counts', async (out) => {
  await begin(out);
  out.target.positions.clear();
  await out.relaunch(out.node, PUBLISH);
  await out.write('a=2');
  await accept(out, /lost the position/);
  await out.untilArrived('a=1', 'a=2');
});

story('records that Kafka has lost are a gap', async (out) => {
  await begin(out);
  out.target.partitions[0] = { records: [], end: 0 };
  await out.write('a=2');
  await accept(out, /Kafka has lost published records/);
  await out.untilArrived('a=2');
});

story('a replaced or deleted topic of Kafka is a gap, and is then filled from the beginning', async (out) => {
  await begin(out);
  out.kafka.create('out', 1);
  await out.write('a=2');
  await accept(out, /deleted or replaced/);
  await out.untilArrived('a=1', 'a=2');
  out.kafka.topics.clear();
  await out.write('a=3');
  await accept(out, /deleted or replaced/);
  await out.untilArrived('a=1', 'a=2', 'a=3');
});

story('a missing topic of ours is reported, and a later one of its name is a gap', async (out) => {
  await begin(out);
  await out.client.deleteTopic('out');
  await out.untilProblem(/does not exist/);
  await out.client.createTopic('out', { partitions: 1 });
  await out.write('a=2');
  await accept(out, /a deleted topic of this name/);
  await out.untilArrived('a=1', 'a=2');
});

story('a restored cluster fences nobody until its gap is accepted, and then repeats no record', async (out) => {
  await begin(out);
  await out.write('a=2');
  const restore = await out.backUp();
  await out.write('a=3');
  await out.untilArrived('a=1', 'a=2', 'a=3');
  const { claim } = out.kafka.work;
  await restore();
  await out.write('a=4');
  await out.untilProblem(/restored/);
  expect(out.kafka.work['claim']).toBe(claim);
  await accept(out, /restored/);
  await out.untilArrived('a=1', 'a=2', 'a=3', 'a=4');
});

story('a refused record stops the outlet exactly there, until Kafka takes it or it is left out', async (out) => {
  const { configs } = out.kafka.create('out', 1, { 'max.message.bytes': '500', 'cleanup.policy': 'compact' });
  await out.start();
  const large = `b=${'x'.repeat(500)}`;
  await out.write('a=1', 'a=2', large, 'a=3', '=keyless', 'a=4', 'a=5');
  await out.untilProblem(/larger than max.message.bytes/);
  expect(out.arrived).toEqual(['a=1', 'a=2']);
  configs['max.message.bytes'] = '5000';
  await accept(out, /invalid there/);
  await out.untilArrived('a=1', 'a=2', large, 'a=3', 'a=4', 'a=5');
});

story('a missing right, too few partitions and compacted events stop it until Kafka is changed', async (out) => {
  const views = `import { z } from 'zod'; import { topic } from 'tideline/views';
    export const out = topic('out', { events: { seen: z.int() }, partitions: 2, retention: 'state' });`;
  const { partitions } = out.kafka.create('out', 1, { 'cleanup.policy': 'compact' });
  out.kafka.failure = new TidelineError('forbidden', 'Grant WRITE');
  await out.start({ views, create: null });
  await out.client.append('out', [{ key: 'a', type: 'seen', value: '1' }]);
  await out.untilProblem(/Grant WRITE/);
  out.kafka.failure = null;
  await out.untilProblem(/it has 2 partitions, and Kafka's topic has 1/);
  partitions.push({ records: [], end: 0 });
  await out.untilProblem(/would compact its events/);
  out.kafka.topics.clear();
  await out.untilArrived('a=1');
  expect(out.target.configs).toEqual({ 'cleanup.policy': 'delete', 'retention.ms': '-1' });
});

story('a split is refused, and one without the option is a gap', async (out) => {
  await begin(out);
  await expect(out.client.alterTopic('out', { partitions: 2 })).rejects.toThrow('it is published to Kafka');
  await out.relaunch(out.node, []);
  await pause(3_000);
  await out.client.alterTopic('out', { partitions: 2 });
  await out.write('a=2', 'd=2');
  out.target.partitions.push({ records: [], end: 0 });
  await out.relaunch(out.node, PUBLISH);
  await accept(out, /gained partitions/);
  await out.untilArrived('a=1', 'a=2', 'd=2');
  expect(out.target.partitions[1].records).toHaveLength(1);
});

story('a topic that follows Kafka is not published', async (out) => {
  await begin(out);
  const [{ group }] = out.node.admin.describe().topics.find(({ name }) => name === 'out')!.partitions;
  await out.node.admin.controller.bindTopic({ group, intake: 'kafka' });
  await out.untilProblem(/it follows Kafka/);
  await out.until('no outlet', async () => (await out.status()).outlets === undefined);
});

story('a compacted topic that deletes its expired records keeps the unpublished ones', async (out) => {
  await out.start({ create: '--compact --retention 1s --ttl 2s' });
  const configs = { 'cleanup.policy': 'compact,delete', 'retention.ms': '2000' };
  await out.node.admin.alterTopic('out', { configs });
  await out.untilFollowing();
  await out.write('a=1');
  await out.untilArrived('a=1');
  out.kafka.failure = DOWN;
  await out.write('a=2', 'a=3');
  await untilTrimmed(out);
  await pause(30_000);
  out.kafka.failure = null;
  await out.untilArrived('a=1', 'a=2', 'a=3');
});

story('a backlog of many batches arrives although every twentieth request loses its connection', async (out) => {
  out.kafka.create('out', 1, { 'max.message.bytes': '200' });
  await begin(out);
  let requests = 0;
  out.kafka.losesAnswer = () => ++requests % 20 === 0;
  const texts = Array.from({ length: 600 }, (_, n) => `b=${n}`);
  await out.write(...texts);
  await out.untilArrived('a=1', ...texts);
});
