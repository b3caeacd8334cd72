import { setTimeout as sleep } from 'node:timers/promises';
import { expect, jest, test } from '@jest/globals';
import { TidelineClient, json, type LiveOptions } from '#client';
import { gatewayServiceV1 } from '#wire';
import { firstValueFrom } from 'rxjs';
import { untilTrue } from '../../support/until-true.js';
import { call } from './rest-calls.js';
import { onSeededNodes, type SeededCluster } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';

const viewsOf = (isMended = false) => `
  import { z } from 'zod';
  import { Apply, View, table, topic } from 'tideline/views';
  export const accounts = topic('accounts', { value: z.int(), partitions: 3 });
  export const vault = topic('vault', { value: z.int() });
  export const tokens = topic('tokens', { value: z.int(), partitions: 2 });
  export const steps = topic('steps', { value: z.int(), partitions: 2 });
  export const users = topic('users', { value: z.int(), partitions: 2 });
  export const posts = topic('posts', { value: z.object({ at: z.int() }), partitions: 2, by: [['at']] });
  export const doubled = table(steps).map((step) => 2 * step).view({ name: 'doubled', version: 1 });
  @View({ topic: steps, name: 'copied', version: 1, onError: 'halt' })
  export class Copied { @Apply() put(_state, { value }) { if (value < 0 && ${!isMended}) throw new Error('negative'); return value; } }`;
const SLOW_MS = 300;
/** A page may just miss a hold, and then waits for the rest of at most a second, and for the next hold. */
const RESULT_WITHIN_MS = 1_400;
const ACCOUNTS = ['ann', 'bob', 'cy', 'dee'];
const TOKENS = ['a', 'b', 'd'];
const STEPS = ['a', 'b', 'd'];

const connect = (nodes: readonly SeededNode[], token?: string) =>
  TidelineClient.connect({
    addresses: nodes.map(({ nativeAddress }) => nativeAddress),
    timeoutMs: 60_000,
    ...(token && { token }),
  });

const until = (what: string, condition: () => boolean) => untilTrue(what, async () => condition());

const sum = (numbers: readonly (number | null)[]): number => numbers.reduce<number>((all, n) => all + (n ?? 0), 0);

/** Subscribes, and keeps the results with their times. */
const follow = <Result>(client: TidelineClient, read: () => Promise<Result>, options?: LiveOptions) => {
  const seen = { results: [] as Result[], times: [] as number[], error: undefined as unknown };
  client.live(read, options).subscribe({
    next: (result) => (seen.results.push(result), seen.times.push(performance.now())),
    error: (error: unknown) => (seen.error = error),
  });
  return seen;
};

/** Runs a story, and gives it the warnings of the process. */
const withWarnings = (story: (cluster: SeededCluster, warnings: readonly string[]) => Promise<void>) =>
  onSeededNodes(async (cluster) => {
    const warnings: string[] = [];
    const spy = jest.spyOn(process, 'emitWarning').mockImplementation((text) => void warnings.push(String(text)));
    await story(cluster, warnings).finally(() => spy.mockRestore());
  });

/** Starts writers that keep the rules of `pagesOf` at every moment. `writtenAt` gets the times at which each has finished a turn. */
const startWriters = async ({ simulation }: SeededCluster, client: TidelineClient, pauseMs: () => number) => {
  await client.set('vault', 'all', json(1000));
  await client.set('tokens', 'a', json(0));
  const transfer = () => {
    const places = [['vault', 'all'], ...ACCOUNTS.map((key) => ['accounts', key])];
    const from = simulation.pick(places);
    const to = simulation.pick(places.filter((place) => place !== from));
    return client.transaction(async (tx) => {
      const [had, has] = await Promise.all([from, to].map(([topic, key]) => tx.get(topic, key)));
      tx.set(from[0], from[1], json((had?.json<number>() ?? 0) - 7));
      tx.set(to[0], to[1], json((has?.json<number>() ?? 0) + 7));
    });
  };
  const moveToken = (n: number) =>
    client.transaction(async (tx) => {
      tx.delete('tokens', TOKENS[(n - 1) % 3]);
      tx.set('tokens', TOKENS[n % 3], json(n));
    });
  const step = (n: number) => client.set('steps', STEPS[n % 3], json(n));
  const replacePost = async (n: number) => {
    await client.set('users', `u${n}`, json(n));
    await client.set('posts', `u${n}`, json({ at: n }));
    await client.del('posts', `u${n - 2}`);
    await client.del('users', `u${n - 2}`);
  };
  let isStopped = false;
  const writtenAt: Record<string, number[]> = {};
  const loops = Object.entries({ transfer, moveToken, step, replacePost }).map(async ([name, write]) => {
    for (let n = 1; !isStopped; n++) {
      await write(n);
      (writtenAt[name] ??= []).push(performance.now());
      const ms = pauseMs();
      if (ms > 0) await sleep(ms);
    }
  });
  return { writtenAt, stop: () => ((isStopped = true), Promise.all(loops)) };
};

/** The writer that changes each page. */
const WRITERS: Record<string, string> = {
  'accounts in turn': 'transfer',
  'accounts, slowly': 'transfer',
  'absent keys': 'moveToken',
  'one list of two partitions': 'moveToken',
  'plain writes': 'step',
  'a topic, its projection and its derived view': 'step',
  'posts, then their authors': 'replacePost',
  slowAuthors: 'replacePost',
};

/** Returns functions that throw unless their reads are of one moment. Each returns something that changes all the time. */
const pagesOf = (client: TidelineClient, think: () => Promise<unknown>): Record<string, () => Promise<unknown>> => {
  const get = (view: string, key: string) => client.view<number>(view).get(key);
  const valuesOf = async (view: string) => (await client.view<number>(view).find()).entries.map(({ value }) => value);
  const inTurn = async (view: string, keys: readonly string[]) => {
    const values: (number | null)[] = [];
    for (const key of keys) values.push(await get(view, key));
    return values;
  };
  const checked = <Value>(value: Value, holds: (value: Value) => boolean): Value => {
    if (!holds(value)) throw new Error(`no moment had ${JSON.stringify(value)}`);
    return value;
  };
  const isWhole = (cents: (number | null)[]) => sum(cents) === 1000;
  const isOne = (tokens: (number | null)[]) => tokens.filter((token) => token !== null).length === 1;
  const areAdjacent = (steps: (number | null)[]) => {
    const written = steps.filter((step) => step !== null);
    return written.length === 0 || Math.max(...written) - Math.min(...written) === written.length - 1;
  };
  const authors = async (between?: () => Promise<unknown>) => {
    const { entries } = await client.view('posts').find({ orderBy: 'at', order: 'desc', limit: 5 });
    await between?.();
    return checked(await Promise.all(entries.map(({ key }) => get('users', key))), (all) => !all.includes(null));
  };
  return {
    'accounts in turn': async () =>
      checked([...(await inTurn('accounts', ACCOUNTS)), await get('vault', 'all')], isWhole),
    'accounts, slowly': async () => {
      const accounts = await valuesOf('accounts');
      await think();
      return checked([...accounts, await get('vault', 'all')], isWhole);
    },
    'absent keys': async () => checked(await inTurn('tokens', TOKENS), isOne),
    'one list of two partitions': async () => checked(await valuesOf('tokens'), isOne),
    'plain writes': async () => checked(await inTurn('steps', STEPS), areAdjacent),
    'a topic, its projection and its derived view': async () =>
      checked(
        [await get('copied', 'a'), await get('steps', 'a'), await get('doubled', 'a')],
        ([copied, step, doubled]) => copied === step && (doubled ?? 0) === 2 * (step ?? 0),
      ),
    'posts, then their authors': () => authors(),
  };
};

test(
  'every live result was true at one moment, through transfers, deletions, a kill and nodes that stand still',
  withWarnings(async (cluster) => {
    const { simulation } = cluster;
    const nodes = await cluster.start({ views: viewsOf() });
    const [writer, reader] = [await connect(nodes), await connect(nodes)];
    const { stop } = await startWriters(cluster, writer, () => simulation.pick([0, 0, 20, 200]));
    const pages = Object.entries(pagesOf(reader, () => sleep(simulation.upTo(100))));
    const followed = pages.map(([name, read]) => ({ name, read, seen: follow(reader, read) }));
    const [killed, still] = [simulation.pick(nodes), simulation.pick(nodes)];
    for (const node of nodes) {
      await sleep(simulation.upTo(500));
      cluster.delay(node, 50 + simulation.upTo(200));
    }
    still.process!.pause(simulation.pick([100, 2500]));
    await sleep(3000);
    await killed.stop('SIGKILL');
    await sleep(simulation.upTo(2500));
    killed.start();
    await cluster.ready([killed]);
    await stop();

    for (const { name, read, seen } of followed) {
      const last = JSON.stringify(await read());
      await until(name, () => seen.error !== undefined || JSON.stringify(seen.results.at(-1)) === last);
      expect([name, seen.error, seen.results.length > 2]).toEqual([name, undefined, true]);
    }
    const steps = followed
      .find(({ name }) => name === 'plain writes')!
      .seen.results.map((each) => sum(each as number[]));
    expect(steps).toEqual(steps.toSorted((a, b) => a - b));
  }),
);

test(
  'under writers that never pause, a user who may only read gets a result of each page about a second after each write, also from slow functions',
  withWarnings(async (cluster, warnings) => {
    const nodes = await cluster.start({ views: viewsOf() });
    const userWith = (name: string, allow: string[], token?: string) =>
      call<{ token: string }>(nodes[0], '/v1/users', { body: { name, allow, token: true }, ...(token && { token }) });
    const { token } = await userWith('root', ['admin']);
    const allow = ['accounts', 'vault', 'tokens', 'steps', 'users/u*', 'posts', 'copied', 'doubled'].map(
      (it) => `read ${it}`,
    );
    const [writer, reader] = [
      await connect(nodes, token),
      await connect(nodes, (await userWith('ann', allow, token)).token),
    ];
    const { stop, writtenAt } = await startWriters(cluster, writer, () => 0);
    const slowAuthors = async () => {
      const { entries } = await reader.view('posts').find();
      await sleep(SLOW_MS);
      return Promise.all(
        entries.map(({ key }) =>
          reader
            .view('steps')
            .get(`no ${key}`)
            .then(() => key),
        ),
      );
    };
    const pages = Object.entries({ ...pagesOf(reader, () => sleep(SLOW_MS)), slowAuthors });
    // The balances may return to those of the last result, which would then not be sent.
    let runs = 0;
    const followed = pages.map(([name, read]) => ({ name, seen: follow(reader, async () => [await read(), runs++]) }));
    await until('the first results', () =>
      followed.every(({ seen }) => seen.error !== undefined || seen.results.length > 0),
    );
    await sleep(2000);
    const endMs = performance.now();
    for (const { name, seen } of followed) {
      const writes = writtenAt[WRITERS[name]].filter((ms) => ms >= seen.times[0]);
      const waits = writes.map((ms) => Math.round((seen.times.find((each) => each > ms) ?? endMs) - ms));
      expect(writes.length).toBeGreaterThan(1);
      expect([
        name,
        seen.error,
        waits.filter((ms) => ms > RESULT_WITHIN_MS + (name.includes('slow') ? SLOW_MS : 0)),
      ]).toEqual([name, undefined, []]);
    }
    await stop();
    expect(warnings).toEqual([]);
  }),
);

test(
  'a membership that expires during a run gives no later message',
  onSeededNodes(async (cluster) => {
    const nodes = await cluster.start({ nodes: 1, views: viewsOf() });
    const client = await connect(nodes);
    const [users, vault] = [client.view<number>('users'), client.view<number>('vault')];
    await users.set('bob', 1, { ttlMs: 300 });
    let reached = (): void => undefined;
    const checked = new Promise<void>((resolve) => (reached = resolve));
    const written = checked.then(async () => {
      while ((await users.get('bob')) !== null);
      await vault.set('message', 1);
    });
    const seen = follow(client, async () => {
      if ((await users.get('bob')) === null) return 'denied';
      reached();
      await written;
      return vault.get('message');
    });
    await until('a result', () => seen.results.length > 0);
    expect(seen.results).toEqual(['denied']);
  }),
);

test(
  'each run reads a remaining time to live anew, although its key has not changed',
  onSeededNodes(async (cluster) => {
    const client = await connect(await cluster.start({ nodes: 1 }));
    await client.set('default', 'session', '1', { ttlMs: 60_000 });
    const seen = follow(client, async () => {
      await client.get('default', 'other');
      return (await client.command<number>('default', 'session', 'pttl')).result;
    });
    await until('the first result', () => seen.results.length === 1);
    await client.set('default', 'other', '1');
    await until('the next result', () => seen.results.length === 2);
    expect(seen.results[1]).toBeLessThan(seen.results[0]);
  }),
);

test(
  'a slow function that makes other reads in each run gets results of one moment, while those reads keep changing',
  withWarnings(async (cluster, warnings) => {
    const client = await connect(await cluster.start({ nodes: 1, views: viewsOf() }));
    const steps = client.view<number>('steps');
    const other = client.view<number>('vault');
    let isWriting = true;
    const writing = (async () => {
      for (let n = 1; isWriting; n++) await Promise.all([steps.set('a', n), other.set(`k${n - 3}`, n), sleep(50)]);
    })();
    // Each run reads another key, and that key has been written by then.
    const read = async () => {
      const step = (await steps.get('a')) ?? 0;
      await sleep(600);
      return [step, await other.get(`k${step}`)];
    };
    const [strict, mixed] = [follow(client, read), follow(client, read, { atOneMoment: false })];
    await until('the results', () => strict.results.length > 3);
    expect(strict.results.filter(([, later]) => later !== null)).toEqual([]);
    expect([mixed.results.some(([, later]) => later !== null), warnings]).toEqual([true, []]);
    isWriting = false;
    await writing;
  }),
);

test(
  'a live query outlasts a view that halts and is mended, and says why it waits',
  withWarnings(async (cluster, warnings) => {
    const [node] = await cluster.start({ nodes: 1, views: viewsOf() });
    const client = await connect([node]);
    const read = () => client.view<number>('copied').get('a');
    const early = follow(client, read);
    await until('the first result', () => early.results.length > 0);
    await client.view('steps').set('a', -1);
    await until('the halt', () => warnings.length > 0 || early.error !== undefined);
    const late = follow(client, read);
    await node.stop();
    await cluster.ready([cluster.launch(node.name, 0, [], viewsOf(true))]);
    await until('the mended view', () =>
      [early, late].every(({ results, error }) => error !== undefined || results.at(-1) === -1),
    );
    expect([early.results, early.error, late.results]).toEqual([[null, -1], undefined, [-1]]);
    expect(warnings).toEqual([expect.stringMatching(/view copied wait until it has been mended: .*negative/)]);
  }),
);

test(
  'a write costs the node the same requests for 300 viewers as for one, and each viewer has its own bytes',
  onSeededNodes(async (cluster) => {
    const client = await connect(await cluster.start({ nodes: 1, views: viewsOf() }));
    await client.set('users', 'ann', json(1));
    const page = async () => {
      const user = await client.get('users', 'ann');
      const shown = [user!.text(), (await client.find('posts')).total];
      user!.value.fill('!');
      return shown.join();
    };
    const viewers: ReturnType<typeof follow<string>>[] = [];
    const requestsOfWrite = async (count: number, total: number) => {
      while (viewers.length < count) viewers.push(follow(client, page));
      await until('the first results', () => viewers.every(({ results }) => results.length > 0));
      const { get, getMany, find, flushChanges } = gatewayServiceV1;
      const spies = [get, getMany, find, flushChanges].map((each) => jest.spyOn(each, 'encodeRequest'));
      await client.set('posts', `p${total}`, json({ at: total }));
      await until('the write', () => viewers.every(({ results }) => results.at(-1) === `1,${total}`));
      const requests = sum(spies.map((spy) => spy.mock.calls.length));
      for (const spy of spies) spy.mockRestore();
      return requests;
    };
    expect([await requestsOfWrite(1, 1), await requestsOfWrite(300, 2)]).toEqual([3, 3]);

    // The change stream may not have reported this write when the next viewer subscribes.
    await client.set('users', 'ann', json(2));
    expect(await firstValueFrom(client.live(page))).toBe('2,2');
  }),
);

test(
  'a function with one read of one partition makes no further request',
  onSeededNodes(async (cluster) => {
    const client = await connect(await cluster.start({ nodes: 1, views: viewsOf() }));
    const { get, find, flushChanges } = gatewayServiceV1;
    const spies = [get, find, flushChanges].map((each) => jest.spyOn(each, 'encodeRequest'));
    await firstValueFrom(client.live(() => client.get('accounts', 'ann')));
    await firstValueFrom(client.live(() => client.find('vault')));
    const requests = spies.map((spy) => spy.mock.calls.length);
    for (const spy of spies) spy.mockRestore();
    expect(requests).toEqual([1, 1, 0]);
  }),
);

test(
  'a read that is not awaited, and a loader that hides the reads, do not go wrong in silence',
  withWarnings(async (cluster, warnings) => {
    const client = await connect(await cluster.start({ nodes: 1 }));
    const read = () => client.get('default', 'k');
    await expect(firstValueFrom(client.live(() => ({ entry: read() })))).rejects.toThrow(/contains a promise/);
    await firstValueFrom(client.live(() => void read()));
    const loaded = read();
    await firstValueFrom(client.live(() => loaded));
    expect(warnings).toEqual([
      expect.stringMatching(/returned before its read of default was answered/),
      expect.stringMatching(/has made no read/),
    ]);
  }),
);
