import { Doors } from '#apps/gateway';
import { LogProcess } from '#apps/raft-log';
import { StandaloneModule } from '#apps/standalone';
import type { ClusterAdmin, LogPorts } from '#command-log';
import { RELEASES_SETTINGS, RELEASES_TOPIC, logTimeNow, systemClock, type Clock } from '#kernel';
import { createApp, loadOptions, openPlatform, type Platform } from '#platform';
import { decodeFrom, encodeBatch } from '#wire';
import { TestWaits } from '../../../apps/package/src/test-waits.js';
import { DEADLINE_MS } from '../../support/deadlines.js';

export const RELEASE_PARTITIONS = [0, 1].map((partition) => ({ topic: RELEASES_TOPIC, partition }));

const PASSWORD = 'right';
const FETCH_BYTES_MAX = 1024 * 1024;

/** A standalone node whose log the test reaches as the node's own parts do, since no client can reach the topic of releases. */
export class NodeWithReleases {
  private constructor(
    private readonly app: Awaited<ReturnType<typeof createApp>>,
    readonly platform: Platform,
    readonly url: string,
  ) {}

  /** The node chooses its ports, unless `more` has a `base-port`. */
  static async start(
    dataDir: string,
    more: Readonly<Record<string, string>> = {},
    clock: Clock = systemClock,
  ): Promise<NodeWithReleases> {
    const given = {
      'data-dir': dataDir,
      'base-port': '0',
      durability: 'os',
      'catalog-url': 'sqlite::memory:',
      'log-level': 'silent',
      'request-timeout-ms': String(DEADLINE_MS),
      ...more,
    };
    const argv = Object.entries(given).map(([name, value]) => `--${name}=${value}`);
    const options = loadOptions({ app: 'standalone', argv, env: {}, readFile: () => '' });
    const platform = openPlatform(options, { clock });
    const app = await createApp(platform, StandaloneModule.forRoot(platform, {}));
    try {
      await app.listen(options.httpPort, '127.0.0.1');
      await new TestWaits(app).ready([]);
      return new NodeWithReleases(app, platform, await app.getUrl());
    } catch (error) {
      await app.close();
      throw error;
    }
  }

  private get process(): LogProcess {
    return this.app.get(LogProcess, { strict: false });
  }

  /** Whether both logs of releases have lost their first files. */
  get isTrimmedOnDisk(): boolean {
    const { topics, node } = this.process;
    const { partitions } = topics.find(({ name }) => name === RELEASES_TOPIC)!;
    return partitions.every((group) => node.group(group)!.log.baseOffset > 0);
  }

  get log(): LogPorts['log'] {
    return this.process.ports.log;
  }

  get cluster(): ClusterAdmin {
    return this.process.ports.cluster!;
  }

  portOf(door: Parameters<Doors['portOf']>[0]): number {
    return this.app.get(Doors, { strict: false }).portOf(door);
  }

  get address(): string {
    return `127.0.0.1:${this.portOf('native')}`;
  }

  /** Creates the topic as the first deploy does, and appends the text to each partition. */
  async writeRelease(text: string): Promise<void> {
    await this.cluster.controller.ensureTopic({ name: RELEASES_TOPIC, ...RELEASES_SETTINGS });
    await this.log.topic(RELEASES_TOPIC);
    const createTime = logTimeNow(this.platform.machine.clock);
    for (const target of RELEASE_PARTITIONS)
      await this.log.append(target, encodeBatch([{ key: null, value: Buffer.from(text) }], { createTime }));
  }

  /** Returns the records that each partition has, as OFFSET:TEXT. */
  releases(): Promise<string[][]> {
    return Promise.all(
      RELEASE_PARTITIONS.map(async (target) => {
        const { offset: end } = await this.log.barrier(target, { isUntimed: true });
        const { firstOffset, deletedBefore = firstOffset } = await this.log.extent(target);
        const found: string[] = [];
        for (let from = deletedBefore > firstOffset ? deletedBefore : firstOffset; from <= end;) {
          const { batches, nextOffset } = await this.log.fetch(target, from, {
            maxBytes: FETCH_BYTES_MAX,
            maxWaitMs: 0,
          });
          for (const records of decodeFrom(batches, from, {}))
            found.push(...records.map(({ offset, value }) => `${offset}:${String(value)}`));
          from = nextOffset;
        }
        return found;
      }),
    );
  }

  /** Calls REST. `user` is one that `addUser` has made. */
  rest(line: string, body?: unknown, user?: string): Promise<Response> {
    const [method, path] = line.split(' ');
    const headers = {
      ...(user !== undefined && { authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}` }),
      ...(body !== undefined && { 'content-type': 'application/json' }),
    };
    return fetch(`${this.url}/v1${path}`, {
      method,
      headers,
      ...(body !== undefined && { body: JSON.stringify(body) }),
    });
  }

  /** The first user must be `root`, who adds the others. */
  async addUser(name: string, ...allow: string[]): Promise<void> {
    const response = await this.rest(`PUT /users/${name}`, { password: PASSWORD, allow }, 'root');
    if (!response.ok) throw new Error(await response.text());
  }

  stop(): Promise<void> {
    return this.app.close();
  }
}
