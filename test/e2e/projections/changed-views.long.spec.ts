import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { INestApplication } from '@nestjs/common';
import { ViewHost, viewHandleToken, type ViewHandle } from '#apps/materializer';
import { StandaloneModule } from '#apps/standalone';
import { partitionOf } from '#kernel';
import { createApp, loadOptions, openPlatform } from '#platform';
import { Apply, View, table, viewDefinitionOf, type ViewDeclaration, type ViewEvent } from '#views';
import { TestWaits } from '../../../apps/package/src/test-waits.js';
import { ScriptedBroker } from '../../../libs/kafka-log/src/testing/index.js';
import { untilTrue } from '../../support/until-true.js';

interface Order {
  readonly status: string;
}

const projectionOf = (name: string, topic: string): ViewDeclaration => {
  @View<Order>({ topic, name, version: 1, indexes: { status: (order) => order.status } })
  class Latest {
    @Apply()
    any(_state: Order | null, { value }: ViewEvent<Order>): Order {
      return value;
    }
  }
  return Latest;
};
const copyOf = (topic: string, version: number, partitioned = false): ViewDeclaration =>
  table<Order>(topic).view({ name: 'changing', version, partitioned, indexes: { status: (order) => order.status } });

/** What both kinds of reader can do. Lists have the keys. */
interface Reader {
  get(view: string, key: string): Promise<Order | null>;
  scan(view: string): Promise<string[]>;
  lookup(view: string, status: string): Promise<string[]>;
  watched(view: string): Promise<string[]>;
}

const PAGE = 7;
const KEYS = Array.from({ length: 20 }, (_, i) => `o${10 + i}`);

const restReader = (url: string): Reader => {
  const list = async (view: string, query: string, cursor = ''): Promise<string[]> => {
    const response = await fetch(`${url}/v1/views/${view}/entries?limit=${PAGE}${query}${cursor}`);
    const page = (await response.json()) as { entries: { key: string }[]; cursor: string | null };
    const keys = page.entries.map(({ key }) => key);
    return page.cursor ? [...keys, ...(await list(view, query, `&cursor=${page.cursor}`))] : keys;
  };
  return {
    get: async (view, key) => {
      const response = await fetch(`${url}/v1/views/${view}/entries/${key}`);
      return response.status === 404 ? null : ((await response.json()) as Order);
    },
    scan: (view) => list(view, ''),
    lookup: (view, status) => list(view, `&index=status&value=${status}`),
    watched: async (view) => {
      const stop = new AbortController();
      const { body } = await fetch(`${url}/v1/views/${view}/watch`, { signal: stop.signal });
      let text = '';
      for await (const chunk of body!) if ((text += Buffer.from(chunk)).includes('event: live')) break;
      stop.abort();
      return [...text.matchAll(/"key":"(\w+)"/g)].map(([, key]) => key).sort();
    },
  };
};

const handleReader = (app: INestApplication): Reader => {
  const handleOf = (view: string): ViewHandle<Order> => app.get(viewHandleToken(view), { strict: false });
  const list = async (read: (cursor: string | null) => ReturnType<ViewHandle['scan']>): Promise<string[]> => {
    const keys = [];
    for (let page = await read(null); ; page = await read(page.cursor)) {
      keys.push(...page.entries.map(({ key }) => key));
      if (page.cursor === null) return keys;
    }
  };
  return {
    get: (view, key) => handleOf(view).get(key),
    scan: (view) => list((cursor) => handleOf(view).scan('', { limit: PAGE, cursor })),
    lookup: (view, status) => list((cursor) => handleOf(view).lookup('status', status, { limit: PAGE, cursor })),
    watched: async (view) => {
      const keys = [];
      for await (const change of handleOf(view).changes())
        if (change.type === 'put' && keys.push(change.key) === KEYS.length) break;
      return keys.sort();
    },
  };
};

describe.each(['REST', 'an injected view'])('%s', (kind) => {
  const directory = mkdtempSync(join(tmpdir(), 'tideline-changed-'));
  const external = projectionOf('latest-external', 'external');
  let broker: ScriptedBroker;
  let app: INestApplication;
  let url: string;
  let reader: Reader;

  const write = async (topic: string, status: string): Promise<void> => {
    const body = JSON.stringify({ records: KEYS.map((key) => ({ key, value: { status } })) });
    const headers = { 'content-type': 'application/json' };
    expect((await fetch(`${url}/v1/topics/${topic}/records`, { method: 'POST', headers, body })).status).toBe(200);
  };

  /** Registers the view as `--watch` does, and waits for it without a read, which would refresh what the readers remember. */
  const change = async (view: ViewDeclaration): Promise<void> => {
    const host = app.get(ViewHost, { strict: false });
    host.changeProjections([external, view].map((each) => viewDefinitionOf(each)));
    await untilTrue('the view', async () =>
      (await host.reader.projections()).every(({ state, building }) => state === 'live' && building === null),
    );
  };

  beforeAll(async () => {
    broker = await ScriptedBroker.start();
    const partitions = broker.create('external', 2);
    const key = Buffer.from('o1');
    const record = (status: string, ageMs: number) => ({
      key,
      value: Buffer.from(JSON.stringify({ status })),
      timestamp: Date.now() - ageMs,
    });
    partitions[1 - partitionOf(key, 2)].append(record('open', 60_000));
    partitions[partitionOf(key, 2)].append(record('paid', 0));
    const given = {
      'data-dir': directory,
      'base-port': 0,
      durability: 'os',
      'log-level': 'error',
      topics: 'one,other,four:4',
      kafka: `127.0.0.1:${broker.address.port}`,
      'kafka-topics': 'external',
    };
    const argv = Object.entries(given).map(([name, value]) => `--${name}=${value}`);
    const options = loadOptions({ app: 'standalone', argv, env: {}, readFile: () => '' });
    const platform = openPlatform(options);
    const views = [external, projectionOf('changing', 'one')];
    app = await createApp(platform, StandaloneModule.forRoot(platform, { views }));
    await app.listen(0, '127.0.0.1');
    await new TestWaits(app).ready(options.topics);
    url = await app.getUrl();
    reader = kind === 'REST' ? restReader(url) : handleReader(app);
    // The offsets of the first topic are far ahead of the others'.
    for (let i = 0; i < 10; i++) await write('one', 'one');
  });
  afterAll(async () => {
    await app?.close();
    await broker.close();
    rmSync(directory, { recursive: true, force: true });
  });

  test('lists a key once that has moved to another partition of an external topic', async () => {
    expect(await reader.get('latest-external', 'o1')).toEqual({ status: 'paid' });
    expect(await reader.scan('latest-external')).toEqual(['o1']);
    expect(await reader.lookup('latest-external', 'open')).toEqual([]);
  });

  type Case = [name: string, before: ViewDeclaration, after: ViewDeclaration, topic: string];
  const CHANGES: Case[] = [
    ['a topic of more partitions', projectionOf('changing', 'one'), projectionOf('changing', 'four'), 'four'],
    ['a topic of fewer partitions', projectionOf('changing', 'four'), projectionOf('changing', 'other'), 'other'],
    ['a topic with lower offsets', projectionOf('changing', 'one'), projectionOf('changing', 'other'), 'other'],
    ['partitions of its own', copyOf('four', 1), copyOf('four', 2, true), 'four'],
    ['one partition', copyOf('four', 3, true), copyOf('four', 4), 'four'],
    ['another first source', copyOf('one', 5, true), copyOf('four', 6, true), 'four'],
    ['a class in place of its chain', copyOf('other', 7), projectionOf('changing', 'other'), 'other'],
    ['a chain in place of its class', projectionOf('changing', 'four'), copyOf('four', 8), 'four'],
  ];
  const READS: Record<string, (status: string) => Promise<void>> = {
    gets: async (status) =>
      expect(await Promise.all(KEYS.map((key) => reader.get('changing', key)))).toEqual(KEYS.map(() => ({ status }))),
    scans: async () => expect(await reader.scan('changing')).toEqual(KEYS),
    'looks up': async (status) => expect(await reader.lookup('changing', status)).toEqual(KEYS),
    watches: async () => expect(await reader.watched('changing')).toEqual(KEYS),
  };

  let writes = 0;
  test.each(CHANGES)('finds every key of a view that has got %s', async (_name, before, after, topic) => {
    for (const read of Object.values(READS)) {
      await change(before);
      await reader.scan('changing');
      await write(topic, 'before');
      await change(after);
      const status = `written-${++writes}`;
      await write(topic, status);
      await read(status);
    }
  });
});
