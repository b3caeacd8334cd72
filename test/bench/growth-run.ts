import { copyViewsFile } from '../support/views-file.js';
import type { BenchmarkSettings } from './bench.js';
import type { Reading } from './gauge.js';
import { GrowthNode, secondsSince, type Start } from './growth-node.js';
import { Orders, type ViewName } from './growth-orders.js';
import { residentBytes } from './processes.js';

const CHANGES_MAX = 200_000;

export interface GrowthFigures {
  readonly loadSeconds: number;
  /** The time from the start of the process until all views have answered. */
  readonly startSeconds: number;
  readonly startCpuSeconds: number;
  readonly changeCpuUs: number;
  readonly afterStart: Reading;
  readonly afterChanges: Reading;
  /** The sum of `bytes` in the descriptions of the views, after the start. */
  readonly countedBytes: number;
  readonly peakBytes: number;
}

export interface GrowthLoad {
  readonly rows: number;
  readonly views: readonly ViewName[];
  readonly profiling: Start['profiling'];
}

const startWith = (views: readonly ViewName[]): Pick<Start, 'views' | 'options'> => ({
  views: `export { ${['idle', ...views.filter((view) => view !== 'orders')].join()} } from './views.js';`,
  options: { topics: 'orders,customers,idle' },
});

/** One run of the benchmark `growth`: a node is filled, started again with the views, and changed. */
export class GrowthRun {
  private readonly node: GrowthNode;
  private readonly orders: Orders;

  constructor(
    settings: BenchmarkSettings,
    private readonly load: GrowthLoad,
  ) {
    this.node = new GrowthNode(settings);
    this.orders = new Orders(load.rows, load.views);
  }

  async measure(): Promise<GrowthFigures> {
    const { node, orders } = this;
    const { rows, views, profiling } = this.load;
    copyViewsFile(new URL('growth-views.js', import.meta.url), node.directory);
    const loadSeconds = await this.fill();
    const times = await node.start({ ...startWith(views), profiling, ask: (client) => orders.ask(client) });
    const start = { startSeconds: times.seconds, startCpuSeconds: times.cpuSeconds };
    const { client } = node;
    const afterStart = await node.read();
    const countedBytes = await this.countedBytes();
    await orders.check(client);

    const changes = Math.min(CHANGES_MAX, Math.floor(rows * 0.6));
    // The first changes let V8 compile their path.
    await orders.change(client, Math.floor(changes / 4));
    const changeCpuUs = ((await node.cpuSecondsOf(() => orders.change(client, changes))) * 1e6) / changes;
    await orders.disturb(client);
    await orders.check(client);
    const afterChanges = await node.read();
    const peakBytes = residentBytes(node.process.pid, 'VmHWM');
    return { loadSeconds, ...start, changeCpuUs, afterStart, afterChanges, countedBytes, peakBytes };
  }

  stop(): Promise<void> {
    return this.node.remove();
  }

  /** Leaves a stopped node with the rows in its snapshots, and without the derived views, which the start builds. Returns the seconds taken. */
  private async fill(): Promise<number> {
    const { node } = this;
    const beganMs = performance.now();
    const stored = this.load.views.filter((view) => view === 'states');
    await node.start({ ...startWith(stored), profiling: null, ask: () => Promise.resolve() });
    await this.orders.load(node.client);
    await node.untilAnswered((client) =>
      Promise.all(['orders', 'customers', ...stored].map((view) => client.get(view, '0'))),
    );
    await node.stop();
    return secondsSince(beganMs);
  }

  private async countedBytes(): Promise<number> {
    const { url } = this.node.process;
    let sum = 0;
    for (const view of this.load.views)
      sum += ((await (await fetch(`${url}/v1/views/${view}`)).json()) as { bytes: number }).bytes;
    return sum;
  }
}
