import { existsSync, mkdirSync, readdirSync, statSync, symlinkSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { copyViewsFile } from '../support/views-file.js';
import type { BenchmarkSettings, Sample } from './bench.js';
import { GrowthNode, type Start, type Times } from './growth-node.js';
import { Orders, type ViewName } from './growth-orders.js';
import { residentBytes } from './processes.js';

const MIB = 2 ** 20;
/** The share of the orders that change before a stop or a kill. */
const CHANGED_SHARE = 0.01;
/** A node applies a batch, and its changes of the indexes, in one turn. So the longest turn grows with this number. */
const CHANGED_BATCH_RECORDS = 1000;
/** A busy node changes this share of the orders in each step. */
const BUSY_STEP_SHARE = 0.02;
const BUSY_STEPS = 15;
/** The interval is so short that a large topic gets a snapshot whenever its log has reached a sixteenth of its size, as often as it can. */
const BUSY_INTERVAL_MS_PER_ROW = 0.005;

interface Shop {
  readonly file: string;
  readonly views: readonly ViewName[];
}

const PLAIN: Shop = {
  file: `import { plainShop } from './shop.js';\nexport const { orders, customers } = plainShop();`,
  views: ['orders'],
};
const WHOLE: Shop = {
  file: `import { wholeShop } from './shop.js';\nexport const { orders, customers, counted, largest, spent, countries } = wholeShop();`,
  views: ['orders', 'counted', 'largest', 'spent', 'countries', 'indexes'],
};

export interface RestartLoad {
  readonly rows: number;
  /** Whether a busy node is measured too, with the cache and without it. */
  readonly isBusy: boolean;
  readonly profiling: Start['profiling'];
}

const bytesIn = (folder: string): number =>
  (existsSync(folder) ? readdirSync(folder, { recursive: true, encoding: 'utf8' }) : [])
    .map((name) => statSync(join(folder, name)))
    .reduce((sum, stats) => sum + (stats.isFile() ? stats.size : 0), 0);

/**
 * One run of the restarts of `growth`. A node with the plain topics is stopped, killed and started, and then the same node with four
 * derived views and two indexes. The results are compared with the model after each start.
 */
export class RestartRun {
  private readonly node: GrowthNode;
  private readonly orders: Orders;
  private readonly figures: Record<string, number> = {};

  constructor(
    settings: BenchmarkSettings,
    private readonly load: RestartLoad,
  ) {
    this.node = new GrowthNode(settings);
    this.orders = new Orders(load.rows, PLAIN.views);
  }

  /** The value is the CPU time of the start after a stop. */
  async measure(): Promise<Sample> {
    const { node, figures } = this;
    copyViewsFile(new URL('growth-shop.js', import.meta.url), node.directory, 'shop.js');
    mkdirSync(join(node.directory, 'node_modules'));
    const zod = dirname(createRequire(import.meta.url).resolve('zod/package.json'));
    symlinkSync(zod, join(node.directory, 'node_modules/zod'), 'junction');
    await node.start({ views: PLAIN.file, profiling: null, ask: (client) => this.orders.ask(client) });
    await this.orders.load(node.client);

    const plain = await this.restart('plain ', PLAIN);
    await node.stop();
    const build = await this.start(WHOLE, 'first build');
    this.noteRatio('first build', build, plain.afterStop);
    const whole = await this.restart('', WHOLE);
    this.noteRatio('start after a stop', whole.afterStop, plain.afterStop);
    this.noteRatio('start after a kill', whole.afterKill, plain.afterKill);
    this.noteRatio('stop', whole.stop, plain.stop);

    if (this.load.isBusy) {
      const cached = await this.busy('busy', {});
      figures['busy × no cache'] = cached / (await this.busy('busy, no cache', { 'view-cache': 'false' }));
    }
    return { value: whole.afterStop.cpuSeconds, also: figures };
  }

  stop(): Promise<void> {
    return this.node.remove();
  }

  /** Stops and starts the running node, and then kills and starts it. The stop is the last round of snapshots before the kill. */
  private async restart(prefix: string, shop: Shop): Promise<Record<'stop' | 'afterStop' | 'afterKill', Times>> {
    const { node, figures } = this;
    const { rows } = this.load;
    await this.change(CHANGED_SHARE);
    const stop = await node.stop();
    this.note(`${prefix}stop`, stop, stop.longestTurnMs);
    const data = join(node.directory, node.process.name);
    figures[`${prefix}snapshots MiB`] = bytesIn(join(data, 'snapshots')) / MIB;
    if (shop === WHOLE) figures['cache MiB'] = bytesIn(join(data, 'cache')) / MIB;

    const afterStop = await this.start(shop, `${prefix}start after a stop`);
    const { heapBytes, bufferBytes } = await node.read();
    figures[`${prefix}resident B/row`] = residentBytes(node.process.pid) / rows;
    figures[`${prefix}heap and buffers B/row`] = (heapBytes + bufferBytes) / rows;
    figures[`${prefix}peak MiB`] = residentBytes(node.process.pid, 'VmHWM') / MIB;

    await this.change(CHANGED_SHARE);
    await node.kill();
    return { stop, afterStop, afterKill: await this.start(shop, `${prefix}start after a kill`) };
  }

  /** Starts the node again with frequent snapshots, and changes orders without a pause. Returns the CPU µs of a change. */
  private async busy(name: string, options: Start['options']): Promise<number> {
    const { node, figures } = this;
    const intervalMs = Math.max(1000, Math.round(this.load.rows * BUSY_INTERVAL_MS_PER_ROW));
    await node.stop();
    await this.start(WHOLE, null, { ...options, 'snapshot-interval-ms': String(intervalMs) });
    // The first changes let V8 compile their path.
    await this.change(BUSY_STEP_SHARE);
    await node.read();
    const snapshots = new Set(await this.snapshotOffsets());
    const earlier = snapshots.size;
    let changes = 0;
    const seconds = await node.cpuSecondsOf(async () => {
      for (let step = 0; step < BUSY_STEPS; step++) {
        changes += await this.change(BUSY_STEP_SHARE);
        for (const offset of await this.snapshotOffsets()) snapshots.add(offset);
      }
    });
    figures[`${name}: change CPU µs`] = (seconds * 1e6) / changes;
    figures[`${name}: rounds of snapshots`] = snapshots.size - earlier;
    figures[`${name}: longest turn ms`] = (await node.read()).longestTurnMs;
    await this.orders.check(node.client);
    return (seconds * 1e6) / changes;
  }

  private async snapshotOffsets(): Promise<unknown[]> {
    const answer = await fetch(`${this.node.process.url}/v1/views/orders/snapshots`);
    return ((await answer.json()) as { snapshots: { offset: unknown }[] }).snapshots.map(({ offset }) => offset);
  }

  /** Notes the figures under `name`, unless that is null. */
  private async start(shop: Shop, name: string | null, options: Start['options'] = {}): Promise<Times> {
    const { node, orders } = this;
    orders.views = shop.views;
    const { profiling } = this.load;
    const times = await node.start({ views: shop.file, options, profiling, ask: (client) => orders.ask(client) });
    if (name !== null) this.note(name, times, (await node.read()).longestTurnMs);
    await orders.check(node.client);
    return times;
  }

  private async change(share: number): Promise<number> {
    const count = Math.ceil(this.load.rows * share);
    await this.orders.change(this.node.client, count, CHANGED_BATCH_RECORDS);
    return count;
  }

  private note(name: string, { seconds, cpuSeconds }: Times, longestTurnMs: number): void {
    this.figures[`${name}: CPU s`] = cpuSeconds;
    this.figures[`${name}: elapsed s`] = seconds;
    this.figures[`${name}: longest turn ms`] = longestTurnMs;
  }

  private noteRatio(name: string, own: Times, plain: Times): void {
    this.figures[`${name}: CPU × plain`] = own.cpuSeconds / plain.cpuSeconds;
    this.figures[`${name}: elapsed × plain`] = own.seconds / plain.seconds;
  }
}
