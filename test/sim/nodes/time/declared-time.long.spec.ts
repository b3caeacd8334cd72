import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import type { View } from '#api';
import { call } from '../rest-calls.js';
import { onSeededNodes, type SeededCluster } from '../seeded-cluster.js';

const [SECOND, MINUTE] = [1000, 60_000];
const VIEWS = `
  import { count, events, sum, topic } from 'tideline/views';
  const any = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };
  const taps = topic('taps', { events: { tap: any }, view: { kind: 'none' }, delayMs: 8000, at: (tap) => tap.at });
  const windows = events(taps).filter((_, { key }) => key !== 'fast').keyBy(() => 'all').to('all', { name: 'all', version: 1 })
    .finalWindows({ sizeMs: 2000 }, { n: count() }).to('out', { name: 'windows', version: 1 });
  export const total = windows.aggregate({ windows: count(), n: sum(({ n }) => n) }).view({ name: 'total', version: 1 });`;

type Tap = readonly [key: string, at: number | null];

/** Every record has the time of its sending as its timestamp. */
const siteOf = (cluster: SeededCluster, isInKafka: boolean) => {
  const [partition] = isInKafka ? cluster.simulation.teamKafka.create('taps', 1) : [];
  const args = ['--topics=all,out', ...(isInKafka ? ['--kafka=team:9092', '--kafka-follow=taps'] : [])];
  return {
    start: () => cluster.start({ nodes: 3, args, views: VIEWS }),
    send: async (node: Parameters<typeof call>[0], taps: readonly Tap[]): Promise<void> => {
      const timestamp = Date.now();
      const records = taps.map(([key, at]) => ({ key, type: 'tap', value: { at }, timestamp }));
      if (!isInKafka) return void (await call(node, '/v1/topics/taps/records', { body: { records } }));
      for (const { key, value } of records)
        partition.append({ key: Buffer.from(key), value: Buffer.from(JSON.stringify(value)), timestamp });
    },
  };
};

test.each([
  ['our own topic', false],
  ['a topic of Kafka', true],
])('streams go by the at of %s, in a backlog with a fast device and after it', (_, isInKafka) =>
  onSeededNodes(async (cluster) => {
    const site = siteOf(cluster, isInKafka);
    const [node] = await site.start();
    await pause(2 * SECOND);
    const from = Math.floor(Date.now() / MINUTE) * MINUTE - 120 * MINUTE;
    // The import takes longer than delayMs, so a stream that took its records for punctual ones would go by the clock meanwhile.
    for (let i = 0; i < 100; i++) {
      await site.send(
        node,
        [0, 1].map((device) => [`d${device}`, from + i * 2 * SECOND + device]),
      );
      if (i === 30)
        await site.send(
          node,
          Array.from({ length: 20 }, (_, n) => ['fast', from + 30 * MINUTE + n]),
        );
      if (i === 60) await site.send(node, [['broken', null]]);
      await pause(200);
    }
    for (let i = 0; i < 60; i++) {
      await site.send(node, [[`d${i % 3}`, Date.now() - (i % 3) * 2 * SECOND]]);
      await pause(200);
    }
    await pause(40 * SECOND);
    expect(await call(node, '/v1/views/total/entries/all')).toMatchObject({ n: 260 });
    expect((await call<View>(node, '/v1/views/stream.windows')).stream).toMatchObject({ lateEvents: 0, lag: 0 });
    expect(await call(node, '/v1/views/stream.all/dead-letters')).toMatchObject({
      events: [{ key: 'broken', error: expect.stringContaining('at of topic taps has returned null') }],
    });
  })(),
);
