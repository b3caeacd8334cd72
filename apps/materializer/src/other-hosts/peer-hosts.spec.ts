import { afterEach, describe, expect, test } from '@jest/globals';
import { SeededRng, SLOTS, TidelineError, asOffset, asPartitionId, hashKey, slotOf } from '#kernel';
import type { Listener } from '#net';
import { encodeBatch, encodeOp, type RecordInput } from '#wire';
import { MemoryCommandLog, VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { MemoryNetwork } from '../../../../libs/net/src/testing/index.js';
import { MemoryFileSystem } from '../../../../libs/storage/src/testing/index.js';
import { bytesInMemory } from '../../../../libs/maps/src/testing/index.js';
import type { DigestMismatch } from '../host-events.js';
import type { HostedPartition } from '../partition/hosted-partition.js';
import { PeerHosts } from './peer-hosts.js';
import { serveViewQuery } from '../serve-view-query.js';
import { SnapshotStore } from '../snapshots/snapshot-store.js';
import { ViewHost } from '../view-host.js';

const VIEW = 'carts';
const TARGET = { topic: VIEW, partition: 0 };
const DIGEST_MS = 1_000;
const HOUR = 3_600_000;

const cleanups: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  for (const close of cleanups.splice(0).toReversed()) await close();
});

interface Host {
  readonly name: string;
  readonly views: ViewHost;
  readonly fileSystem: MemoryFileSystem;
  readonly reports: string[];
  readonly mismatches: DigestMismatch[];
  /** Ends the host as a crash would: nothing is written. */
  crash(): Promise<void>;
}

/** Sets up a log and a network on which hosts of the same view can be started. */
const start = async (settings: { readonly view?: { readonly maxEntries?: number } } = {}) => {
  const time = new VirtualTime();
  const log = new MemoryCommandLog({
    topics: [{ name: VIEW, ...(settings.view && { view: settings.view }) }],
    clock: time,
    scheduler: time,
  });
  cleanups.push(() => log.close());
  await time.until(log.topic(VIEW));
  const network = new MemoryNetwork({ clock: time, scheduler: time, rng: new SeededRng(5) });
  const disks = new Map<string, { fileSystem: MemoryFileSystem }>();
  const names = ['one', 'two', 'three'];
  const addressOf = (name: string): string => `${name}:7420`;

  const host = async (name: string, options: { readonly settle?: boolean } = {}): Promise<Host> => {
    const disk = disks.get(name) ?? {
      fileSystem: new MemoryFileSystem(time),
    };
    disks.set(name, disk);
    const reports: string[] = [];
    const mismatches: DigestMismatch[] = [];
    const store = new SnapshotStore({
      ...disk,
      directory: '/snapshots',
      host: addressOf(name),
      kept: 2,
      clock: time,
      scheduler: time,
      report: (message) => reports.push(message),
    });
    const transport = network.transport(name);
    const peers = new PeerHosts({
      transport,
      clock: time,
      scheduler: time,
      rng: new SeededRng(7),
      own: store.host,
      host: store.host,
    });
    peers.follow(names.map(addressOf));
    const views = new ViewHost({
      ...log.ports,
      clock: time,
      scheduler: time,
      snapshots: { store, peers, intervalMs: HOUR, digestIntervalMs: DIGEST_MS },
    });
    views.events.subscribe((event) => {
      if (event.type === 'snapshot-failed') reports.push(event.error.message);
      if (event.type === 'mismatch') mismatches.push(event);
    });
    const hello = { nodeId: 0, clusterId: '', service: 'view', software: 'spec', addresses: {} };
    const listening = transport.listen({ host: name, port: 7420 }, hello, serveViewQuery(views));
    const listener: Listener = await time.until(listening);
    const crash = async (): Promise<void> => {
      views.close();
      await time.until(listener.close());
    };
    cleanups.push(() => views.close());
    if (options.settle !== false) await time.advance(1500);
    return { name, views, fileSystem: disk.fileSystem, reports, mismatches, crash };
  };

  const append = async (...records: RecordInput[]): Promise<number> => {
    const batch = encodeBatch(records, { createTime: 1 });
    return (await time.until(log.append(TARGET, batch))).lastOffset;
  };
  const fill = async (from: number, count: number): Promise<void> => {
    for (let n = from; n < from + count; n += 100) {
      await append(
        ...Array.from({ length: 100 }, (_, i) => ({
          key: Buffer.from(`k${(n + i) % 700}`),
          value: Buffer.from(`${n + i}`),
        })),
        { key: Buffer.from(`count-${n % 9}`), op: encodeOp('incr', []) },
      );
    }
    await time.advance(10);
  };
  const get = async ({ views }: Host, key: string): Promise<string | null> => {
    const at = { offset: asOffset(0), time: null };
    const { entry } = await time.until(
      views.reader.get({ view: VIEW, partition: 0, key: Buffer.from(key), at, timeoutMs: 1000 }),
    );
    return entry === null ? null : String(entry.value);
  };
  const stats = async ({ views }: Host) => (await views.reader.stats())[0].partitions[0];
  return { time, log, network, host, append, fill, get, stats, disks };
};

type World = Awaited<ReturnType<typeof start>>;

/** The first partition of a host, for a test that damages its memory. */
const firstPartition = ({ views }: Host): HostedPartition => views.hosted.get(VIEW)!.partitions[0]!;

const slotOfKey = (key: string): number => slotOf(hashKey(Buffer.from(key)));

/** Simulates a record that was corrupted before it was applied: the value and the digest both change. */
const misapply = (host: Host, key: string): void => {
  const { view } = firstPartition(host);
  const { slots } = (view as unknown as { state: { slots: { digestA: number; removedA: number }[] } }).state;
  bytesInMemory(view, Buffer.from(key)).value[0] ^= 1;
  const slot = slots[slotOfKey(key)];
  slot.digestA = (slot.digestA + 0x55) | 0;
  slot.removedA = (slot.removedA + 0x55) | 0;
};

/** Flips a bit of the entry's offset in memory, and leaves the digest unchanged. */
const damage = (host: Host, key: string): void => {
  // The offset follows the flags byte.
  bytesInMemory(firstPartition(host).view, Buffer.from(key)).whole[1] ^= 1;
};

const summaryOf = async ({ stats }: World, host: Host): Promise<unknown> => {
  const { digest, entries, offset } = await stats(host);
  return { digest, entries, offset };
};

describe('a host that starts', () => {
  test("fetches another host's snapshot if it has none, and reports the source and offset", async () => {
    const world = await start();
    const { time, host, fill, log } = world;
    const one = await host('one');
    await fill(0, 3000);
    await time.until(one.views.upkeep.createSnapshots({ view: VIEW, partition: null }));
    await fill(3000, 200);
    const tails: number[] = [];
    const { tail } = log;
    log.tail = (target, from, options) => {
      tails.push(from);
      return tail.call(log, target, from, options);
    };
    const two = await host('two', { settle: false });
    expect(two.views.hosted.health).toEqual([]);
    const seen = new Set<string>();
    for (let n = 0; n < 400; n++) {
      await time.advance(n < 200 ? 1 : 5);
      for (const { restoring } of two.views.hosted.health) {
        if (restoring) seen.add(`${restoring.phase} ${restoring.source}`);
      }
    }
    const [{ offset }] = await time.until(
      one.views.upkeep.snapshots({ view: VIEW, partition: null, everywhere: false }),
    );
    expect(tails).toEqual([offset + 1]);
    expect([...seen].some((text) => text.includes(`snapshot at offset ${offset} on one:7420`))).toBe(true);
    expect(await summaryOf(world, two)).toEqual(await summaryOf(world, one));
    expect(two.views.hosted.health).toEqual([]);
  });

  test('writes a snapshot of its own although the log ends at the fetched one, since a move waits for that', async () => {
    const { time, host, fill } = await start();
    const one = await host('one');
    await fill(0, 100);
    const [{ offset }] = await time.until(one.views.upkeep.createSnapshots({ view: VIEW, partition: null }));
    const two = await host('two');
    const own = await time.until(two.views.upkeep.snapshots({ view: VIEW, partition: null, everywhere: false }));
    expect(own).toMatchObject([{ host: 'two:7420', offset }]);
  });

  test("uses its own snapshot if it is recent enough, and otherwise another host's newer one", async () => {
    const world = await start();
    const { time, host, fill, log } = world;
    const one = await host('one');
    const two = await host('two');
    await fill(0, 2000);
    for (const each of [one, two]) await time.until(each.views.upkeep.createSnapshots({ view: VIEW, partition: null }));
    await two.crash();
    // The view is not served before the leader has reported the log's end, which leaves time to inspect it.
    const { barrier } = log;
    const noLeader = () => Promise.reject(new TidelineError('no-leader', 'not yet'));
    log.barrier = noLeader;
    const restarted = await host('two', { settle: false });
    const sources = new Set<string>();
    const collectSources = async (each: Host): Promise<void> => {
      for (let n = 0; n < 300; n++) {
        await time.advance(5);
        for (const { restoring } of each.views.hosted.health) if (restoring) sources.add(restoring.source);
      }
    };
    await collectSources(restarted);
    log.barrier = barrier;
    await collectSources(restarted);
    expect(restarted.views.hosted.health).toEqual([]);
    expect([...sources]).toEqual([expect.stringContaining('on this host')]);
    await restarted.crash();
    await fill(2000, 9000);
    await time.until(one.views.upkeep.createSnapshots({ view: VIEW, partition: null }));
    sources.clear();
    log.barrier = noLeader;
    const third = await host('two', { settle: false });
    await collectSources(third);
    log.barrier = barrier;
    await collectSources(third);
    expect([...sources][0]).toContain('on one:7420');
    expect(await summaryOf(world, third)).toEqual(await summaryOf(world, one));
  });

  test('still builds the view if the connection to the other host is cut', async () => {
    const world = await start();
    const { time, host, fill, network } = world;
    const one = await host('one');
    await fill(0, 3000);
    await time.until(one.views.upkeep.createSnapshots({ view: VIEW, partition: null }));
    const two = await host('two', { settle: false });
    network.cut('one', 'two');
    await time.advance(30_000);
    expect(await summaryOf(world, two)).toEqual(await summaryOf(world, one));
    expect(two.views.hosted.health).toEqual([]);
  });

  test("uses another host's snapshot at once, even while fetches of the trimmed log hang", async () => {
    const world = await start();
    const { time, host, fill, log } = world;
    const one = await host('one');
    await fill(0, 3000);
    await time.until(one.views.upkeep.createSnapshots({ view: VIEW, partition: null }));
    log.cluster.log(VIEW, 0).trimBefore(asOffset(1000));
    await time.until(log.refresh());
    const { fetch } = log;
    log.fetch = async (target, from, options) => {
      // A replica that is down may still have what the others have trimmed.
      if (from < 1000) await new Promise<void>((resolve) => time.after(10_000, resolve));
      return fetch.call(log, target, from, options);
    };
    const two = await host('two', { settle: false });
    await time.advance(2000);
    expect(two.views.hosted.health).toEqual([]);
    expect(await summaryOf(world, two)).toEqual(await summaryOf(world, one));
  });

  test('reports that it cannot build the view from a trimmed log until another host is up', async () => {
    const world = await start();
    const { time, host, fill, log, get } = world;
    const one = await host('one');
    await fill(0, 3000);
    await time.until(one.views.upkeep.createSnapshots({ view: VIEW, partition: null }));
    const [{ offset }] = await time.until(
      one.views.upkeep.snapshots({ view: VIEW, partition: null, everywhere: false }),
    );
    await fill(3000, 100);
    await one.crash();
    log.cluster.log(VIEW, 0).trimBefore(asOffset(offset - 100));
    await time.until(log.refresh());
    const two = await host('two', { settle: false });
    await time.advance(5000);
    expect(two.views.hosted.health).toEqual([
      expect.objectContaining({
        restoring: null,
        problem: expect.stringMatching(/cannot be built: its log begins at offset \d+/),
      }),
    ]);
    await expect(get(two, 'k1')).rejects.toMatchObject({
      code: 'not-ready',
      message: expect.stringContaining('log begins at'),
    });
    await host('one');
    await time.advance(10_000);
    expect(two.views.hosted.health).toEqual([]);
    expect(await get(two, 'k1')).not.toBeNull();
  });
});

/** Starts three hosts, each with a snapshot and records after it. */
const threeWithSnapshots = async ({ time, host, fill }: World): Promise<Host[]> => {
  const hosts = [await host('one'), await host('two'), await host('three')];
  await fill(0, 2000);
  for (const { views } of hosts) await time.until(views.upkeep.createSnapshots({ view: VIEW, partition: null }));
  await fill(2000, 500);
  return hosts;
};

describe('on a digest mismatch', () => {
  test('the minority host of three stops serving the partition and rebuilds it', async () => {
    const world = await start();
    const { time, get } = world;
    const hosts = await threeWithSnapshots(world);
    const correctValue = await get(hosts[0], 'k7');
    misapply(hosts[2], 'k7');
    expect(await get(hosts[2], 'k7')).not.toBe(correctValue);
    const answers = new Set<string | null>();
    let refused = 0;
    for (let n = 0; n < 600; n++) {
      await time.advance(5);
      if (hosts[2].mismatches.length === 0) continue;
      await get(hosts[2], 'k7').then(
        (value) => answers.add(value),
        (error: { code: string }) => {
          expect(error.code).toBe('not-ready');
          refused++;
        },
      );
    }
    expect(hosts[2].mismatches).toEqual([
      expect.objectContaining({ view: VIEW, partition: 0, hosts: 3, verdict: 'minority' }),
    ]);
    expect(refused).toBeGreaterThan(0);
    expect([...answers]).toEqual([correctValue]);
    expect(await summaryOf(world, hosts[2])).toEqual(await summaryOf(world, hosts[0]));
    expect(hosts[2].views.hosted.health).toEqual([]);
    for (const each of hosts.slice(0, 2)) {
      // The other hosts report `majority` if they compared before the third withdrew its view.
      expect(each.mismatches.filter(({ verdict }) => verdict !== 'majority')).toEqual([]);
      expect(each.views.hosted.health).toEqual([]);
    }
  });

  test('the view is not rebuilt from a snapshot that contains the error', async () => {
    const world = await start();
    const { time, host, fill, get } = world;
    const one = await host('one');
    const two = await host('two');
    const three = await host('three');
    await fill(0, 1000);
    misapply(three, 'k7');
    await time.until(three.views.upkeep.createSnapshots({ view: VIEW, partition: null }));
    await fill(1000, 500);
    await time.advance(10_000);
    expect(three.mismatches.at(-1)).toMatchObject({ verdict: 'minority' });
    expect(await get(three, 'k7')).toBe(await get(one, 'k7'));
    expect(await summaryOf(world, three)).toEqual(await summaryOf(world, two));
  });

  test('the one of two hosts whose memory is damaged detects it, and the other keeps serving', async () => {
    const world = await start();
    const { time, host, fill, get } = world;
    const one = await host('one');
    const two = await host('two');
    await fill(0, 1500);
    const correctValue = await get(one, 'k7');
    damage(two, 'k7');
    // The digest that the other host receives is damaged, too.
    const { slots } = (firstPartition(two).view as unknown as { state: { slots: { digestA: number }[] } }).state;
    slots[slotOfKey('k7')].digestA ^= 1;
    for (let n = 0; n < 100; n++) {
      await time.advance(100);
      expect(await get(one, 'k7')).toBe(correctValue);
    }
    expect(one.mismatches).toEqual([]);
    expect(two.mismatches).toEqual([expect.objectContaining({ verdict: 'memory' })]);
    expect(await get(two, 'k7')).toBe(correctValue);
    expect(await summaryOf(world, two)).toEqual(await summaryOf(world, one));
  });

  test('two hosts with intact memory are undecided, and rebuild from the log while the old view serves', async () => {
    const world = await start();
    const { time, host, fill, get } = world;
    const one = await host('one');
    const two = await host('two');
    await fill(0, 1500);
    const correctValue = await get(one, 'k7');
    misapply(two, 'k7');
    for (let n = 0; n < 100; n++) {
      await time.advance(100);
      expect(await get(one, 'k7')).toBe(correctValue);
      expect(await get(two, 'k7')).not.toBeNull();
    }
    expect(two.mismatches).toEqual([expect.objectContaining({ hosts: 2, verdict: 'undecided' })]);
    for (const each of [one, two]) {
      expect(each.mismatches.filter(({ verdict }) => verdict !== 'undecided')).toEqual([]);
      expect(await get(each, 'k7')).toBe(correctValue);
      expect(each.views.hosted.health).toEqual([]);
    }
    expect(await summaryOf(world, one)).toEqual(await summaryOf(world, two));
  });

  test('the minority host is found while appends continue', async () => {
    const world = await start();
    const { time, host, fill } = world;
    const hosts = [await host('one'), await host('two'), await host('three')];
    await fill(0, 500);
    misapply(hosts[1], 'k7');
    for (let n = 0; n < 60; n++) {
      await fill(500 + n * 300, 300);
      await time.advance(100);
    }
    expect(hosts[1].mismatches.some(({ verdict }) => verdict === 'minority')).toBe(true);
    await time.advance(10_000);
    expect(await summaryOf(world, hosts[1])).toEqual(await summaryOf(world, hosts[0]));
  });

  test('a view with an entry limit is rebuilt too', async () => {
    const world = await start({ view: { maxEntries: 100_000 } });
    const { time, host, fill } = world;
    const hosts = [await host('one'), await host('two'), await host('three')];
    await fill(0, 1500);
    misapply(hosts[0], 'k7');
    await time.advance(15_000);
    expect(hosts[0].mismatches[0]).toMatchObject({ verdict: 'minority' });
    expect(await summaryOf(world, hosts[0])).toEqual(await summaryOf(world, hosts[1]));
  });

  test('a single host detects and repairs its damaged memory without any peer', async () => {
    const world = await start();
    const { time, host, fill, get } = world;
    const one = await host('one');
    await fill(0, 700);
    const { view } = firstPartition(one);
    const before = view.get(Buffer.from('k7'), view.logTime)!.offset;
    damage(one, 'k7');
    expect(view.get(Buffer.from('k7'), view.logTime)!.offset).not.toBe(before);
    await time.advance(SLOTS * 100 + 5000);
    expect(one.mismatches).toEqual([expect.objectContaining({ verdict: 'memory' })]);
    expect(firstPartition(one).view.get(Buffer.from('k7'), view.logTime)!.offset).toBe(before);
    expect(await get(one, 'k7')).toBe('7');
  });
});

describe('an operator', () => {
  test('can create snapshots, list those of all hosts, and restore a view from one', async () => {
    const world = await start();
    const { time, host, fill } = world;
    const one = await host('one');
    const two = await host('two');
    await fill(0, 1000);
    const [created] = await time.until(one.views.upkeep.createSnapshots({ view: VIEW, partition: 0 }));
    expect(created).toMatchObject({ host: 'one:7420', view: VIEW, partition: 0, verified: true });
    expect(created.slots).toBeGreaterThan(200);
    await fill(1000, 100);
    const [newer] = await time.until(two.views.upkeep.createSnapshots({ view: VIEW, partition: null }));
    const all = await time.until(one.views.upkeep.snapshots({ view: VIEW, partition: null, everywhere: true }));
    expect(all.map((info) => [info.host, info.offset])).toEqual([
      ['two:7420', newer.offset],
      ['one:7420', created.offset],
    ]);
    const before = await summaryOf(world, one);
    const restored = one.views.upkeep.restoreSnapshots({ view: VIEW, partition: null, offset: created.offset });
    expect(await time.until(restored)).toEqual([
      { partition: 0, source: `snapshot at offset ${created.offset} on this host`, offset: created.offset },
    ]);
    await time.advance(100);
    expect(await summaryOf(world, one)).toEqual(before);
    await expect(
      time.until(one.views.upkeep.restoreSnapshots({ view: VIEW, partition: null, offset: asOffset(5) })),
    ).rejects.toMatchObject({ code: 'not-found' });
    await expect(
      time.until(one.views.upkeep.createSnapshots({ view: VIEW, partition: asPartitionId(7) })),
    ).rejects.toMatchObject({ code: 'unknown-partition' });
    await expect(
      time.until(one.views.upkeep.createSnapshots({ view: 'nowhere', partition: null })),
    ).rejects.toMatchObject({ code: 'unknown-view' });
  });
});
