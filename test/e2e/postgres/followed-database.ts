import { afterAll, afterEach, beforeAll, beforeEach } from '@jest/globals';
import pg from 'pg';
import type { ClusterStatus } from '#wire';
import { startTestNode, type TestNode, type TestNodeOptions } from '../../../apps/package/src/testing.js';
import { startPostgres, type PostgresServer } from '../../support/postgres-server.js';
import { untilTrue } from '../../support/until-true.js';

/** Gives each test of a suite an empty database on a real server, and a node that follows it. */
export class FollowedDatabase {
  server!: PostgresServer;
  url!: string;
  node!: TestNode;
  private own!: pg.Client;
  private readonly opened: { stop(): Promise<unknown> }[] = [];

  constructor() {
    beforeAll(async () => {
      this.server = await startPostgres({ settings: { max_slot_wal_keep_size: '1GB' } });
    });
    afterAll(() => this.server.stop());
    beforeEach(async () => {
      this.url = await this.server.createDatabase();
      this.own = await this.connect();
    });
    afterEach(async () => {
      for (const each of this.opened.splice(0).reverse()) await each.stop();
    });
  }

  /** The name of the database, which is also that of the slot and of the publication. */
  get slot(): string {
    return new URL(this.url).pathname.slice(1);
  }

  async connect(): Promise<pg.Client> {
    const client = new pg.Client(this.url);
    await client.connect();
    this.opened.push({ stop: () => client.end() });
    return client;
  }

  async sql(text: string, values?: unknown[]): Promise<Record<string, unknown>[]> {
    return [await this.own.query(text, values)].flat().at(-1)!.rows;
  }

  async follow(views: readonly unknown[], options: TestNodeOptions['options'] = {}): Promise<TestNode> {
    const all = { postgres: this.url, 'postgres-slot': this.slot, ...options };
    this.opened.push((this.node = await startTestNode({ views, options: all })));
    return this.node;
  }

  /** Returns a view's values by key, from one default read. */
  async rows(view: string): Promise<Record<string, unknown>> {
    const { entries } = await this.node.client.view(view).find({ limit: 1000 });
    return Object.fromEntries(entries.map(({ key, value }) => [key, value]));
  }

  async problems(): Promise<string[]> {
    const { problems } = (await (await fetch(`${this.node.url}/v1/cluster`)).json()) as ClusterStatus;
    return problems
      .filter(({ code }) => /^(intake|outlet|slot)-/.test(code))
      .map(({ code, detail }) => `${code}: ${detail}`);
  }

  async untilProblem(pattern: RegExp): Promise<void> {
    await untilTrue(`a problem like ${pattern}`, async () =>
      (await this.problems()).some((each) => pattern.test(each)),
    );
  }
}
