import { afterEach, describe, expect, test } from '@jest/globals';
import type { ClusterDescription } from '#command-log';
import {
  THIS_PROGRAM,
  ByteWriter,
  NO_NODE,
  TidelineError,
  VIEW_DEFAULTS,
  asGroupId,
  asLogTime,
  asNodeId,
  asOffset,
  asPartitionId,
  asTerm,
  systemClock,
  systemRng,
  systemScheduler,
  type NodeId,
  LINEARIZABLE_READS,
} from '#kernel';
import { tcpTransport, type ConnectionHandler, type Listener } from '#net';
import type { WatchEvent } from '#views';
import { projectionServiceV1, readAllFound, viewServiceV1, writeFound } from '#wire';
import { BehaviorSubject, firstValueFrom, take, toArray, type Observable } from 'rxjs';
import type { LocalViews } from './host-calls.js';
import { RoutingViewQuery } from './routing-view-query.js';

const position = { offset: asOffset(5), logTime: asLogTime(9) };
const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).toReversed()) await cleanup();
});

interface FakeHost {
  /** The offsets that get requests had to wait for. */
  readonly awaitedOffsets: number[];
  readonly address: string;
  readonly methodsCalled: number[];
  lastRequest?: [payload: Buffer, level: number];
  reject: TidelineError | null;
  stop(): Promise<void>;
}

/** Starts a fake materializer that has the same single entry in every partition. */
const host = async (name: string): Promise<FakeHost> => {
  const methodsCalled: number[] = [];
  const awaitedOffsets: number[] = [];
  const entry = {
    key: Buffer.from('k'),
    value: Buffer.from(name),
    contentType: null,
    offset: asOffset(3),
    logTime: asLogTime(2),
    expiresAt: null,
  };
  const handler: ConnectionHandler = {
    request: (method, payload, responder) => {
      methodsCalled.push(method);
      fake.lastRequest = [Buffer.from(payload), responder.level];
      if (fake.reject) return responder.fail(fake.reject);
      if (method === viewServiceV1.get.method) {
        awaitedOffsets.push(viewServiceV1.get.decodeRequest(payload, responder.level).at.offset);
        responder.ok(viewServiceV1.get.encodeResponse({ entry, position }, responder.level));
      } else if (method === viewServiceV1.getMany.method) {
        const { keys } = viewServiceV1.getMany.decodeRequest(payload, responder.level);
        const writer = new ByteWriter();
        for (const key of keys) writeFound(writer, key.equals(entry.key) ? entry : null);
        responder.ok(viewServiceV1.getMany.encodeResponse({ found: writer.finish(), position }, responder.level));
      } else if (method === viewServiceV1.archive.method) {
        const { key, limit } = viewServiceV1.archive.decodeRequest(payload, responder.level);
        const archived = { ...entry, key: key!, expiresAt: asLogTime(7), partition: 2, archivedAt: 8, evicted: true };
        responder.ok(
          viewServiceV1.archive.encodeResponse({ entries: [archived], cursor: `after ${limit}` }, responder.level),
        );
      } else responder.fail(new TidelineError('result-evicted', 'long ago'));
    },
    stream: (method, _payload, producer) => {
      if (method !== viewServiceV1.watch.method)
        return producer.end(new TidelineError('unsupported-version', 'a host of 0.1.0 has no positions'));
      const events: WatchEvent[] = [
        { type: 'put', partition: 0, entry },
        { type: 'live', partition: 0, offset: asOffset(5) },
      ];
      producer.item(viewServiceV1.watch.encodeItem(events, producer.level));
      producer.end(new TidelineError('shutting-down', 'bye'));
    },
    post: () => undefined,
  };
  const hello = { nodeId: 0, clusterId: '', service: 'view', software: 'test', addresses: {} };
  const listener: Listener = await tcpTransport.listen({ host: '127.0.0.1', port: 0 }, hello, handler);
  cleanups.push(() => listener.close());
  const fake: FakeHost = {
    address: `127.0.0.1:${listener.port}`,
    methodsCalled,
    awaitedOffsets,
    reject: null,
    stop: () => listener.close(),
  };
  return fake;
};

/** Describes topic `v`. `partitions` lists each partition's hosts; node n is at the n-th address. */
const clusterOf = (addresses: readonly string[], partitions: readonly (readonly number[])[]): ClusterDescription => ({
  clusterId: 'c',
  node: asNodeId(1),
  metadataOffset: asOffset(1),
  nextGroup: asGroupId(100),
  level: THIS_PROGRAM.level,
  nodes: addresses.map((view, i) => ({
    id: asNodeId(i + 1),
    addresses: { view },
    region: '',
    alive: true,
    program: THIS_PROGRAM,
  })),
  topics: [
    {
      name: 'v',
      copies: 3,
      retention: 'state',
      regions: [],
      spread: false,
      reads: LINEARIZABLE_READS,
      view: { kind: 'map', ...VIEW_DEFAULTS },
      partitions: partitions.map((hosts, partition) => ({
        partition: asPartitionId(partition),
        group: asGroupId(partition + 1),
        leader: NO_NODE,
        term: asTerm(0),
        replicas: [],
        learners: [],
        hosts: hosts.map(asNodeId),
        nextHosts: [],
      })),
    },
  ],
});

const queryOf = (
  changes: Observable<ClusterDescription>,
  local: { readonly node: NodeId; readonly views: LocalViews } | null = null,
): RoutingViewQuery => {
  const query = new RoutingViewQuery({
    transport: tcpTransport,
    clock: systemClock,
    scheduler: systemScheduler,
    rng: systemRng,
    changes,
    local,
  });
  cleanups.push(() => query.close());
  return query;
};

/** Builds a query over hosts that each have all partitions. */
const queryOver = (...addresses: string[]): RoutingViewQuery =>
  queryOf(new BehaviorSubject(clusterOf(addresses, [addresses.map((_, i) => i + 1)])));

const get = async (query: RoutingViewQuery, timeoutMs = 5000, partition = 0): Promise<string> => {
  const request = {
    view: 'v',
    partition,
    key: Buffer.from('k'),
    at: { offset: asOffset(5), time: null },
    timeoutMs,
  };
  return String((await query.get(request)).entry?.value);
};

describe('view queries to other hosts', () => {
  test.each([
    [{ kind: 'scan', prefix: Buffer.from('k') }, viewServiceV1.scan],
    [{ kind: 'lookup', index: 'by', value: 'x' }, projectionServiceV1.lookup],
    [{ kind: 'range', index: 'by', from: '1', to: null, descending: true }, projectionServiceV1.range],
  ] as const)('ask for a page by the message that earlier releases have for %j', async (selection, call) => {
    const a = await host('a');
    const { kind: _kind, ...fields } = selection;
    const bounds = { view: 'v', partition: 0, after: Buffer.from('j'), limit: 5, bytesMax: 99, values: true };
    const asked = queryOver(a.address).page({
      ...bounds,
      selection,
      at: { offset: asOffset(5), time: null },
      timeoutMs: 5000,
    });
    await expect(asked).rejects.toThrow('long ago');
    expect(a.methodsCalled).toEqual([call.method]);
    expect(call.decodeRequest(...a.lastRequest!)).toMatchObject({ ...bounds, ...fields });
  });

  test('stick to one host while it answers, then fail over to the next', async () => {
    const [a, b] = [await host('a'), await host('b')];
    const query = queryOver(a.address, b.address);
    const first = await get(query);
    for (let i = 0; i < 5; i++) expect(await get(query)).toBe(first);
    const [chosen, other] = first === 'a' ? [a, b] : [b, a];
    expect(other.methodsCalled).toHaveLength(0);
    await chosen.stop();
    expect(await get(query)).toBe(first === 'a' ? 'b' : 'a');
  });

  test('go to the next host when a host is not ready', async () => {
    const [a, b] = [await host('a'), await host('b')];
    a.reject = new TidelineError('not-ready', 'starting');
    const query = queryOver(a.address, b.address);
    for (let i = 0; i < 3; i++) expect(await get(query)).toBe('b');
  });

  test('read many keys in one request', async () => {
    const query = queryOver((await host('a')).address);
    const keys = ['k', 'none', 'k'].map((key) => Buffer.from(key));
    const at = { offset: asOffset(5), time: null };
    const read = await query.getMany({ view: 'v', partition: 0, keys, bytesMax: 1000, at, timeoutMs: 5000 });
    expect(readAllFound(read.found, keys.length).map((entry) => entry && String(entry.value))).toEqual([
      'a',
      null,
      'a',
    ]);
    expect(read.position).toEqual(position);
  });

  test('are not retried on another host after a non-retriable error', async () => {
    const [a, b] = [await host('a'), await host('b')];
    const query = queryOver(a.address, b.address);
    await get(query);
    const results = query.results({
      view: 'v',
      partition: 0,
      firstOffset: asOffset(1),
      lastOffset: asOffset(1),
      timeoutMs: 1000,
    });
    await expect(results).rejects.toMatchObject({ code: 'result-evicted' });
    expect(a.methodsCalled.length + b.methodsCalled.length).toBe(2);
  });

  test('fail with not-ready if no host is reachable before the timeout', async () => {
    const query = queryOver('127.0.0.1:1');
    await expect(get(query, 30)).rejects.toMatchObject({ code: 'not-ready', outcome: 'rejected' });
    await expect(
      firstValueFrom(query.watch({ view: 'v', partition: 0, prefix: Buffer.alloc(0) })),
    ).rejects.toMatchObject({ code: 'not-ready' });
  });

  test('restart a watch from the beginning on a 0.1.0 host, which cannot resume from a position', async () => {
    const old = await host('old');
    const query = queryOf(new BehaviorSubject(clusterOf([old.address], [[1]])));
    const watched = query.watch({ view: 'v', partition: 0, prefix: Buffer.alloc(0), after: asOffset(3) });
    const chunks = await firstValueFrom(watched.pipe(take(2), toArray()));
    expect(chunks.map(({ events, isRestart }) => [events.length, isRestart])).toEqual([
      [0, true],
      [2, undefined],
    ]);
  });

  test("deliver a watch's events and the error that ends it", async () => {
    const a = await host('a');
    const query = queryOver(a.address);
    await get(query);
    const watched = query.watch({ view: 'v', partition: 0, prefix: Buffer.alloc(0) });
    const { events, release } = await firstValueFrom(watched);
    release();
    expect(events.map((event) => event.type)).toEqual(['put', 'live']);
    await expect(firstValueFrom(watched.pipe(toArray()))).rejects.toMatchObject({ code: 'shutting-down' });
  });

  test('read the archive', async () => {
    const query = queryOver((await host('one')).address);
    const request = {
      view: 'v',
      key: Buffer.from('old'),
      from: null,
      to: asLogTime(9),
      limit: 5,
      cursor: null,
    };
    const { entries, cursor } = await query.archive(request);
    expect(entries).toEqual([
      expect.objectContaining({ key: Buffer.from('old'), partition: 2, expiresAt: 7, archivedAt: 8, evicted: true }),
    ]);
    expect(cursor).toBe('after 5');
  });

  test('go to a node that hosts the partition, also after it has moved', async () => {
    const addresses = [(await host('a')).address, (await host('b')).address, (await host('c')).address];
    const changes = new BehaviorSubject(clusterOf(addresses, [[1], [2]]));
    const query = queryOf(changes);
    expect([await get(query), await get(query, 5000, 1)]).toEqual(['a', 'b']);
    changes.next(clusterOf(addresses, [[3], [2]]));
    expect([await get(query), await get(query, 5000, 1)]).toEqual(['c', 'b']);
  });

  test('report the health of a projection that this gateway has never read', async () => {
    const waiting = { view: 'totals@2', partition: 0, restoring: null, problem: 'it waits' };
    const views = {
      upkeep: { health: async () => [waiting] },
      projections: async () => [{ view: 'totals', topic: 'v' }],
    } as unknown as LocalViews;
    const query = queryOf(new BehaviorSubject(clusterOf(['127.0.0.1:1'], [[1]])), { node: asNodeId(1), views });
    expect(await query.upkeep.health({ view: null })).toEqual([waiting]);
  });

  test('are served locally if this process hosts the partition and is not behind', async () => {
    const localHost = { isReady: true, refuses: false };
    const entry = { value: Buffer.from('here') };
    const views = {
      isReady: () => localHost.isReady,
      get: async () => {
        if (localHost.refuses) throw new TidelineError('not-ready', 'it moves away');
        return { entry, position };
      },
      getNow: () => ({ entry, position }),
    } as unknown as LocalViews;
    const cluster = clusterOf(['127.0.0.1:1', (await host('b')).address], [[1, 2], [2], [1]]);
    const query = queryOf(new BehaviorSubject(cluster), { node: asNodeId(1), views });
    expect(await get(query)).toBe('here');
    localHost.isReady = false;
    // This loop waits for the connection to the other host.
    while ((await get(query)) === 'here') await new Promise(setImmediate);
    expect(await get(query)).toBe('b');
    localHost.isReady = localHost.refuses = true;
    expect(await get(query)).toBe('b');
    // No other host has this partition.
    await expect(get(query, 5000, 2)).rejects.toMatchObject({ code: 'not-ready', message: 'it moves away' });
    const stale = { view: 'v', partition: 0, key: Buffer.from('k'), at: { offset: asOffset(0), time: null } };
    expect(query.getNow(stale)).not.toBeNull();
    localHost.isReady = false;
    expect(query.getNow(stale)).toBeNull();
  });

  test('of a projection pass over hosts that lack it or have halted, and never call it unknown', async () => {
    const hosts = [await host('a'), await host('b'), await host('c')];
    const views = {
      isReady: () => false,
      projections: async () => [{ view: 'p', topic: 'v' }],
    } as unknown as LocalViews;
    const cluster = clusterOf(
      hosts.map(({ address }) => address),
      [[1, 2, 3]],
    );
    const query = queryOf(new BehaviorSubject(cluster), { node: asNodeId(4), views });
    const at = { offset: asOffset(5), time: null };
    const read = () => query.get({ view: 'p', partition: 0, key: Buffer.from('k'), at, timeoutMs: 60_000 });
    const unknown = new TidelineError('unknown-view', 'no view named p');
    [hosts[0].reject, hosts[1].reject] = [unknown, new TidelineError('view-halted', 'a bug')];
    expect(String((await read()).entry?.value)).toBe('c');
    hosts[2].reject = unknown;
    await expect(read()).rejects.toMatchObject({ code: 'view-halted' });
    hosts[1].reject = unknown;
    await expect(read()).rejects.toMatchObject({ code: 'not-ready', message: expect.stringContaining('same --views') });
  });

  test('are monotonic across hosts, also for stale reads', async () => {
    const hosts = [await host('a'), await host('b')];
    const addresses = hosts.map(({ address }) => address);
    const changes = new BehaviorSubject(clusterOf(addresses, [[1]]));
    const query = queryOf(changes);
    const stale = { offset: asOffset(0), time: null };
    const read = () => query.get({ view: 'v', partition: 0, key: Buffer.from('k'), at: stale, timeoutMs: 5000 });
    await read();
    changes.next(clusterOf(addresses, [[2]]));
    await read();
    expect(hosts.map(({ awaitedOffsets }) => awaitedOffsets)).toEqual([[0], [5]]);
  });
});
