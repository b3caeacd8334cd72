import { setTimeout as sleep } from 'node:timers/promises';
import { expect, jest, test } from '@jest/globals';
import type { Cluster } from '#api';
import { TidelineClient, json } from '#client';
import { LEVEL_OF, THIS_PROGRAM } from '#kernel';
import { gatewayServiceV1 } from '#wire';
import { untilTrue } from '../../support/until-true.js';
import { startOneNode } from './features/one-node.js';
import { BROKERS } from './follow/site.js';
import { POSTGRES } from './intake/shop.js';
import { ask, call } from './rest-calls.js';
import { onSeededNodes, type SeededCluster } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';

const VIEWS = `
  import { z } from 'zod';
  import { count, events, fold, sum, table, topic } from 'tideline/views';
  export const left = topic('left', { value: z.any(), partitions: 2 });
  export const right = topic('right', { value: z.any(), partitions: 2 });
  export const taps = topic('taps', { events: { tap: z.int() }, partitions: 2 });
  export const rows = table(left).aggregate({ rows: count() }).view({ name: 'rows', version: 1 });
  export const total = table(right).aggregate({ n: sum((n) => n) }).view({ name: 'total', version: 1 });
  export const last = fold(taps, { name: 'last', version: 1, initial: 0, on: { tap: (_, n) => n } });`;
const ORDERS = `export const orders = topic('orders', { value: z.object({ n: z.int() }), partitions: 2, postgres: { table: 'orders' } });`;

const connect = (nodes: readonly SeededNode[], token?: string) =>
  TidelineClient.connect({ addresses: nodes.map(({ nativeAddress }) => nativeAddress), ...(token && { token }) });

const getOf =
  (client: TidelineClient) =>
  (view: string, key = 'k') =>
    client.view<number>(view).get(key);

/** Keeps one key of `left` and one of `right` equal at every moment. */
const keepWriting = async (client: TidelineClient, key = 'k') => {
  const write = (n: number) =>
    client.transaction((tx) => ['left', 'right'].forEach((topic) => tx.set(topic, key, json(n))));
  await write(0);
  const writer = { written: 0, isStopped: false };
  void (async () => {
    while (!writer.isStopped) await write(++writer.written);
  })();
  return writer;
};

const heldSecondsOf = async (nodes: readonly SeededNode[]) => {
  const texts = await Promise.all(nodes.map(async (node) => (await ask(node, '/metrics')).text));
  const held: Record<string, number> = {};
  for (const [, topic, by, seconds] of texts
    .join('\n')
    .matchAll(/^tideline_writes_held_seconds_total\{topic="(\w+)",by="(\w+)".*\} (\S+)/gm))
    held[`${topic} by ${by}`] = (held[`${topic} by ${by}`] ?? 0) + Number(seconds);
  return held;
};

const withWarnings = (story: (cluster: SeededCluster, warnings: readonly string[]) => Promise<void>) =>
  onSeededNodes(async (cluster) => {
    const warnings: string[] = [];
    const spy = jest.spyOn(process, 'emitWarning').mockImplementation((text) => void warnings.push(String(text)));
    await story(cluster, warnings).finally(() => spy.mockRestore());
  });

test(
  'a function runs once if its views are known, and quiet topics are not held',
  onSeededNodes(async (cluster) => {
    const { node, client } = await startOneNode(cluster, { views: VIEWS });
    const get = getOf(client);
    await client.set('left', 'k', json(1));
    const runsOf = async (read: () => Promise<unknown>, options = {}) => {
      const counted = jest.fn(read);
      counted.toString = () => String(read);
      expect(await client.atOneMoment(counted, options)).toEqual([1, null]);
      return counted.mock.calls.length;
    };
    const inTurn = async () => [await get('left'), await get('right')];
    expect(await runsOf(() => Promise.all([get('left'), get('right')]))).toBe(1);
    expect([await runsOf(inTurn), await runsOf(inTurn)]).toEqual([2, 1]);
    expect(await runsOf(async () => [await get('left'), await get('last')], { views: ['last'] })).toBe(1);
    expect(await heldSecondsOf([node])).toEqual({});
  }),
);

test(
  "a function's own error reaches the caller, and writes and wrong arguments are refused",
  onSeededNodes(async (cluster) => {
    const { client } = await startOneNode(cluster);
    const own = new Error('mine');
    await expect(client.atOneMoment(() => client.get('default', 'k').then(() => Promise.reject(own)))).rejects.toBe(
      own,
    );
    await expect(client.atOneMoment(() => client.get('missing', 'k'))).rejects.toMatchObject({ code: 'unknown-view' });
    await expect(client.atOneMoment(() => client.set('default', 'k', '1'))).rejects.toThrow(
      /function of atOneMoment cannot write/,
    );
    await expect(client.atOneMoment(client.get('default', 'k') as never)).rejects.toThrow(/takes a function/);
    for (const options of [{ views: 'default' }, { views: [1] }, { timeoutMs: 0 }, { signal: null }])
      await expect(client.atOneMoment(() => 1, options as never)).rejects.toMatchObject({ code: 'bad-option' });
    const inTransaction = client.transaction(() => client.atOneMoment(() => client.get('default', 'k')));
    await expect(inTransaction).rejects.toThrow(/cannot be part of a transaction/);
    expect(await client.atOneMoment(() => client.atOneMoment(() => client.get('default', 'k')))).toBeNull();
  }),
);

test(
  'slow readers of busy topics get one moment, and the topics are held for less than a twentieth of the time',
  onSeededNodes(async (cluster) => {
    cluster.simulation.network.weather.delayMsMax = 1;
    const nodes = await cluster.start({ views: VIEWS });
    const [client, writer] = [await connect(nodes), await keepWriting(await connect(nodes))];
    const get = getOf(client);
    const read = async () => {
      const left = await get('left');
      await sleep(400);
      return [left, await get('right'), (await client.view<{ n: number }>('total').get('all'))!.n];
    };
    const beganMs = performance.now();
    const reader = async (startMs: number) => {
      await sleep(startMs);
      for (let calls = 0; calls < 4; calls++) {
        const acknowledged = writer.written - 1;
        const [left, ...others] = await client.atOneMoment(read);
        expect([left! >= acknowledged, others]).toEqual([true, [left, left]]);
      }
    };
    await Promise.all([0, 100, 200, 300].map(reader));
    const held = await heldSecondsOf(nodes);
    expect(Object.keys(held).toSorted()).toEqual(['left by cluster', 'right by cluster']);
    expect(1000 * held['left by cluster']).toBeLessThan((performance.now() - beganMs) / 20);
  }),
);

test(
  'entries expire by the time of the moment, in a topic and in its derived view',
  onSeededNodes(async (cluster) => {
    const { client } = await startOneNode(cluster, { views: VIEWS });
    const state = async () => [
      (await client.find('left')).total,
      (await client.view<{ rows: number }>('rows').get('all'))!.rows,
    ];
    await client.set('left', 'stays', json(1));
    await client.set('left', 'early', json(1), { ttlMs: 2_000 });
    await client.set('left', 'late', json(1), { ttlMs: 4_000 });
    await sleep(2_010);
    const twice = async () => [await state(), await sleep(3_000).then(state)];
    expect(await client.atOneMoment(twice, { views: ['rows'] })).toEqual([
      [2, 2],
      [2, 2],
    ]);
    expect(await state()).toEqual([1, 1]);
  }),
);

test(
  'a function that reads after five seconds fails with that reason, and so is warned of in a live page',
  withWarnings(async (cluster, warnings) => {
    const { client } = await startOneNode(cluster, { views: VIEWS });
    const get = getOf(client);
    const steps = client.view<number>('left');
    let isWriting = true;
    const writing = (async () => {
      for (let n = 1; isWriting; n++)
        await Promise.all([steps.set('k', n), client.set('right', `k${n - 3}`, json(n)), sleep(500)]);
    })();
    const slowPage = async () => {
      const step = await get('left');
      await sleep(6_500);
      return [step, await get('right', `k${step}`)];
    };
    const late = client.atOneMoment(slowPage, { views: ['right'] });
    const results = { strict: 0, mixed: 0, sameReads: 0 };
    client.live(slowPage).subscribe(() => results.strict++);
    client.live(slowPage, { atOneMoment: false }).subscribe(() => results.mixed++);
    client
      .live(async () => [await get('left'), await sleep(6_500), await client.find('right')])
      .subscribe(() => results.sameReads++);
    await expect(late).rejects.toMatchObject({
      code: 'pin-lost',
      message: expect.stringMatching(/a moment lasts 5 seconds/),
    });
    await untilTrue('the warning', async () => warnings.length > 0 && results.sameReads > 0);
    expect(warnings).toEqual([
      expect.stringMatching(/query "slowPage" has had no result for 5 seconds.*takes over 5 seconds/),
    ]);
    expect([results.strict, results.mixed > 0]).toEqual([0, true]);
    isWriting = false;
    await writing;
    await untilTrue('the result', async () => results.strict > 0);
  }),
);

test(
  'a live function that never returns is named in a warning, and so are a deleteMany within a transaction and a read that atOneMoment cannot see',
  withWarnings(async (cluster, warnings) => {
    const { client } = await startOneNode(cluster);
    const deletion = () => client.deleteMany('default', { all: true });
    await deletion();
    for (let calls = 0; calls < 2; calls++) await client.transaction(deletion);
    const loaded = client.get('default', 'k');
    const cachedPage = () => loaded;
    await client.atOneMoment(cachedPage);
    const stuckPage = () => client.get('default', 'k').then(() => new Promise(() => undefined));
    client.live(stuckPage).subscribe();
    await sleep(11_000);
    expect(warnings).toEqual([
      expect.stringMatching(/deleteMany of topic default was called within a transaction.*tx\.find/),
      expect.stringMatching(/"cachedPage" of atOneMoment has returned without an answered read/),
      expect.stringMatching(/"stuckPage" has not returned after 10 seconds/),
    ]);
  }),
);

test(
  'an erasure ends the moments of its topics, and no others',
  onSeededNodes(async (cluster) => {
    const nodes = await cluster.start({ views: VIEWS });
    const client = await connect(nodes);
    const get = getOf(client);
    for (const topic of ['right', 'left']) await client.set(topic, 'u17', json(7));
    const erased = sleep(500).then(() => cluster.tideline(nodes[0], 'erase', 'u17', 'right', '--yes'));
    const runs: unknown[] = [];
    const after = (view: string, key: string) =>
      client.atOneMoment(async () => {
        await get(view, 'other');
        await erased;
        runs.push(view);
        return get(view, key);
      });
    expect(await Promise.all([after('right', 'u17'), after('total', 'all'), after('left', 'u17')])).toEqual([
      null,
      null,
      7,
    ]);
    expect(runs.toSorted()).toEqual(['left', 'right', 'right', 'total', 'total']);
  }),
);

test(
  'former values count as memory, and a host that lacks room for them ends the moment and says so',
  onSeededNodes(async (cluster) => {
    const { node, client } = await startOneNode(cluster, { args: ['--memory=256MiB'] });
    const writer = await connect([node]);
    const keys = Array.from({ length: 40 }, (_, n) => `k${n}`);
    const overwrite = (count: number) =>
      Promise.all(keys.slice(0, count).map((key) => writer.set('default', key, 'x'.repeat(100_000))));
    const freeBytes = async () => (await call<Cluster>(node, '/v1/cluster')).nodes[0].memory!.free;
    await overwrite(40);
    const around = async (work: () => Promise<unknown>) => {
      const [begun, worked] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      const read = async () => {
        await client.get('default', 'k0');
        begun.resolve();
        await worked.promise;
        return (await client.get('default', 'k1'))!.offset;
      };
      const answer = client.atOneMoment(read, { timeoutMs: 1 });
      await begun.promise;
      await work();
      worked.resolve();
      return answer;
    };
    const { offset } = (await client.get('default', 'k1'))!;
    const withoutPins = await sleep(3_000).then(freeBytes);
    const counted = async () => {
      await overwrite(10);
      await untilTrue(
        'the former values in the budget',
        async () => (await freeBytes()) < withoutPins - 5_000_000,
        3_000,
      );
    };
    expect(await around(counted)).toBe(offset);
    await untilTrue('the end of the pin', async () => (await freeBytes()) > withoutPins - 5_000_000);
    await expect(around(() => overwrite(40).then(() => sleep(100)))).rejects.toThrow(/no memory.*raise --memory/);
  }),
);

test(
  'a tenant reads only its own keys at a moment, and a pin tells it nothing of other views',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, views: VIEWS });
    const userWith = async (name: string, allow: string[], token?: string) =>
      (
        await call<{ token: string }>(node, '/v1/users', {
          body: { name, allow, token: true },
          ...(token && { token }),
        })
      ).token;
    const token = await userWith('root', ['admin']);
    const root = await connect([node], token);
    const acme = await connect([node], await userWith('acme', ['read left/acme/*', 'read right/acme/*'], token));
    await Promise.all([keepWriting(root, 'acme/1'), keepWriting(root, 'bolt/1')]);
    const codeOf = (read: Promise<unknown>) => read.catch(({ code }) => code);
    const [left, right, ...refused] = await acme.atOneMoment(async () => [
      await getOf(acme)('left', 'acme/1'),
      await sleep(100).then(() => getOf(acme)('right', 'acme/1')),
      await codeOf(acme.get('left', 'bolt/1')),
      await codeOf(acme.find('left')),
      await codeOf(acme.get('total', 'all')),
    ]);
    expect([right, refused]).toEqual([left, ['forbidden', 'forbidden', 'forbidden']]);
    const pinOf = (client: TidelineClient, views: string[]) =>
      client['router'].ask(gatewayServiceV1.pin, { views, timeoutMs: 0 }, null);
    expect([await pinOf(acme, ['total']), await pinOf(acme, ['missing'])]).toEqual([
      { id: '', views: [] },
      { id: '', views: [] },
    ]);
    const ofRoot = acme['reader'].at(await pinOf(root, ['total']));
    expect(await codeOf(ofRoot.get('total', 'all', {}))).toBe('forbidden');
  }),
);

test(
  "a function that reads with two clients, or a stream's states, gets one moment of busy topics",
  onSeededNodes(async (cluster) => {
    const stream = `export const copied = events(taps).fold({ initial: 0, on: (_, n, { emit }) => (emit(n), n) }).to(topic('out', { events: { tap: z.any() } }), { name: 'copied', version: 1 });`;
    const nodes = await cluster.start({ views: VIEWS + stream });
    const [one, other] = [await connect(nodes), await connect(nodes)];
    await keepWriting(one);
    const withBoth = async () => [await getOf(one)('left'), await sleep(100).then(() => getOf(other)('right'))];
    const [left, right] = await one.atOneMoment(withBoth);
    expect(right).toBe(left);
    void (async () => {
      for (let n = 0; ; n++) await one.append('taps', { key: `k${n % 4}`, type: 'tap', value: json(n) });
    })();
    await untilTrue('the states', async () => (await one.scan('stream.copied')).entries.length === 4);
    const textsOf = async (view: string) =>
      (await one.scan(view)).entries.map((entry) => entry.text().match(/\d+/)![0]);
    const [ofFold, ofStream] = await one.atOneMoment(async () => [
      await textsOf('last'),
      await sleep(100).then(() => textsOf('stream.copied')),
    ]);
    expect(ofStream).toEqual(ofFold);
  }),
);

test(
  "a function over another Kafka's topic is proven beside busy topics, and fails with that reason while its own reads change",
  withWarnings(async (cluster, warnings) => {
    const partitions = cluster.simulation.teamKafka.create('prices', 2);
    const { client } = await startOneNode(cluster, {
      views: `${VIEWS} export const prices = topic('prices', { value: z.any(), partitions: 2 });`,
      args: [BROKERS, '--kafka-follow=prices'],
    });
    const publish = (n: number) =>
      partitions[n % 2].append({ key: Buffer.from(`p${n % 2}`), value: Buffer.from(`${n}`) });
    publish(0);
    await untilTrue('the followed topic', async () => (await client.find('prices').catch(() => null))?.total === 1);
    await keepWriting(client);
    const get = getOf(client);
    const pricePage = async () => [
      await get('left'),
      (await client.find('prices')).total,
      await sleep(300).then(() => get('right')),
    ];
    const [left, prices, right] = await client.atOneMoment(pricePage);
    expect([prices, right]).toEqual([1, left]);
    void (async () => {
      for (let n = 1; ; n++) await sleep(1, publish(n));
    })();
    await expect(client.atOneMoment(pricePage, { timeoutMs: 7_000 })).rejects.toThrow(
      /view prices comes from another Kafka/,
    );
    expect(warnings).toEqual([expect.stringMatching(/"pricePage" has had no result.*writers of another Kafka/)]);
  }),
);

/** Plays the story on nodes and clients that know no later level than this. */
const onLevel = (wanted: number, story: Parameters<typeof onSeededNodes>[0]) => async () => {
  const { level } = THIS_PROGRAM;
  Object.defineProperty(THIS_PROGRAM, 'level', { value: wanted });
  await onSeededNodes(story)().finally(() => Object.defineProperty(THIS_PROGRAM, 'level', { value: level }));
};

test(
  "before the cluster has pins, busy pages get results by holds of their own, also over PostgreSQL's tables",
  onLevel(LEVEL_OF.pins - 1, async (cluster) => {
    const { database } = cluster.simulation;
    database.createTable('orders');
    const { node, client } = await startOneNode(cluster, { views: VIEWS + ORDERS, args: [POSTGRES] });
    await keepWriting(client);
    const get = getOf(client);
    const [left, right] = await client.atOneMoment(async () => [
      await get('left'),
      await sleep(100).then(() => get('right')),
    ]);
    expect(right).toBe(left);
    expect(Object.keys(await heldSecondsOf([node])).toSorted()).toEqual(['left by client', 'right by client']);
    const keys = ['a', 'b', 'c', 'd'];
    void (async () => {
      for (let n = 1; ; n++)
        await sleep(
          2,
          database.commit((each) => keys.forEach((key) => each.put('orders', key, { n }))),
        );
    })();
    await untilTrue('the copy', async () => (await client.find('orders').catch(() => null))?.total === 4);
    const numbersOf = async () =>
      (await client.view<{ n: number }>('orders').find()).entries.map(({ value }) => value.n);
    expect(
      new Set(
        await client.atOneMoment(async () => [
          ...(await numbersOf()),
          (await client.view<{ n: number }>('orders').get('a'))!.n,
        ]),
      ).size,
    ).toBe(1);
  }),
);

test(
  '--client-holds refuse refuses the holds of an earlier client, and pins go on',
  onSeededNodes(async (cluster) => {
    const { node, client } = await startOneNode(cluster, { views: VIEWS, args: ['--client-holds=refuse'] });
    const { holdWrites, holdIntake } = gatewayServiceV1;
    const views = ['left'];
    await expect(client['router'].ask(holdWrites, { id: 'a', views, isHeld: true }, null)).rejects.toThrow(
      /--client-holds/,
    );
    await expect(
      client['router'].ask(holdIntake, { id: 'a', step: 'hold', views, busyViews: views }, null),
    ).rejects.toThrow(/--client-holds/);
    await keepWriting(client);
    const [left, right] = await client.atOneMoment(() => Promise.all([getOf(client)('left'), getOf(client)('right')]));
    expect(right).toBe(left);
    expect(Object.keys(await heldSecondsOf([node])).filter((name) => name.endsWith('client'))).toEqual([]);
  }),
);

test(
  'a reader in another region gets one moment of topics that are busy in their home',
  onSeededNodes(async (cluster) => {
    const [eu] = await cluster.start({ nodes: 1, args: ['--region=eu'], views: VIEWS });
    const writer = await keepWriting(await connect([eu]));
    const au = cluster.launch('far', 1, ['--region=au', cluster.join(0)], VIEWS);
    await cluster.ready();
    const isHostedFar = async () =>
      (await call<Cluster>(au, '/v1/cluster')).topics.every(
        ({ name, partitions }) => name !== 'right' || partitions.every(({ hosts }) => hosts.includes(2)),
      );
    await untilTrue('the views in au', isHostedFar);
    const client = await connect([au]);
    const acknowledged = writer.written - 1;
    const [left, ...others] = await client.atOneMoment(async () => {
      const first = await getOf(client)('left');
      // The far replicas fall behind, and catch up, while the function runs.
      cluster.delay(au, 300);
      await sleep(500);
      return [first, await getOf(client)('right'), (await client.view<{ n: number }>('total').get('all'))!.n];
    });
    expect([left! >= acknowledged, others]).toEqual([true, [left, left]]);
  }),
);

test(
  'while PostgreSQL is down, its readers get that reason, and a call of the same function that needs no table gets its answer',
  onSeededNodes(async (cluster) => {
    const { database } = cluster.simulation;
    database.createTable('orders');
    const { node, client } = await startOneNode(cluster, { views: VIEWS + ORDERS, args: [POSTGRES] });
    const other = await connect([node]);
    let runs = 0;
    const route = (withOrders: boolean, by = client) =>
      by.atOneMoment(async () => {
        runs++;
        return [await getOf(by)('left'), await getOf(by)(withOrders ? 'orders' : 'right')];
      });
    // Both clients now guess that the function reads the table.
    for (const by of [client, other]) await untilTrue('the copy', () => route(true, by).then(Boolean, () => false));
    await keepWriting(client);
    database.crash();
    database.isDown = true;
    await expect(route(true)).rejects.toMatchObject({
      retriable: true,
      message: expect.stringMatching(/intake .* is held up/),
    });
    const beganMs = performance.now();
    runs = 0;
    const [left, right] = await route(false, other);
    expect([left, runs]).toEqual([right, 2]);
    expect(performance.now() - beganMs).toBeLessThan(3_000);
    expect((await heldSecondsOf([node]))['left by cluster'] ?? 0).toBeLessThan(0.2);
  }),
);

test(
  'a call that waits past its time for the rest after long holds says so',
  onSeededNodes(async (cluster) => {
    const nodes = await cluster.start({ views: VIEWS });
    await keepWriting(await connect(nodes));
    const client = await TidelineClient.connect({ addresses: [nodes[0].nativeAddress], timeoutMs: 7_000 });
    const get = getOf(client);
    // Each hold now lasts as long as it may, so the second one is followed by a rest of ten seconds.
    Object.assign(cluster.simulation.network.weather, { delayMsMin: 90, delayMsMax: 90 });
    const read = () => Promise.all([get('left'), get('right')]);
    await expect(client.atOneMoment(read)).rejects.toThrow(
      /found no moment in time: .*recent pauses of their writes were long/,
    );
  }),
);

test(
  'a call that loses several moments names each reason, the latest first',
  onSeededNodes(async (cluster) => {
    const { node, client } = await startOneNode(cluster, { views: VIEWS });
    const get = getOf(client);
    const next = Promise.withResolvers<void>();
    let runs = 0;
    const read = async () => {
      await get('left');
      if (++runs > 1) next.resolve();
      await (runs === 1 ? erased : split);
      return get('left', 'other');
    };
    const erased = sleep(500).then(() => cluster.tideline(node, 'erase', 'u17', 'left', '--yes'));
    const split = next.promise.then(() =>
      Promise.all([call(node, '/v1/topics/left', { method: 'PATCH', body: { partitions: 4 } }), sleep(4_000)]),
    );
    await expect(client.atOneMoment(read, { timeoutMs: 4_000 })).rejects.toThrow(
      /in time: .*(split|replaced).*; before that: data were erased after the moment$/,
    );
  }),
);

test(
  'a call outlasts a node that stands still for longer than a moment',
  onSeededNodes(async (cluster) => {
    const nodes = await cluster.start({ nodes: 1, views: VIEWS });
    const client = await TidelineClient.connect({ addresses: [nodes[0].nativeAddress], timeoutMs: 30_000 });
    const get = getOf(client);
    let runs = 0;
    const read = async () => {
      await get('left');
      if (++runs === 1) nodes[0].process!.pause(7_000);
      return [await get('left', 'other'), await get('left', 'third')];
    };
    expect([await client.atOneMoment(read), runs]).toEqual([[null, null], 2]);
  }),
);
