import { afterAll, afterEach, beforeAll, beforeEach } from '@jest/globals';
import pg from 'pg';
import { checkDatabase, textOfProblem } from '#postgres';
import { declaredFieldOf, followedTopicOf, outletTopicsOf, type DeclaredTopic } from '#views';
import type { ClusterStatus } from '#wire';
import { startPostgres, type PostgresOptions, type PostgresServer } from '../../support/postgres-server.js';
import { startTestNode, type TestNode, type TestNodeOptions } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';

/** Gives each test of a suite an empty database on a real server, and a node that follows it. */
export class FollowedDatabase {
  server!: PostgresServer;
  url!: string;
  node!: TestNode;
  /** All of the server's log, of which its process keeps only the end. */
  log = '';
  private own!: pg.Client;
  private readonly opened: { stop(): Promise<unknown> }[] = [];

  /** With `isShared`, all tests of the suite have the same database and node. */
  constructor({ isShared = false, ...options }: PostgresOptions & { readonly isShared?: boolean } = {}) {
    beforeAll(async () => {
      const settings = { max_slot_wal_keep_size: '1GB', log_replication_commands: 'on', ...options.settings };
      this.server = await startPostgres({ ...options, settings });
      this.server.process.child.stderr!.on('data', (text) => (this.log += text));
    });
    (isShared ? beforeAll : beforeEach)(() => this.create());
    (isShared ? afterAll : afterEach)(async () => {
      for (const each of this.opened.splice(0).reverse()) await each.stop();
    });
    afterAll(() => this.server.stop());
  }

  /** Goes on with a new, empty database. */
  async create(encoding?: string): Promise<void> {
    this.url = await this.server.createDatabase(encoding);
    this.own = await this.connect();
  }

  /** The number of copies of tables that have begun in this database. */
  get copies(): number {
    return this.log.split(`command: CREATE_REPLICATION_SLOT "${this.slot}_copy_`).length - 1;
  }

  /** The name of the database, which is also that of the slot and of the publication. */
  get slot(): string {
    return new URL(this.url).pathname.slice(1);
  }

  async connect(): Promise<pg.Client> {
    const client = new pg.Client(this.url).on('error', () => undefined);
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

  /** Returns why the node refuses a default read, or else its answer. Our client would repeat that read until its timeout. */
  async refusal(view: string): Promise<string> {
    const answer = (await (await fetch(`${this.node.url}/v1/views/${view}/entries?timeoutMs=30000`)).json()) as {
      detail?: string;
    };
    return answer.detail ?? JSON.stringify(answer);
  }

  async problems(): Promise<string[]> {
    const { problems } = (await (await fetch(`${this.node.url}/v1/cluster`)).json()) as ClusterStatus;
    return problems
      .filter(({ code }) => /^(intake|outlet|slot|postgres)-/.test(code))
      .map(({ code, detail }) => `${code}: ${detail}`);
  }

  /** Returns the findings of the dry run, each as `warning: …` or `error: …`. */
  async dryRun(topics: readonly DeclaredTopic[], url = this.url, processZone?: string): Promise<string[]> {
    const { findings } = await checkDatabase({
      url,
      slot: this.slot,
      topics: topics.flatMap((each) => followedTopicOf(each) ?? []),
      outlets: outletTopicsOf(topics),
      processZone,
      fieldOf: (name, field) =>
        declaredFieldOf(
          topics.find((each) => each.name === name)!,
          field,
        ),
      isFollowing: true,
    });
    return findings.map((each) => `${each.stops ? 'error' : 'warning'}: ${textOfProblem(each)}`);
  }

  async untilNoProblem(): Promise<void> {
    await untilTrue('a status without problems', async () => (await this.problems()).length === 0);
  }

  async untilProblem(pattern: RegExp): Promise<void> {
    await untilTrue(`a problem like ${pattern}`, async () =>
      (await this.problems()).some((each) => pattern.test(each)),
    );
  }
}
