import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from '#api';
import { TidelineClient } from '#client';
import { ReadFailures } from '../../../support/read-failures.js';
import { untilTrue } from '../../../support/until-true.js';
import { call } from '../rest-calls.js';
import type { SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import type { Simulation } from '../simulation.js';
import { checkAccountsLog, checkEvents, checkLookups, checkViews, checkWindows } from './final-checks.js';
import { FRESH_READS, FailedRead, READ_VIEWS } from './fresh-reads.js';
import { POSTGRES, SHOP_VIEWS, Shop, type ShopEvent } from './shop.js';

const RECOVERY_MS_MAX = 90_000;
/** The last window has closed after this time. */
const CLOSING_MS = 3_000;

/** A cluster that follows the shop's database. */
export class Scene {
  readonly simulation: Simulation;
  readonly shop: Shop;
  /** How often each kind of read was answered, and how many reads have failed. */
  readonly counts: Record<string, number> = {};
  readonly readFailures: ReadFailures = new ReadFailures(
    async () => (await call<Cluster>(this.running[0], '/v1/cluster')).problems,
  );

  constructor(readonly cluster: SeededCluster) {
    this.simulation = cluster.simulation;
    this.shop = new Shop(cluster.simulation);
  }

  get running(): SeededNode[] {
    return this.cluster.processes.filter(({ running }) => running);
  }

  /** The nodes that have a session with the database. */
  get runners(): SeededNode[] {
    return this.running.filter(({ source }) => source !== null && source.openSessions > 0);
  }

  /** Founds the cluster, and resolves once it follows the database. */
  async start({ nodes = 3, args = [] as readonly string[], views = '' } = {}): Promise<SeededNode[]> {
    const started = await this.cluster.start({ nodes, args: [POSTGRES, ...args], views: SHOP_VIEWS + views });
    await this.untilFollowed();
    return started;
  }

  connect(): Promise<TidelineClient> {
    return TidelineClient.connect({ addresses: this.running.map(({ nativeAddress }) => nativeAddress) });
  }

  /** Resolves with the error of a read that has failed, or with null. @throws (rejects) for an old or wrong answer */
  async read(kind: string, node: SeededNode): Promise<FailedRead | null> {
    const { simulation, shop } = this;
    const beganMs = performance.now();
    const failure = await FRESH_READS[kind]({ simulation, shop, node, sinceN: shop.n }).then(
      () => null,
      (error: unknown) => (error instanceof FailedRead ? error : Promise.reject(error)),
    );
    if (failure === null) this.readFailures.answered(READ_VIEWS[kind]);
    else await this.readFailures.failed(READ_VIEWS[kind], beganMs, failure.message);
    const name = failure === null ? kind : 'failed read';
    this.counts[name] = (this.counts[name] ?? 0) + 1;
    return failure;
  }

  /** Makes every kind of read on each node, and resolves with the failures. */
  async readAll(nodes = this.running): Promise<string[]> {
    const reads = nodes.flatMap((node) => Object.keys(FRESH_READS).map((kind) => this.read(kind, node)));
    return (await Promise.all(reads)).flatMap((failure) => failure?.message ?? []);
  }

  async untilFollowed(nodes?: SeededNode[]): Promise<void> {
    let failures: string[] = [];
    const isFollowed = async (): Promise<boolean> => (failures = await this.readAll(nodes)).length === 0;
    await untilTrue('default reads', isFollowed, RECOVERY_MS_MAX).catch((error: Error) => {
      throw error.message.startsWith('waited') ? new Error(`${error.message}: ${failures[0]}`) : error;
    });
  }

  /** Commits some transactions, with pauses of up to this time. */
  async work(commits: number, pauseMsMax = 100): Promise<void> {
    for (let left = commits; left > 0; left--) {
      this.shop.write();
      await pause(this.simulation.upTo(pauseMsMax));
    }
  }

  /** Resolves with the details of the status's problems that have this code. */
  async problems(code: string): Promise<string[]> {
    const { problems } = await call<Cluster>(this.running[0], '/v1/cluster');
    return problems.filter((problem) => problem.code === code).map(({ detail }) => detail);
  }

  async untilProblem(code: string, detail = /./): Promise<void> {
    const isShown = async (): Promise<boolean> => (await this.problems(code)).some((each) => detail.test(each));
    await untilTrue(`the problem ${code} with ${detail}`, isShown);
  }

  async untilNoProblem(code: string): Promise<void> {
    await untilTrue(`the end of ${code}`, async () => (await this.problems(code)).length === 0);
  }

  /** Compares all logs and views with the database, which must be idle. Resolves with the events that are lost. */
  async compare(): Promise<ShopEvent[]> {
    const { shop } = this;
    await this.untilFollowed();
    const client = await this.connect();
    const [mails, audit] = [await checkEvents(shop, client, 'mails'), await checkEvents(shop, client, 'audit')];
    await checkAccountsLog(shop, client);
    await checkViews(shop, client, mails.log);
    await checkLookups(shop, client);
    await pause(CLOSING_MS);
    await checkWindows(client, mails.log);
    await client.close();
    return [...mails.missing, ...audit.missing].filter(({ n }) => n > shop.firstFollowedAtN!);
  }
}
