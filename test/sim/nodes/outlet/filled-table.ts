import assert from 'node:assert/strict';
import type { Cluster } from '#api';
import { TidelineClient } from '#client';
import { untilTrue } from '../../../support/until-true.js';
import { call } from '../rest-calls.js';
import type { SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';

export const POSTGRES = '--postgres=postgres://memory/shop';
export const TABLE = 'counts';
const EQUAL_MS_MAX = 90_000;

export const viewsWith = (options = 'partitions: 2', fields = 'n: z.int()'): string => `
  import { z } from 'zod';
  import { topic } from 'tideline/views';
  export const counts = topic('counts', { value: z.object({ ${fields} }), ${options}, postgres: { into: '${TABLE}' } });`;

/** The table in memory that the topic `counts` fills. Each write of a key has a higher `n`, so a row that comes twice or goes back shows. */
export class FilledTable {
  private readonly lastOfKey = new Map<string, number>();
  client!: TidelineClient;

  constructor(readonly cluster: SeededCluster) {
    const { simulation } = cluster;
    simulation.tables.onChange = (_table, key, _before, after) => {
      if (after === null) return;
      const [n, last] = [after[0] as number, this.lastOfKey.get(key) ?? -1];
      if (n <= last) simulation.fail(`row ${key} gets ${n} after ${last}`);
      this.lastOfKey.set(key, n);
    };
  }

  get rows(): Record<string, unknown> {
    const { rows } = this.cluster.simulation.tables.table(TABLE);
    return Object.fromEntries(Array.from(rows, ([key, [n]]) => [key, n]));
  }

  /** The nodes that the positions name, by partition. */
  get holders(): SeededNode[] {
    const { positions } = this.cluster.simulation.tables.table(TABLE);
    const ids = Array.from(
      positions.values(),
      ({ position }) => (JSON.parse(position ?? '{}') as { node?: number }).node,
    );
    return ids.flatMap((id = 0) => this.cluster.processes[id - 1] ?? []);
  }

  async start({ nodes = 1, args = [POSTGRES], views = viewsWith() } = {}): Promise<SeededNode[]> {
    const started = await this.cluster.start({ nodes, args, views });
    await this.connect();
    return started;
  }

  async connect(): Promise<void> {
    const addresses = this.cluster.processes.map(({ nativeAddress }) => nativeAddress);
    this.client = await TidelineClient.connect({ addresses });
  }

  /** Lets rows come again that the table has lost, and with `mayGoBack` also those that it has. */
  forget({ mayGoBack = false } = {}): void {
    this.lastOfKey.clear();
    if (mayGoBack) return;
    for (const [key, n] of Object.entries(this.rows)) this.lastOfKey.set(key, n as number);
  }

  async entries(): Promise<Record<string, unknown>> {
    const entries: Record<string, unknown> = {};
    for (let cursor: string | null | undefined; cursor !== null;) {
      const page = await this.client.view<{ n: number }>('counts').find({ limit: 1000, ...(cursor && { cursor }) });
      for (const { key, value } of page.entries) entries[key] = value.n;
      cursor = page.cursor ?? null;
    }
    return entries;
  }

  status(): Promise<Cluster> {
    return call<Cluster>(
      this.cluster.processes.find(({ running }) => running)!,
      '/v1/cluster',
    );
  }

  /** Resolves once the table has the view's entries. */
  async untilEqual(): Promise<void> {
    const compare = async (): Promise<void> => assert.deepEqual(await this.entries(), this.rows);
    const isEqual = (): Promise<boolean> =>
      compare().then(
        () => true,
        () => false,
      );
    await untilTrue('the rows', isEqual, EQUAL_MS_MAX).catch(compare);
  }
}
