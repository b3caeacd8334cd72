import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { CHECKED_TIME, DOWN, PUBLISH, PublishedTopic, SKIPPING } from '../publish/published-topic.js';
import { onSeededNodes } from '../seeded-cluster.js';

const DAY_MS = 24 * 3_600_000;

const story = (name: string, play: (out: PublishedTopic) => Promise<void>): void =>
  test(
    name,
    onSeededNodes((cluster) => play(new PublishedTopic(cluster))),
  );

/** Expects a report that one command ends. */
const accept = async (out: PublishedTopic, code: string, finding: RegExp): Promise<void> => {
  await out.untilProblem(finding, code);
  expect(await out.run('outlet accept-gap out')).toMatch(finding);
  await out.untilProblem(/^$/, code);
};

story('one command skips all refused records that a topic has, and a later one stops the outlet again', async (out) => {
  out.kafka.create('out', 2, { ...CHECKED_TIME, 'max.message.bytes': '500' });
  await out.start({ create: '-p 2' });
  await out.write('a=1', 'a=2!', 'a=3', `a=${'x'.repeat(500)}`, 'a=4!');
  await out.untilProblem(/its timestamp.*--kafka-skip-refused/);
  expect(out.arrived).toEqual(['a=1']);
  await out.write('d=1!', 'd=2');
  await out.run('outlet accept-gap out');
  await out.untilArrived('a=1', 'a=3', 'd=2');
  await accept(out, 'outlet-skipped', /refused 4 of its records/);
  expect(await out.run('outlet skipped out')).toMatch(/timestamp.*larger than.*timestamp/s);
  await out.write('a=5!');
  await out.untilProblem(new RegExp(`refuses the record at offset ${out.lastWritten} `));
});

story('skipped records are counted once and the latest listed, although the sender dies at its commit', async (out) => {
  const { kafka } = out;
  kafka.create('out', 1, CHECKED_TIME);
  const { node } = await out.start({ args: SKIPPING });
  const killed = new Promise((resolve) => (kafka.onCommitted = resolve)).then(() => node.stop('SIGKILL'));
  await out.write('a=1', ...Array.from({ length: 150 }, () => 'b=1!'));
  await killed;
  node.start();
  await out.cluster.ready();
  await out.untilProblem(/refused 150 of/, 'outlet-skipped');
  await out.untilArrived('a=1');
  const { records } = await out.skipped();
  expect(records.map(({ offset }) => offset)).toEqual(Array.from({ length: 100 }, (_, i) => out.lastWritten - 99 + i));
  expect(kafka.work['write']).toBe(2);
});

story('a record whose skipping was not committed, and which Kafka takes later, is not listed', async (out) => {
  const { kafka } = out;
  const { configs } = kafka.create('out', 1, CHECKED_TIME);
  await out.start({ args: SKIPPING });
  await out.write('a=1');
  await out.untilArrived('a=1');
  kafka.throttleMs = () => ((kafka.failure = DOWN), 0);
  await out.write('a=2!');
  await out.untilProblem(/no broker answers/);
  delete configs['message.timestamp.after.max.ms'];
  Object.assign(kafka, { failure: null, throttleMs: () => 0 });
  await out.untilArrived('a=1', 'a=2!');
  await pause(11_000);
  expect(await out.skipped()).toEqual({ count: 0, records: [] });
});

story(
  "records that Kafka's retention will soon delete are reported, by the configs that its topic has then",
  async (out) => {
    await out.start({ create: '--retention 30d' });
    const timestamps = [0, ...[60, 29.5, 20, 0].map((days) => Date.now() - days * DAY_MS)];
    const append = (): Promise<unknown> =>
      out.client.append(
        'out',
        timestamps.map((timestamp) => ({ value: '1', timestamp })),
      );
    await append();
    await accept(out, 'outlet-retention', /delete 3 of/);
    out.target.configs['retention.ms'] = '3600000';
    await pause(5_000);
    await append();
    await accept(out, 'outlet-retention', /delete 4 of/);
    out.target.configs['message.timestamp.type'] = 'LogAppendTime';
    await pause(5_000);
    await append();
    await pause(12_000);
    expect([out.arrived.length, await out.problems('outlet-retention')]).toEqual([15, '']);
  },
);

story("earlier records and another cluster's position are each reported once, and publishing goes on", async (out) => {
  const { id, partitions, others } = out.kafka.create('out', 1);
  partitions[0].end = 7;
  await out.start();
  await out.write('a=1');
  await out.untilArrived('a=1');
  await accept(out, 'outlet-other-writer', /had records before/);
  others.set('tideline-staging-out', { offset: 7, text: `staging its-topic ${id} 8 1 7` });
  others.set('tideline-former-out', { offset: 7, text: 'former its-topic deleted-target 8 1 7' });
  await out.relaunch(out.node, PUBLISH);
  await accept(out, 'outlet-other-writer', /: the cluster staging has also published to Kafka's topic(?!, and)/);
  await out.relaunch(out.node, PUBLISH);
  await out.write('a=2');
  await out.untilArrived('a=1', 'a=2');
  expect(await out.problems('outlet-other-writer')).toBe('');
});

story('under a quota each write is committed at once, writes shrink, and the status names the quota', async (out) => {
  const [{ kafka }, sizes] = [out, [] as number[]];
  kafka.throttleMs = (bytes) => (sizes.push(bytes), Math.ceil(bytes / 20));
  await out.start();
  const texts = Array.from({ length: 600 }, (_, n) => `a=${String(n).padEnd(1000)}`);
  const beganMs = Date.now();
  await out.write(...texts);
  await out.untilProblem(/producer_byte_rate/, 'outlet-throttled');
  await out.untilArrived(...texts);
  expect(Date.now() - beganMs).toBeGreaterThan(29_000);
  expect(sizes.at(-2)).toBeLessThan(20_000);
  expect(kafka.work).toMatchObject({ claim: 1, commit: sizes.length + 1 });
  await out.untilProblem(/^$/, 'outlet-throttled');
});
