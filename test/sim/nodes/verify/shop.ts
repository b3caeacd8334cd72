import { setTimeout as pause } from 'node:timers/promises';
import type { PartitionProgress } from '#api';
import { TidelineClient, json } from '#client';
import { untilTrue } from '../../../support/until-true.js';
import { ask, call } from '../rest-calls.js';
import type { SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';

export const VIEWS = `
  import { Apply, View, count, events, sum, table } from 'tideline/views';
  @View({ topic: 'sales', name: 'counts', version: 1 })
  export class Counts { @Apply('sold') add(count) { return (count ?? 0) + 1; } }
  export const windows = events('sales').finalWindows({ sizeMs: 1000 }, { sales: count() }).to('windows', { name: 'windows', version: 1 });
  export const total = table('plain').aggregate({ rounds: sum((round) => round) }).view({ name: 'total', version: 1 });`;

const KEYS = [...'abcd'];
const TRIMMED = { retention: { ms: 1000 } };
const TOPICS = {
  plain: {},
  viewless: { view: { kind: 'none' } },
  windows: { view: { kind: 'none' } },
  sales: { view: { kind: 'none' }, ...TRIMMED },
  trimmed: TRIMMED,
  compacted: { compact: true, ...TRIMMED },
  split: TRIMMED,
  archived: { view: { kind: 'map', archive: true } },
};
const WRITTEN = ['plain', 'viewless', 'sales', 'trimmed', 'compacted', 'split'];
const MAPS = ['plain', 'trimmed', 'compacted', 'split'];
/** Each key is written in a quick run of appends, so that the logs join the journal. */
const APPENDS = 3;

/** The answer to each question, or null if the node has refused it. */
export type Answers = Readonly<Record<string, string | null>>;

/** An application with each kind of topic and view, on a sole node. */
export class Shop {
  rounds = 0;

  constructor(
    private readonly cluster: SeededCluster,
    private readonly node: SeededNode,
  ) {}

  async create(): Promise<void> {
    for (const [name, settings] of Object.entries(TOPICS))
      await call(this.node, '/v1/topics', { body: { name, ...settings } });
  }

  /** Changes every topic and view. Each round also has a key of its own, which no later write restores. */
  async write(): Promise<void> {
    const { node } = this;
    const round = ++this.rounds;
    const value = json(round);
    const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
    const records = [...KEYS, `round-${round}`].map((key) => ({ key, type: 'sold', value }));
    for (let left = APPENDS; left > 0; left--) await Promise.all(WRITTEN.map((topic) => client.append(topic, records)));
    await client.set('archived', `round-${round}`, value, { ttlMs: 1 });
    await call(node, '/v1/groups/billing/offsets', { method: 'PUT', body: { topic: 'viewless', to: 'latest' } });
    await client.close();
  }

  async split(): Promise<void> {
    const { code, stderr } = await this.cluster.tideline(
      this.node,
      'topic',
      'alter',
      'split',
      '--partitions=2',
      '--yes',
    );
    if (code !== 0) throw new Error(stderr);
  }

  /** Writes, and waits until the logs with a retention have lost the rounds before. */
  async writeAndTrim(): Promise<void> {
    const client = await TidelineClient.connect({ addresses: [this.node.nativeAddress] });
    const extents = () =>
      Promise.all(['sales', 'trimmed', 'compacted', 'split'].map((topic) => client.extent(topic, 0)));
    const before = await extents();
    await untilTrue(
      'the logs to be trimmed',
      async () => {
        await this.write();
        await pause(3000);
        return (await extents()).every(({ firstOffset }, i) => firstOffset > before[i].firstOffset);
      },
      120_000,
    );
    await client.close();
  }

  /** Waits until the windows of the last round have closed. A round has two if it was written at the turn of a second. */
  untilStreamHasSent(): Promise<void> {
    return untilTrue('the last window', async () => {
      const { records } = await call<{ records: { key: string; value: { sales: number } }[] }>(
        this.node,
        '/v1/topics/windows/records?from=earliest&limit=1000',
      );
      const windows = records.filter(({ key }) => key === `round-${this.rounds}`);
      return windows.reduce((sum, { value }) => sum + value.sales, 0) === APPENDS;
    });
  }

  async answers(): Promise<Answers> {
    const entries = ({ entries }: { entries: { key: string; value: unknown }[] }): unknown =>
      entries.map(({ key, value }) => `${key}=${JSON.stringify(value)}`).toSorted();
    const records = ({ records }: { records: { offset: number; key: string; value: unknown }[] }): unknown =>
      records.map(({ offset, key, value }) => `${offset} ${key}=${JSON.stringify(value)}`);
    const offsets = ({ partitions }: { partitions: PartitionProgress[] }): unknown =>
      partitions.map(({ committedOffset }) => committedOffset);
    const questions: [string, (body: never) => unknown][] = [
      ...[...MAPS, 'counts', 'total'].map((view): [string, typeof entries] => [
        `/v1/views/${view}/entries?values=true&limit=1000`,
        entries,
      ]),
      ...['plain', 'viewless', 'windows'].map((topic): [string, typeof records] => [
        `/v1/topics/${topic}/records?from=earliest&limit=1000`,
        records,
      ]),
      ['/v1/views/archived/archive', entries],
      ['/v1/groups/billing', offsets],
    ];
    const answered = questions.map(async ([path, essenceOf]) => {
      const answer = await ask(this.node, path).catch(() => null);
      // A client error, such as 404, claims to know the answer.
      if (answer === null || answer.status >= 500) return [path, null];
      return [path, answer.status === 200 ? JSON.stringify(essenceOf(answer.json as never)) : answer.text];
    });
    return Object.fromEntries(await Promise.all(answered)) as Answers;
  }

  /** @throws unless the answers have every acknowledged write */
  assertWhole(answers: Answers): void {
    const own = Array.from({ length: this.rounds }, (_, i) => i + 1);
    const rows = (ofKey: number, ofRound: (round: number) => number): string =>
      JSON.stringify(
        [...KEYS.map((key) => `${key}=${ofKey}`), ...own.map((round) => `round-${round}=${ofRound(round)}`)].toSorted(),
      );
    for (const [path, answer] of Object.entries(answers)) {
      const [, , kind, name] = path.split('/');
      const isMap = kind === 'views' && MAPS.includes(name);
      const expected = isMap
        ? rows(this.rounds, (round) => round)
        : name === 'counts'
          ? rows(APPENDS * this.rounds, () => APPENDS)
          : null;
      const isWhole = expected === null ? answer?.startsWith('[') && answer !== '[]' : answer === expected;
      if (!isWhole) throw new Error(`the intact node answers ${path} with ${answer}`);
    }
  }
}
