import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import type { Cluster } from '#api';
import { TidelineClient } from '#client';
import { untilTrue } from '../../../support/until-true.js';
import { logOf } from '../intake/final-checks.js';
import { ask, call } from '../rest-calls.js';
import type { SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import type { TeamPartition } from './team-kafka.js';

export const BROKERS = '--kafka=memory:9092';
export const FOLLOW = [BROKERS, '--kafka-follow=clicks'];
export const USERS = ['ann', 'bob', 'cy', 'di', 'ed', 'flo', 'gus'];
const WINDOW_MS = 2_000;
const PARTITIONS = 2;
const RECOVERY_MS_MAX = 90_000;

export const SITE_VIEWS = `
  import { z } from 'zod';
  import { count, events, fold, topic } from 'tideline/views';
  export const clicks = topic('clicks', { events: { click: z.number() }, partitions: ${PARTITIONS}, view: { kind: 'none' } });
  const target = (name) => topic(name, { events: { click: z.any() } });
  const windows = (source, name) =>
    source.finalWindows({ sizeMs: ${WINDOW_MS} }, { clicks: count() }).to(target(name), { name, version: 1 });
  export const counts = fold(clicks, { name: 'counts', version: 1, initial: 0, on: { click: (n) => n + 1 } });
  export const perUser = windows(events(clicks), 'per-user');
  export const ofAll = windows(events(clicks).keyBy(() => 'all').to(target('all'), { name: 'all', version: 1 }), 'of-all');`;

interface Click {
  readonly user: string;
  readonly n: number;
  readonly time: number;
  /** Whether a consumer of Kafka can get it. */
  readonly isVisible: () => boolean;
}

/** A web site whose clicks go to Kafka, placed as librdkafka places them, and the cluster that follows them. */
export class Site {
  partitions: TeamPartition[];
  clicks: Click[] = [];
  /** While it is true, the load of a run makes no clicks. */
  isPaused = false;
  private made = 0;

  constructor(
    readonly cluster: SeededCluster,
    partitions = 3,
  ) {
    this.partitions = cluster.simulation.teamKafka.create('clicks', partitions);
  }

  get running(): SeededNode[] {
    return this.cluster.processes.filter(({ running }) => running);
  }

  async start({ nodes = 1, args = [] as readonly string[], views = '' } = {}): Promise<SeededNode[]> {
    const started = await this.cluster.start({ nodes, args: [...FOLLOW, ...args], views: SITE_VIEWS + views });
    await this.untilFollowed();
    return started;
  }

  /** Notes a click that the caller writes, and returns its value. */
  note(user: string, time = Date.now(), isVisible = (): boolean => true): number {
    this.clicks.push({ user, n: ++this.made, time, isVisible });
    return this.made;
  }

  click(user = this.cluster.simulation.pick(USERS), timestamp = Date.now(), padding = ''): void {
    const partition = this.partitions[crc32(user) % this.partitions.length];
    const offset = partition.entries.length + 1;
    const n = this.note(user, timestamp, () => offset <= partition.stable);
    partition.append({ key: Buffer.from(user), value: Buffer.from(`${n}${padding}`), timestamp });
  }

  async work(count: number, pauseMsMax = 100): Promise<void> {
    for (let left = count; left > 0; left--) {
      this.click();
      await pause(1 + this.cluster.simulation.upTo(pauseMsMax));
    }
  }

  /** Makes a default read, and resolves with whether it was answered. @throws (rejects) for an old or wrong answer */
  async read(node: SeededNode, user: string): Promise<boolean> {
    const own = (): Click[] => this.clicks.filter((click) => click.user === user && click.isVisible());
    const least = own().length;
    const answer = await ask(node, `/v1/views/counts/entries/${user}`).catch(() => null);
    if (answer === null || (answer.status !== 200 && answer.json.code !== 'unknown-entry')) return false;
    const count = answer.status === 200 ? Number(answer.text) : 0;
    assert(count >= least && count <= own().length, `${user} has ${count} clicks, and had ${least} before the read`);
    return true;
  }

  async untilFollowed(): Promise<void> {
    for (const node of this.running)
      for (const user of USERS) await untilTrue('a default read', () => this.read(node, user), RECOVERY_MS_MAX);
  }

  async problems(): Promise<string[]> {
    const { problems } = await call<Cluster>(this.running[0], '/v1/cluster');
    return problems
      .filter(({ code }) => /^(intake|topic|stream)-/.test(code))
      .map(({ code, detail }) => `${code} ${detail}`);
  }

  async untilProblem(text: RegExp): Promise<void> {
    await untilTrue(`the problem ${text}`, async () => (await this.problems()).some((each) => text.test(each)));
  }

  connect(): Promise<TidelineClient> {
    return TidelineClient.connect({ addresses: this.running.map(({ nativeAddress }) => nativeAddress) });
  }

  /** Each click is in the log once, in its user's order. No read follows the streams, so only timers close the last windows. */
  async compare(): Promise<void> {
    await this.untilFollowed();
    const client = await this.connect();
    const log = await logOf<number>(client, 'clicks', PARTITIONS);
    for (const user of USERS)
      assert.deepEqual(
        log.filter(({ key }) => key === user).map(({ value }) => value),
        this.clicks.filter((click) => click.user === user).map(({ n }) => n),
      );
    for (const topic of ['per-user', 'of-all']) {
      const counts = new Map<string, number>();
      for (const { user, time } of this.clicks) {
        const name = `${topic === 'of-all' ? 'all' : user} ${time - (time % WINDOW_MS)}`;
        counts.set(name, (counts.get(name) ?? 0) + 1);
      }
      const windows = async (): Promise<string[]> =>
        (await logOf<{ key: string; windowStart: string; clicks: number }>(client, topic, 1)).map(
          ({ value }) => `${value.key} ${Date.parse(value.windowStart)} ${value.clicks}`,
        );
      for (let seconds = 0; seconds < 30 && (await windows()).length < counts.size; seconds++) await pause(1_000);
      assert.deepEqual((await windows()).sort(), [...counts].map((each) => each.join(' ')).sort());
    }
    assert.deepEqual(await this.problems(), []);
    await client.close();
  }
}
