import { describe, expect, jest, test } from '@jest/globals';
import { NEVER } from 'rxjs';
import { z } from 'zod';
import { partitionKeyOf } from '#command-log';
import { LEVEL_OF, NO_OFFSET, THIS_PROGRAM, partitionOf, revealed, toTidelineError } from '#kernel';
import { DeclaredTopics, count, max, noteCodeKey, sum, table, topic, viewDefinitionOf } from '#views';
import type { AnyDerivedView, CodeVariables, DeclaredTopic, DerivedDefinition } from '#views';
import { encodeBatch, type RecordInput } from '#wire';
import { MemoryCommandLog, VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { cleanups } from '../../../../libs/kernel/src/testing/index.js';
import { MemoryFileSystem } from '../../../../libs/storage/src/testing/index.js';
import { roundMarker, sampleRound } from '../../../../libs/wire/src/testing/index.js';
import { startText } from '../host-events.js';
import { CacheFolder } from '../snapshots/cache-folder.js';
import { SnapshotStore } from '../snapshots/snapshot-store.js';
import { ViewHost } from '../view-host.js';

interface Order {
  readonly name: string;
  readonly cents: number;
}

const ROUND_MS = 60_000;
const RESUMED = 'resumed from the cache';
let calls = 0;

/** Gives a view the key that a file of `--views` would. */
const keyed = <View extends AnyDerivedView>(view: View, code = 'first'): View => {
  noteCodeKey(view.step, { parts: { 'its code': code } });
  return view;
};

const totalBy = (centsOf = ({ cents }: Order) => cents, code?: string) =>
  keyed(
    table<Order>('orders')
      .aggregate({ rows: count(), cents: sum((row) => (calls++, centsOf(row))), last: max(({ name }) => name) })
      .view({ name: 'total', version: 1 }),
    code,
  );

const recordOf = (n: number, value: Partial<Order> | null = {}, ttlMs?: number): RecordInput => ({
  key: Buffer.from(`k${n}`),
  value: value && Buffer.from(JSON.stringify({ name: `name ${n}`, cents: 1, ...value })),
  ...(ttlMs !== undefined && { ttlMs }),
});
const range = (length: number, from = 0): number[] => Array.from({ length }, (_, i) => from + i);
const partitionOfRecord = ({ key }: RecordInput): number => partitionOf(key!, 2);

/** A node with a topic of two partitions. Its log, snapshots and cache outlast its hosts. */
class Node {
  readonly time = new VirtualTime();
  readonly log = new MemoryCommandLog({
    topics: [{ name: 'orders', partitions: 2 }],
    clock: this.time,
    scheduler: this.time,
  });
  readonly disk = new MemoryFileSystem(this.time);
  level = THIS_PROGRAM.level;
  memoryBytes = Infinity;
  host!: ViewHost;
  folder!: CacheFolder;
  definitions: DerivedDefinition[] = [];
  /** These lines are the reports of the present host about its cache. */
  said: string[] = [];

  constructor() {
    cleanups.push(() => this.log.close());
  }

  async start(views: readonly AnyDerivedView[], declared?: DeclaredTopic): Promise<this> {
    const { time, log, disk: fileSystem } = this;
    const report = (line: string): void => void this.said.push(line);
    const parts = { fileSystem, clock: time, scheduler: time, report };
    const store = new SnapshotStore({ ...parts, directory: '/snapshots', host: 'here', kept: 2 });
    this.folder = new CacheFolder({ ...parts, directory: '/cache', store });
    const cache = { folder: this.folder, release: '' };
    [this.said, calls] = [[], 0];
    const host = (this.host = new ViewHost({
      ...parts,
      log,
      cluster: { changes: NEVER, describe: () => ({ ...log.describe(), level: this.level }) },
      snapshots: { store, intervalMs: ROUND_MS, cache },
      declared: new DeclaredTopics(new Map(declared && [['orders', declared]])),
      memoryBytes: this.memoryBytes,
    }));
    cleanups.push(() => host.close());
    host.events.subscribe((event) => {
      if (event.type === 'started') report(`${event.view}: ${startText(event.whyBuilt)}`);
      if (event.type === 'cache-unwritten') report(`${event.view} is not stored: ${event.why}`);
    });
    this.definitions = views.map((view) => viewDefinitionOf(view) as DerivedDefinition);
    host.changeProjections(this.definitions);
    await time.advance(1500);
    return this;
  }

  async stop(): Promise<this> {
    await this.time.until(this.host.finish(2500));
    return this.kill();
  }

  kill(): this {
    this.host.close();
    return this;
  }

  async append(records: readonly RecordInput[]): Promise<this> {
    for (const partition of [0, 1]) {
      const own = records.filter((record) => partitionOfRecord(record) === partition);
      if (own.length > 0) await this.appendBatch(partition, encodeBatch(own, { createTime: 1 }));
    }
    return this;
  }

  async appendBatch(partition: number, batch: Buffer) {
    const { lastOffset } = await this.time.until(this.log.append({ topic: 'orders', partition }, batch));
    await this.time.advance(20);
    return { partitionKey: partitionKeyOf(this.log.topics[0].id, partition), offset: lastOffset };
  }

  get({ view = 'total', key = 'all', isStale = false } = {}): Promise<unknown> {
    const at = { offset: NO_OFFSET, time: null, ...(!isStale && { maxLagMs: 0 }) };
    return this.time
      .until(this.host.reader.get({ view, partition: 0, key: Buffer.from(key), at, timeoutMs: 2000 }))
      .then(
        ({ entry }) => entry && JSON.parse(entry.value.toString()),
        (error: unknown) => revealed(toTidelineError(error).message),
      );
  }

  /** The items of the topic's first index. */
  get items(): string[] {
    const items: string[] = [];
    for (const partition of [0, 1])
      this.host.hosted
        .partition('orders', partition)
        .content.fields!.all[0].items.walk('', (item) => items.push(item) > 0);
    return items;
  }

  get files(): string[] {
    return this.disk.existsSync('/cache') ? this.disk.readdirSync('/cache').map((name) => `/cache/${name}`) : [];
  }

  bytesOf(path: string): Buffer {
    const file = this.disk.openSync(path, { readOnly: true });
    const bytes = file.readSync(file.sizeSync(), 0);
    file.closeSync();
    return bytes;
  }

  replace(path: string, bytes: Buffer): void {
    const file = this.disk.openSync(path, { create: true });
    file.truncateSync(0);
    file.writeSync(bytes, 0);
    file.closeSync();
  }
}

const filled = async (views: readonly AnyDerivedView[] = [totalBy()], rows = 1000, declared?: DeclaredTopic) =>
  (await new Node().start(views, declared)).append(range(rows).map((n) => recordOf(n)));

describe('a view whose join has too many pairs for one value', () => {
  const orders = table<Order>('orders');
  const nameOf = ({ name }: Order): string => name;
  const namesakes = () =>
    keyed(
      orders
        .joinMany(orders, nameOf, nameOf, () => ++calls)
        .aggregate({ pairs: count() })
        .view({ name: 'total', version: 1, pairsMax: 1000 }),
    );
  const named = (rows: number, name?: string): RecordInput[] =>
    range(rows).map((n) => recordOf(n, name === undefined ? {} : { name }));
  const HALT = expect.stringContaining(
    'has halted: joinMany has 6,400 pairs for the value "", from 80 left and 80 right rows',
  );

  test.each([
    ['resumed', 'first', RESUMED],
    ['built', 'second', expect.stringContaining('built')],
  ])('is %s after a restart, halts again, and goes on when the rows are mended', async (_, code, start) => {
    const node = await (await (await filled([namesakes()], 100)).stop()).start([namesakes()]);
    await node.appendBatch(
      0,
      encodeBatch(
        named(200, '')
          .filter((each) => partitionOfRecord(each) === 0)
          .slice(0, 80),
        { createTime: 1 },
      ),
    );
    expect([await node.get(), await node.get({ isStale: true })]).toEqual([HALT, HALT]);
    await (await node.stop()).start([keyed(namesakes(), code)]);
    expect([node.said[0].replace('total: ', ''), await node.get(), node.host.derived.building]).toEqual([
      start,
      HALT,
      [],
    ]);
    expect(node.host.hosted.declaredProblems).toMatchObject([{ code: 'view-halted', view: 'total' }]);
    expect(node.host.derived.digests()).toEqual([]);
    await node.append(named(200));
    expect([await node.get(), node.host.hosted.declaredProblems]).toEqual([{ pairs: 200 }, []]);
  });

  test('is built again, and does not take back the pairs that it had made before it halted', async () => {
    const node = await new Node().start([namesakes()]);
    const ofFirst = (name?: string): RecordInput[] => named(200, name).filter((each) => partitionOfRecord(each) === 0);
    await node.append(ofFirst('').slice(0, 31));
    expect(await node.get()).toEqual({ pairs: 961 });
    await node.append(ofFirst('').slice(0, 80));
    expect(await node.get()).toEqual(HALT);
    calls = 0;
    const mended = node.log.append(
      { topic: 'orders', partition: 0 },
      encodeBatch(ofFirst().slice(0, 80), { createTime: 1 }),
    );
    await node.time.until(mended);
    expect([await node.get(), calls]).toEqual([{ pairs: 80 }, 80]);
  });
});

describe('a derived view', () => {
  test('is resumed after a stop without computing its rows again, and follows further changes', async () => {
    const node = await (await (await filled([totalBy()], 3000)).stop()).start([totalBy()]);
    expect([node.said, await node.get()]).toEqual([
      [`total: ${RESUMED}`],
      { rows: 3000, cents: 3000, last: 'name 999' },
    ]);
    expect(calls).toBeLessThan(1000);
    await node.append([recordOf(999, null), recordOf(1, { cents: 11 })]);
    expect(await node.get()).toEqual({ rows: 2999, cents: 3009, last: 'name 998' });
    expect((await node.host.reader.projections())[0].derived!.start).toBe(RESUMED);
  });

  test('is resumed after a kill from the last round, although a source has a newer snapshot', async () => {
    const node = await filled();
    await node.time.advance(ROUND_MS);
    await node.append([recordOf(999, null), recordOf(1, { cents: 11 })]);
    await node.time.until(node.host.upkeep.createSnapshots({ view: 'orders', partition: null }));
    await node.append([recordOf(2, { cents: 101 })]);
    await node.kill().start([totalBy()]);
    expect([node.said, await node.get()]).toEqual([
      [`total: ${RESUMED}`],
      { rows: 999, cents: 1109, last: 'name 998' },
    ]);
  });

  test('does not take back twice a row that had expired when it was stored', async () => {
    const node = await filled([totalBy()], 10);
    await node.append([recordOf(20, { cents: 500 }, 1000), recordOf(21, { cents: 70 }, 100_000)]);
    await node.time.advance(ROUND_MS);
    await node.kill().start([totalBy()]);
    await node.append([recordOf(20, { cents: 3 })]);
    expect([node.said, await node.get()]).toMatchObject([[`total: ${RESUMED}`], { rows: 12, cents: 83 }]);
    await node.time.advance(100_000);
    expect(await node.get()).toMatchObject({ rows: 11, cents: 13 });
  });

  test('is built if its code has changed, while another view is resumed', async () => {
    const other = () => keyed(table('orders').aggregate({ rows: count() }).view({ name: 'other', version: 1 }));
    const node = await (await filled([totalBy(), other()])).stop();
    await node.start([totalBy(({ name }) => (name === 'name 7' ? 8 : 1), 'second'), other()]);
    expect(node.said).toEqual(['total: built, because its code has changed', `other: ${RESUMED}`]);
    expect(await node.get()).toMatchObject({ cents: 1007 });
  });

  test('is built if its rows come out otherwise under the same key, and no function is blamed', async () => {
    const node = await (await (await filled()).stop()).start([totalBy(() => 2)]);
    expect(node.said).toEqual(['total: built, because its code gives a row another result than its file has']);
    expect(await node.get()).toMatchObject({ cents: 2000 });
    await (await node.stop()).start([totalBy(() => 2)]);
    expect(node.said).toEqual([`total: ${RESUMED}`]);
  });

  test('is built if its own index comes out otherwise under the same key', async () => {
    const indexed = (rate: number) =>
      keyed(table<Order>('orders').view({ name: 'total', version: 1, indexes: { rate: () => rate } }));
    const node = await (await (await filled([indexed(17)], 10)).stop()).start([indexed(16)]);
    expect(node.said).toEqual(['total: built, because its code gives a row another result than its file has']);
  });

  test('is built, and stays storable, if a later change meets a row that the probe has missed', async () => {
    const changed = () => totalBy(({ name }) => (name === 'name 7' ? 8 : 1));
    const node = await (await (await filled([totalBy()], 5000)).stop()).start([changed()]);
    await node.append([recordOf(7)]);
    expect(await node.get()).toMatchObject({ cents: 5007 });
    expect(node.said).toEqual([
      `total: ${RESUMED}`,
      'total: built, because a function has given an unchanged row another result',
    ]);
    await (await node.stop()).start([changed()]);
    expect(node.said).toEqual([`total: ${RESUMED}`]);
  });

  test.each<[string, (bytes: Buffer) => Buffer]>([
    ['is empty', () => Buffer.alloc(0)],
    ['lacks its end', (bytes) => bytes.subarray(0, -3)],
    ['has a wrong bit in its head', (bytes) => bytes.fill(bytes[20] ^ 1, 20, 21)],
    ['has a wrong bit in its state', (bytes) => bytes.fill(bytes[9000] ^ 1, 9000, 9001)],
    ['has zeros at its end', (bytes) => bytes.fill(0, 9000)],
  ])('is built if its file %s', async (_what, damaged) => {
    const node = await (await filled()).stop();
    node.replace(node.files[0], damaged(node.bytesOf(node.files[0])));
    await node.start([totalBy()]);
    expect(node.said).toEqual([expect.stringContaining('total: built, because its file cannot be read: ')]);
    expect(await node.get()).toMatchObject({ rows: 1000, cents: 1000 });
  });

  test.each([
    ['other records at the same offsets', 1000, 'the topic has other entries than when the cache file was written'],
    ['fewer records', 900, 'the log of a source ends before the offset of its file'],
  ])('is built if the log now has %s', async (_what, rows, why) => {
    const [first, second] = [new Node(), new Node()];
    await second.time.advance(5);
    for (const node of [first, second])
      await (await (await node.start([totalBy()])).append([recordOf(0), recordOf(1), recordOf(2)])).stop();
    await (await (await first.start([totalBy()])).append(range(1000).map((n) => recordOf(n)))).stop();
    await (await second.start([totalBy()])).append(range(rows).map((n) => recordOf(n, { cents: 2 })));
    second.kill();
    second.replace(second.files[0], first.bytesOf(first.files[0]));
    await second.start([totalBy()]);
    expect([second.said, await second.get()]).toMatchObject([
      [expect.stringContaining(why)],
      { rows, cents: 2 * rows },
    ]);
  });

  test('is built if that is quicker than applying the records that its file lacks', async () => {
    const node = await (await filled()).stop();
    await (await node.append(range(1500).map((n) => recordOf(n, { cents: 2 })))).start([totalBy()]);
    expect(node.said).toEqual(['total: built, because its file lacks 1500 records, which would take longer to apply']);
    expect(await node.get()).toMatchObject({ cents: 3000 });
  });

  test('is never stored with half a transaction, and answers stale reads with its whole rows after the start', async () => {
    const node = await filled([totalBy()], 10);
    await node.time.advance(ROUND_MS);
    const [from, to] = [0, 1].map((partition) => range(10).find((n) => partitionOfRecord(recordOf(n)) === partition)!);
    const needs = [
      await node.appendBatch(0, sampleRound(1, [recordOf(from, { cents: -4 })])),
      await node.appendBatch(1, sampleRound(1, [recordOf(to, { cents: 6 })])),
    ];
    await node.appendBatch(0, roundMarker('commit', 1, needs));
    await (await node.stop()).start([totalBy()]);
    await node.time.advance(2000);
    expect([node.said, await node.get({ isStale: true })]).toMatchObject([[`total: ${RESUMED}`], { cents: 10 }]);
    await node.appendBatch(1, roundMarker('commit', 1, needs));
    expect(await node.get()).toMatchObject({ cents: 10 });
  });

  test('keeps the rows that it leaves out, and the mistakes that have shaped its rows', async () => {
    const strict = () =>
      keyed(
        table<Order>('orders')
          .map(({ cents }) => ({ at: cents === 1 ? 1 : Buffer.alloc(cents || JSON.parse('{')) }))
          .view({ name: 'total', version: 1 }),
      );
    const node = await (await filled([strict()], 5)).append([recordOf(3, { cents: 0 }), recordOf(4, { cents: 2 })]);
    await (await (await node.append([recordOf(4, null)])).stop()).start([strict()]);
    expect([...node.definitions[0].result.boundary.mistakes]).toMatchObject([['changed', { key: null }]]);
    expect([node.said, (await node.host.reader.projections())[0].deadLetters]).toEqual([[`total: ${RESUMED}`], 1]);
    await node.append([recordOf(3)]);
    expect((await node.host.reader.projections())[0].deadLetters).toBe(0);
  });

  test('is not stored if a join keeps instances of a class', async () => {
    class Total {
      constructor(readonly cents: number) {}
    }
    const totals = table<Order>('orders')
      .aggregate({ cents: sum(({ cents }) => cents) })
      .map(({ cents }) => new Total(cents));
    const shares = table<Order>('orders').join(
      totals,
      () => 'all',
      ({ cents }, total) => cents / total.cents,
    );
    const node = await (await filled([keyed(shares.view({ name: 'total', version: 1 }))], 4)).stop();
    expect([node.said.at(-1), node.files]).toEqual([
      'total is not stored: a step keeps a row with an instance of a class',
      [],
    ]);
  });

  test('has no file without a key, and loses its file when it is no longer declared', async () => {
    const node = await (await filled()).stop();
    await node.start([]);
    expect(node.files).toEqual([]);
    await (
      await node.kill().start([table('orders').aggregate({ rows: count() }).view({ name: 'total', version: 1 })])
    ).stop();
    expect([node.said, node.files]).toEqual([['total: built, because no file of --views exports view total'], []]);
  });
});

const ordersWith = (fallback: string, code = fallback) => {
  const value = z.object({ name: z.string().default(fallback), cents: z.number().refine(() => ++calls) });
  const orders = topic('orders', { value, by: [['name']] });
  noteCodeKey(orders, { parts: { 'its code': code } });
  return orders;
};

describe('the indexes of a topic', () => {
  test('are resumed after a kill, and equal those of a build', async () => {
    const node = await filled([], 1000, ordersWith('none'));
    await node.time.advance(ROUND_MS);
    await node.append([recordOf(1, null), recordOf(2, { name: 'other' })]);
    const { items } = node;
    await node.kill().start([], ordersWith('none'));
    expect([node.said, node.items]).toEqual([[`orders: ${RESUMED}`, `orders: ${RESUMED}`], items]);
    expect(calls).toBeLessThan(200);
    expect((await node.host.reader.stats())[0].indexesStart).toBe(RESUMED);
  });

  test('are stored soon after a release has added them, although the topic is idle', async () => {
    const node = await (await (await filled([], 2200)).stop()).start([], ordersWith('none'));
    await node.time.advance(10_000);
    await node.kill().start([], ordersWith('none'));
    expect(node.said).toEqual([`orders: ${RESUMED}`, `orders: ${RESUMED}`]);
  });

  test.each([
    ['its code has changed', ordersWith('new')],
    ['its code gives a row other values than its file has', ordersWith('new', 'old')],
  ])('are built if %s', async (why, changed) => {
    const node = await new Node().start([], ordersWith('old'));
    await (await node.append(range(10).map((n) => recordOf(n, { name: undefined as never })))).stop();
    await node.start([], changed);
    expect(new Set(node.said)).toEqual(new Set([`orders: built, because ${why}`]));
    expect(node.items.filter((item) => item.includes('new'))).toHaveLength(10);
  });
});

describe('a variable of the environment that only an earlier process has read', () => {
  /** Starts a process with this rate, whose code has read the variables in `read`. */
  const startWith = (node: Node, rate: string, read: string[]): Promise<Node> => {
    const variables: CodeVariables = {
      hashes: (further) => Object.fromEntries([...read, ...further].map((name) => [name, name === 'RATE' ? rate : ''])),
      describe: (name) => `the environment variable ${name}`,
    };
    const view = totalBy();
    const orders = ordersWith('none');
    for (const each of [view.step, orders]) noteCodeKey(each, { parts: {}, variables });
    return node.start([view], orders);
  };

  test('still counts for a view and for indexes that were resumed and stored again', async () => {
    const node = await startWith(new Node(), '16', ['RATE']);
    await (await node.append(range(10).map((n) => recordOf(n)))).stop();
    await startWith(node, '16', ['OTHER']);
    expect(new Set(node.said)).toEqual(new Set([`total: ${RESUMED}`, `orders: ${RESUMED}`]));
    await (await node.append(range(10, 10).map((n) => recordOf(n)))).stop();
    await startWith(node, '17', []);
    const built = 'built, because the environment variable RATE has changed';
    expect(new Set(node.said)).toEqual(new Set([`total: ${built}`, `orders: ${built}`]));
  });
});

/** Lets each cache file be opened for reading only so many times. */
const failingOpenings = ({ disk }: Node, error: Error, goodOpenings: number) => {
  const open = disk.openSync.bind(disk);
  const opened: string[] = [];
  return jest.spyOn(disk, 'openSync').mockImplementation((path, options) => {
    if (!path.startsWith('/cache/') || !options.readOnly) return open(path, options);
    if (opened.filter((each) => each === path).length >= goodOpenings) throw error;
    opened.push(path);
    return open(path, options);
  });
};

describe('the cache', () => {
  test('has no deleted value once all snapshots lack it', async () => {
    const node = await filled([totalBy()], 1000, ordersWith('none'));
    const holders = (): string[] => node.files.filter((path) => node.bytesOf(path).includes('secret'));
    await node.append([recordOf(5, { name: 'name 5 secret' })]);
    await node.time.advance(ROUND_MS);
    expect(holders()).toHaveLength(2);
    await node.append([recordOf(5, null)]);
    await node.time.advance(ROUND_MS);
    await node.append([recordOf(5)]);
    await node.time.advance(ROUND_MS);
    expect([holders(), node.files.length]).toEqual([[], 4]);
  });

  test('delays a round of snapshots by half a minute at most', async () => {
    const node = await filled([totalBy()], 10);
    node.folder.write = () => new Promise(() => undefined);
    await node.time.advance(ROUND_MS);
    const { source } = node.host.hosted.partition('orders', 0);
    const before = node.folder.newestSnapshotOf(source);
    await (await node.append(range(10).map((n) => recordOf(n)))).time.advance(ROUND_MS + 20_000);
    expect(node.folder.newestSnapshotOf(source)).toBe(before);
    await node.time.advance(10_000);
    expect(node.folder.newestSnapshotOf(source)).toBeGreaterThan(before);
  });

  test('is written again after it was deleted under a running node', async () => {
    const node = await filled();
    await node.time.advance(ROUND_MS);
    for (const path of node.files) node.disk.unlinkSync(path);
    node.disk.rmdirSync('/cache');
    await (await node.stop()).start([totalBy()]);
    expect(node.said).toEqual([`total: ${RESUMED}`]);
  });

  test('reports a file that it cannot delete, until that has worked', async () => {
    const node = await (await filled()).stop();
    const unlink = jest
      .spyOn(node.disk, 'unlink')
      .mockImplementation((_path, done) => done(new Error('it is read-only')));
    await node.start([]);
    expect(node.folder.problem).toContain('.view cannot be deleted: it is read-only. The file may hold erased values');
    unlink.mockRestore();
    await node.time.advance(5000);
    expect([node.folder.problem, node.files]).toEqual([null, []]);
  });

  describe.each([
    ['EIO', Object.assign(new Error('EIO: i/o error'), { code: 'EIO' })],
    ['EACCES', Object.assign(new Error('EACCES: permission denied'), { code: 'EACCES' })],
    ['EMFILE', Object.assign(new Error('EMFILE: too many open files'), { code: 'EMFILE' })],
    ['a lack of memory', new RangeError('Array buffer allocation failed')],
  ])('keeps its files through %s', (_name, error) => {
    // A start opens each file once for its head, and once more for its state.
    test.each([
      ['heads', 0],
      ['states', 1],
    ])('while their %s are read, and the next start resumes from them', async (_what, goodOpenings) => {
      const node = await (await filled([totalBy()], 10, ordersWith('none'))).stop();
      // At this level no file is written, so the last start can only have read the first ones.
      node.level = LEVEL_OF.viewCache - 1;
      const openings = failingOpenings(node, error, goodOpenings);
      await node.start([totalBy()], ordersWith('none'));
      const built = expect.stringContaining(`built, because its file cannot be read: ${error.message}`);
      expect([node.said, await node.get()]).toMatchObject([[built, built, built], { rows: 10 }]);
      openings.mockRestore();
      await node.kill().start([totalBy()], ordersWith('none'));
      expect(node.said).toEqual([`orders: ${RESUMED}`, `orders: ${RESUMED}`, `total: ${RESUMED}`]);
    });
  });

  test('keeps the file of a view that halts for a lack of memory', async () => {
    const node = await (await filled([totalBy()], 5000)).stop();
    await node.start([totalBy()]);
    node.memoryBytes = node.host.memory.bytes / 2;
    await node.kill().start([totalBy()]);
    expect(await node.get()).toContain('halted');
    node.memoryBytes = Infinity;
    await node.kill().start([totalBy()]);
    expect(node.said).toEqual([`total: ${RESUMED}`]);
  });

  test('replaces a file whose state it could not read, although its sources are idle', async () => {
    const node = await (await filled([totalBy()], 10)).stop();
    const openings = failingOpenings(node, new Error('EIO'), 1);
    const rename = jest.spyOn(node.disk, 'renameSync');
    await node.start([totalBy()]);
    expect(rename.mock.calls.map(([, to]) => to)).toContain(node.files[0]);
    for (const spy of [openings, rename]) spy.mockRestore();
  });

  test('reports a file whose head it cannot read, and deletes it once that shows it to be outdated', async () => {
    const node = await (await filled([], 10, ordersWith('none'))).stop();
    const before = node.files;
    const openings = failingOpenings(node, new Error('EIO'), 0);
    await node.start([]);
    for (let round = 0; round < 2; round++)
      await (await node.append(range(10).map((n) => recordOf(n)))).time.advance(ROUND_MS);
    expect(node.folder.problem).toContain('.indexes cannot be read: EIO. The file may hold erased values');
    expect(node.files).toEqual(before);
    openings.mockRestore();
    await node.time.advance(5000);
    expect([node.folder.problem, node.files]).toEqual([null, []]);
  });

  test('gives way on a nearly full disk', async () => {
    const node = await filled();
    await node.time.advance(ROUND_MS);
    node.disk.freeBytes = 2 ** 30;
    await node.time.advance(ROUND_MS);
    expect([node.said.at(-1), node.files]).toEqual(['total is not stored: the disk is nearly full', []]);
  });

  test('gives up a write at the limit of memory, and halts no view', async () => {
    const named = () =>
      keyed(
        table<Order>('orders')
          .groupBy(({ name }) => ({ name }))
          .aggregate({ rows: count() })
          .view({ name: 'total', version: 1 }),
      );
    const node = await filled([named()], 5000);
    node.memoryBytes = node.host.memory.bytes + 50_000;
    await (await node.kill().start([named()])).time.advance(ROUND_MS);
    expect([node.said.at(-1), node.files]).toEqual([
      'total is not stored: its copies would have exceeded --memory',
      [],
    ]);
    expect(await node.get({ key: 'name 1' })).toEqual({ name: 'name 1', rows: 1 });
  });

  test('stays empty while a node could go back to a release that would not delete its files', async () => {
    const node = new Node();
    node.level = LEVEL_OF.viewCache - 1;
    await (await (await node.start([totalBy()], ordersWith('none'))).append([recordOf(1)])).stop();
    expect(node.files).toEqual([]);
  });
});
