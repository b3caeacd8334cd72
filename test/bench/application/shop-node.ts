import { existsSync, mkdirSync, renameSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Cluster } from '#api';
import { untilTrue } from '../../support/until-true.js';
import { copyViewsFile } from '../../support/views-file.js';
import { FULL_SIZE_SECONDS, type BenchmarkSettings } from '../bench.js';
import { GrowthNode, type Start } from '../growth-node.js';
import { cpuSeconds } from '../processes.js';
import { VIEW_NAMES, differencesOf, modelOf, type ViewName, type Views } from './model.js';
import type { ShopSystem } from './run.js';
import { SCHEMAS, type Order } from './schemas.js';
import type { Change, Tables } from './shop.js';

const FILL_BATCH_SIZE = 2000;
const LIST_LENGTH = 20;
const TOPIC_NAMES = Object.keys(SCHEMAS);

/** One node with the shop's views. It syncs its writes, as a node does by default. */
export class ShopNode implements ShopSystem {
  private readonly node: GrowthNode;
  private profiles = 0;

  constructor(
    private readonly settings: BenchmarkSettings,
    private readonly profiling: Start['profiling'],
  ) {
    this.node = new GrowthNode(settings);
    const { directory } = this.node;
    for (const name of ['schemas.js', 'topics.js', 'views.js'])
      copyViewsFile(new URL(name, import.meta.url), directory, name);
    mkdirSync(join(directory, 'node_modules'));
    const zod = dirname(fileURLToPath(import.meta.resolve('zod/package.json')));
    symlinkSync(zod, join(directory, 'node_modules/zod'), 'junction');
  }

  /** The build costs what a start with the views and indexes takes beyond a start without them, on the same rows. */
  async build(rows: readonly Change[]): Promise<number> {
    let plainSeconds = await this.start('topics.js', TOPIC_NAMES, null);
    for (let from = 0; from < rows.length; from += FILL_BATCH_SIZE)
      await this.write(rows.slice(from, from + FILL_BATCH_SIZE));
    await this.node.stop();
    // A short run has so few rows that the empty start can stand for the plain one, which saves seconds.
    if (this.settings.seconds >= FULL_SIZE_SECONDS) {
      plainSeconds = await this.start('topics.js', TOPIC_NAMES, 'plain');
      await this.node.stop();
    }
    return (await this.start('views.js', VIEW_NAMES, 'build')) - plainSeconds;
  }

  async apply(batch: readonly Change[]): Promise<void> {
    await this.write(batch);
    await this.caughtUp(VIEW_NAMES);
  }

  async writeAndRead({ key, value }: Change): Promise<void> {
    const { client } = this.node;
    const order = JSON.parse(value!) as Order;
    await client.view('orders').set(key, order);
    await client.view('by-customer').get(order.customer);
  }

  cpuSeconds(): number {
    return cpuSeconds(this.node.process.pid);
  }

  async cpuSecondsOf(name: string, work: () => Promise<void>): Promise<number> {
    const seconds = await this.node.cpuSecondsOf(work);
    await this.nameProfile(name);
    return seconds;
  }

  async differences(tables: Tables): Promise<string[]> {
    const model = modelOf(tables);
    const views: Partial<Record<ViewName, Map<string, unknown>>> = {};
    for (const name of VIEW_NAMES) {
      const rows = new Map<string, unknown>();
      for await (const { key, value } of this.node.client.view(name).entries({ limit: 1000 })) rows.set(key, value);
      views[name] = rows;
    }
    const { problems = [] } = (await (await fetch(`${this.node.process.url}/v1/cluster`)).json()) as Cluster;
    return [
      ...differencesOf(views as Views, model),
      ...(await this.listDifferences('orders', tables.orders, ['status', 'paid'])),
      ...(await this.listDifferences('orders', tables.orders, ['customer', 'c7'])),
      ...(await this.listDifferences('order-list', model['order-list'], ['country', 'de'])),
      ...problems
        .filter(({ code }) => code.startsWith('view-'))
        .map(({ code, detail }) => `the status has ${code}: ${detail}`),
    ];
  }

  stop(): Promise<void> {
    return this.node.remove();
  }

  /** Returns the CPU seconds until the named views have answered. A start without a name for its profile writes none. */
  private async start(file: string, views: readonly string[], profile: string | null): Promise<number> {
    const times = await this.node.start({
      views: `export * from './${file}';`,
      options: { durability: 'sync' },
      profiling: profile === null ? null : this.profiling,
      ask: () => this.caughtUp(views),
    });
    this.profiles = 0;
    if (profile !== null) await this.nameProfile(profile);
    return times.cpuSeconds;
  }

  private write(changes: readonly Change[]): Promise<unknown> {
    const byTopic = Map.groupBy(changes, ({ topic }) => topic);
    return Promise.all(
      byTopic.entries().map(([topic, records]) =>
        this.node.client.append(
          topic,
          records.map(({ key, value }) => ({ key, value })),
        ),
      ),
    );
  }

  /** A default read of any key waits until the view has all writes. */
  private caughtUp(views: readonly string[]): Promise<unknown> {
    return Promise.all(views.map((view) => this.node.client.view(view).get('any')));
  }

  /** Compares the first page and the total of a list, which an index serves, with the rows that the view must have. */
  private async listDifferences<Row extends { readonly createdAt: string }>(
    view: string,
    rows: ReadonlyMap<string, Row>,
    [field, value]: readonly [keyof Row & string, string],
  ): Promise<string[]> {
    const wanted = [...rows]
      .filter(([, row]) => row[field] === value)
      .sort(([, a], [, b]) => (a.createdAt < b.createdAt ? 1 : -1))
      .map(([key]) => key);
    const { entries, total } = await this.node.client
      .view<Record<string, string>>(view)
      .find({ where: { [field]: value }, orderBy: 'createdAt', order: 'desc', limit: LIST_LENGTH });
    const isRight =
      total === wanted.length && entries.map(({ key }) => key).join() === wanted.slice(0, LIST_LENGTH).join();
    return isRight ? [] : [`the list of ${view} by ${field} is wrong`];
  }

  /** Names the profile that has just ended after its phase. The wait also keeps the cost of writing it out of the next phase. */
  private async nameProfile(name: string): Promise<void> {
    const directory = this.profiling?.['BENCH_PROFILE_DIR'];
    if (directory === undefined) return;
    const { pid, url } = this.node.process;
    const file = join(directory, `${pid}-${++this.profiles}.cpuprofile`);
    await untilTrue(`the profile of ${name}`, () => Promise.resolve(existsSync(file)));
    // The node answers only after it has written the whole file.
    await (await fetch(`${url}/readyz`)).text();
    renameSync(file, join(directory, `${name}-${pid}.cpuprofile`));
  }
}
