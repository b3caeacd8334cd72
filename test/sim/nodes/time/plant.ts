import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from '#api';
import { TidelineClient, json } from '#client';
import { untilTrue } from '../../../support/until-true.js';
import type { TeamPartition } from '../follow/team-kafka.js';
import { logOf } from '../intake/final-checks.js';
import { ask, call } from '../rest-calls.js';
import type { SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import { KINDS, LAST_TIMER_MS, type Reading } from './naive-folds.js';

const USERS = ['ann', 'bob', 'cy', 'di'];
const PRODUCERS = 3;
/** Producers write to two of them, so that one is idle. */
export const PARTITIONS = 3;
const KAFKA_RETRY = { minMs: 100, maxMs: 10_000 };
const RESULTS_MS_MAX = 120_000;

export interface Design {
  readonly isInKafka: boolean;
  /** The topic's `delayMs`; 0: it declares none. */
  readonly delayMs: number;
  /** Whether the states are behind a stream that gives the events their users as keys. */
  readonly isRekeyed: boolean;
  readonly kinds: readonly string[];
  readonly hasLateTo: boolean;
}

const viewsOf = ({ delayMs, isRekeyed, kinds, hasLateTo }: Design): string => `
  import { z } from 'zod';
  import { count, events, topic } from 'tideline/views';
  const log = (name, more) => topic(name, { events: { reading: z.any() }, view: { kind: 'none' }, partitions: 1, ...more });
  const first = events(log('readings', { partitions: ${PARTITIONS}, ${delayMs > 0 ? `delayMs: ${delayMs}` : ''} }));
  const source = ${isRekeyed ? `first.keyBy(({ user }) => user).to(log('by-user', { partitions: 2 }), { name: 'by-user', version: 1 })` : 'first'};
  const into = (chain, name) => chain.to(log(name), { name, version: 1, ${hasLateTo ? `lateTo: log(name + '-late')` : ''} });
  ${kinds.map((kind) => `export const ${kind} = into(source.${KINDS[kind].code}, '${kind}');`).join('\n')}
  export const total = ${kinds[0]}.aggregate({ n: count() }).view({ name: 'total', version: 1 });`;

/** A plant whose producers deliver readings after delays, and the cluster that folds them. */
export class Plant {
  readonly readings: Reading[] = [];
  readonly inKafka: TeamPartition[];
  private clients: TidelineClient[] = [];

  constructor(
    readonly cluster: SeededCluster,
    readonly design: Design,
  ) {
    this.inKafka = design.isInKafka ? cluster.simulation.teamKafka.create('readings', PARTITIONS) : [];
  }

  get running(): SeededNode[] {
    return this.cluster.processes.filter(({ running }) => running);
  }

  async start(nodes: number): Promise<void> {
    const { cluster, design } = this;
    const ofKafka = design.isInKafka ? ['--kafka=memory:9092', '--kafka-follow=readings'] : [];
    const args = [...ofKafka, `--snapshot-interval-ms=${cluster.simulation.pick([1_000, 60_000])}`];
    const addresses = (await cluster.start({ nodes, args, views: viewsOf(design) })).map((node) => node.nativeAddress);
    await untilTrue('a default read', async () => (await this.read()) !== null);
    await untilTrue(
      'all replicas',
      async () => (await call<Cluster>(this.running[0], '/v1/cluster')).moves.length === 0,
    );
    const connect = (): Promise<TidelineClient> => TidelineClient.connect({ addresses, timeoutMs: RESULTS_MS_MAX });
    this.clients = await Promise.all(Array.from({ length: PRODUCERS }, connect));
  }

  /** Makes a reading now, and resolves when a producer has appended it, which it first tries after this delay. */
  async produce(delayMs: number): Promise<void> {
    const { simulation } = this.cluster;
    const [user, at] = [simulation.pick(USERS), Date.now()];
    const reading = { id: this.readings.length + 1, user, at, isOrder: simulation.pick([true, false]) };
    this.readings.push(reading);
    await pause(delayMs);
    const key = this.design.isRekeyed ? `site-${reading.id % 2}` : user;
    if (!this.design.isInKafka)
      return void (await simulation
        .pick(this.clients)
        .append('readings', { key, type: 'reading', value: json(reading), timestamp: at }));
    for (let ms = KAFKA_RETRY.minMs; simulation.teamKafka.isDown; ms = Math.min(2 * ms, KAFKA_RETRY.maxMs))
      await pause(ms);
    this.inKafka[reading.id % 2].append({
      key: Buffer.from(key),
      value: Buffer.from(JSON.stringify(reading)),
      timestamp: at,
    });
  }

  /** Makes a default read behind the first stream, as a dashboard does. Resolves with null if it fails. */
  async read(): Promise<number | null> {
    const node = this.cluster.simulation.pick(this.cluster.processes);
    const answer = await ask<{ n: number }>(node, '/v1/views/total/entries/all').catch(() => null);
    return answer?.status === 200 ? answer.json.n : answer?.json.code === 'unknown-entry' ? 0 : null;
  }

  /** Compares each stream with its naive fold, and resolves with the number of late events. Only those in `overdue` may be late. */
  async compare(overdue: ReadonlySet<number>): Promise<number> {
    const { kinds, delayMs, hasLateTo } = this.design;
    await pause(delayMs + LAST_TIMER_MS);
    let count = 0;
    for (const kind of kinds) {
      // The streams may still wait for the producers of the last outage. A wrong record never goes away.
      let found = await this.differencesOf(kind);
      for (let ms = 0; ms < RESULTS_MS_MAX && (found.unexplained.length > 0 || found.isWaiting); ms += 2_000)
        found = await pause(2_000).then(() => this.differencesOf(kind));
      assert.deepEqual(found.unexplained, [], `${kind} differs from the naive fold: ${found.unexplained.join('\n')}`);
      const blamed = found.late.filter(({ id }) => !overdue.has(id));
      assert.deepEqual(blamed, [], `${kind} counts events as late that were in time: ${JSON.stringify(blamed)}`);
      const isNamed = async (): Promise<boolean> =>
        (await call<Cluster>(this.running[0], '/v1/cluster')).problems.some(
          ({ code, detail }) => code === 'view-late-events' && detail.includes(`stream.${kind} `),
        );
      await untilTrue(`the status of ${kind}`, async () => (await isNamed()) === (found.late.length > 0 && !hasLateTo));
      count += found.late.length;
    }
    return count;
  }

  /** With `lateTo`, the results are exactly those of the other events. Without it, only a user with a listed late event may differ. */
  private async differencesOf(kind: string): Promise<{ late: Reading[]; unexplained: string[]; isWaiting: boolean }> {
    const [[client], [node], { hasLateTo }] = [this.clients, this.running, this.design];
    const { stream } = await call<{ stream: { lateEvents: number; lag: number } }>(node, `/v1/views/stream.${kind}`);
    const listed = async (): Promise<{ value: Reading }[]> =>
      stream.lateEvents === 0
        ? []
        : (await call<{ events: { value: Reading }[] }>(node, `/v1/views/stream.${kind}/late-events`)).events;
    const late = (await (hasLateTo ? logOf<Reading>(client, `${kind}-late`, 1) : listed())).map(({ value }) => value);
    const sent = await logOf<string>(client, kind, 1);
    const unexplained = USERS.flatMap((user) => {
      if (!hasLateTo && late.some((each) => each.user === user)) return [];
      const own = this.readings.filter((each) => each.user === user && !late.some(({ id }) => id === each.id));
      const [wanted, got] = [
        KINDS[kind].resultsOf(own),
        sent.filter(({ key }) => key === user).map(({ value }) => value),
      ];
      if (wanted.toSorted().join() === got.toSorted().join()) return [];
      const only = (one: string[], other: string[]): string => one.filter((each) => !other.includes(each)).join();
      return `${user} lacks [${only(wanted, got)}], and has [${only(got, wanted)}] among ${got.length} of ${wanted.length}`;
    });
    if (late.length !== stream.lateEvents)
      unexplained.push(`${late.length} of ${stream.lateEvents} late events are there`);
    return { late, unexplained, isWaiting: stream.lag !== 0 };
  }
}
