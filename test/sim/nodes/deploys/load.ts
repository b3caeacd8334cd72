import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { json, type TidelineClient } from '#client';
import { untilTrue } from '../../../support/until-true.js';
import { ask, type RestAnswer, type RestCall } from '../rest-calls.js';
import type { SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import type { Ledger } from './ledger.js';
import { TOPIC_OF, fits, wereAppliedInTurn, type KeyEvents, type Row, type Topic, type ViewName } from './model.js';

const CUSTOMERS = ['c0', 'c1', 'c2', 'c3'];
const VIEWS = Object.keys(TOPIC_OF) as ViewName[];
/** A caller's pause is random up to this. Most calls are made while a release is under way, where they can find something. */
const TURN_MS_MAX = { busy: 250, idle: 2_000 };

type Consistency = 'linearizable' | 'stale';

interface Page {
  readonly entries: readonly { readonly key: string; readonly value: Row }[];
}

const noEvents = (): Map<string, KeyEvents> =>
  new Map(CUSTOMERS.map((customer) => [customer, { floors: [], acknowledged: 0 }]));

/** Writes events, reads all views on all nodes, and compares every answer with the model. */
export class Load {
  readonly counts = { writes: 0, answers: 0, 'failed calls': 0, 'sent records': 0, 'published records': 0 };
  isBusy = false;
  /** The time since which no fault has happened; infinite during a fault. A call that begins after it must not fail. */
  calmSinceMs = 0;
  /** The node that was cut off, with the place of the last release that it must have. */
  cutOff: { readonly node: SeededNode; readonly floor: number } | null = null;
  private readonly events: Readonly<Record<Topic, Map<string, KeyEvents>>> = { orders: noEvents(), usage: noEvents() };
  private isOver = false;
  private working: Promise<unknown> | null = null;

  constructor(
    private readonly cluster: SeededCluster,
    private readonly ledger: Ledger,
    readonly client: TidelineClient,
  ) {}

  /** Resolves when each key has an event, and goes on until `stop`. */
  async start(): Promise<void> {
    const { simulation, processes } = this.cluster;
    const topics = ['orders', 'usage'] as const;
    await Promise.all(topics.flatMap((topic) => CUSTOMERS.map((customer) => this.write(topic, customer))));
    const callers = [
      ...topics.map((topic) => () => this.write(topic, simulation.pick(CUSTOMERS))),
      ...processes.map(
        (node) => () => this.read(node, simulation.pick(VIEWS), simulation.pick(['linearizable', 'stale'])),
      ),
      () => this.probe(simulation.pick(processes)),
    ];
    const repeat = async (call: () => Promise<unknown>): Promise<void> => {
      for (; !this.isOver; await this.nextTurn()) await call();
    };
    this.working = Promise.all(callers.map(repeat)).catch((error: unknown) => simulation.fail(error));
  }

  /** An idle caller wakes when a release begins. */
  private async nextTurn(): Promise<void> {
    const { simulation } = this.cluster;
    const untilMs = Date.now() + simulation.upTo(TURN_MS_MAX.idle);
    do await pause(simulation.upTo(TURN_MS_MAX.busy));
    while (!this.isBusy && Date.now() < untilMs);
  }

  async stop(): Promise<void> {
    this.isOver = true;
    await this.working;
  }

  private failed(what: string, beganMs: number): void {
    this.counts['failed calls']++;
    assert(beganMs < this.calmSinceMs, `without any fault, ${what}`);
  }

  private async write(topic: Topic, customer: string): Promise<void> {
    const events = this.events[topic].get(customer)!;
    const n = events.floors.push(this.ledger.floor);
    const record = { key: customer, value: json({ customer, n }), ...(topic === 'usage' && { type: 'used' }) };
    const options = { idempotencyKey: randomUUID() };
    for (; events.acknowledged < n; await pause(1)) {
      const beganMs = Date.now();
      try {
        await this.client.append(topic, record, options);
        events.acknowledged = n;
      } catch (error) {
        this.failed(`a write to ${topic} fails: ${(error as Error).message}`, beganMs);
        await this.nextTurn();
      }
    }
    this.counts.writes++;
  }

  /** Resolves with null if the request fails with a status other than the expected one. */
  private async request<Body>(
    node: SeededNode,
    path: string,
    { expected, ...call }: RestCall & { readonly expected?: string } = {},
  ): Promise<RestAnswer<Body> | null> {
    const beganMs = Date.now();
    const answer = await ask<Body>(node, path, call).catch(() => null);
    if (answer !== null && (answer.status < 300 || answer.json.code === expected)) return answer;
    this.failed(`${node.name} answers ${path} with ${answer?.text ?? 'nothing'}`, beganMs);
    return null;
  }

  /** All rows of an answer must come from one release that has served, and from none before the last confirmed one. */
  private async read(node: SeededNode, view: ViewName, consistency: Consistency): Promise<Page | null> {
    const { ledger, cutOff } = this;
    const { floor } = consistency === 'stale' && node === cutOff?.node ? cutOff : ledger;
    const keys = this.events[TOPIC_OF[view]];
    const least = new Map(
      Array.from(keys, ([key, { acknowledged }]) => [key, consistency === 'stale' ? 0 : acknowledged]),
    );
    // The projection is read through its index.
    const body = view === 'totals' ? { where: { customer: CUSTOMERS } } : undefined;
    const path = `/v1/views/${view}/${body ? 'find?' : 'entries?values=true&'}consistency=${consistency}`;
    const answer = await this.request<Page>(node, path, { body });
    if (answer === null) return null;
    const { entries } = answer.json;
    const { served } = ledger;
    const what = `${node.name} answers a ${consistency} read of ${view} with ${JSON.stringify(entries.map(({ value }) => value))}`;
    for (const [key, { floors }] of keys) {
      const n = entries.find((entry) => entry.key === key)?.value.n ?? 0;
      assert(
        n >= least.get(key)! && n <= floors.length,
        `${what}, but ${key} has ${least.get(key)} to ${floors.length} events`,
      );
    }
    const isBy = (place: number): boolean =>
      entries.every(({ key, value }) => fits(view, key, value, keys.get(key)!, served.slice(0, place + 1)));
    assert(
      served.some((_, place) => place >= floor && isBy(place)),
      `${what}, which fits none of ${JSON.stringify(served.slice(floor))}`,
    );
    this.counts.answers++;
    return answer.json;
  }

  /** The schema of `probes` takes only its own mark, so the answer to a write tells by which release it was checked. */
  async probe(node: SeededNode): Promise<void> {
    const { ledger } = this;
    const { floor } = ledger;
    const mark = this.cluster.simulation.pick(ledger.offered.slice(-2)).marks.probes;
    const call = { method: 'PUT', body: { mark }, expected: 'invalid-value' };
    const answer = await this.request(node, '/v1/views/probes/entries/k', call);
    if (answer === null) return;
    const marks = ledger.served.slice(floor).map((edition) => edition.marks.probes);
    assert(
      marks.some((each) => (each === mark) === answer.status < 300),
      `${node.name} answers a write of mark ${mark} with ${answer.text}, but its schema has one of the marks ${marks}`,
    );
    this.counts.answers++;
  }

  /** Reads each view on each node. Resolves with the answers by view. */
  readAll(nodes: readonly SeededNode[], consistency: Consistency): Promise<(Page | null)[][]> {
    return Promise.all(VIEWS.map((view) => Promise.all(nodes.map((node) => this.read(node, view, consistency)))));
  }

  /** Makes stale reads on all nodes. The node that was cut off gets the calls that it must not answer by an earlier release. */
  askAll(): Promise<unknown> {
    const node = this.cutOff?.node;
    return Promise.all([
      this.readAll(this.cluster.processes, 'stale'),
      node && this.readAll([node], 'linearizable'),
      node && this.probe(node),
    ]);
  }

  /** Resolves with the values of each key's records, once the last of them is the one that is due. */
  private async recordsOf<Value extends Row>(
    topic: string,
    isLast: (value: Value) => boolean,
  ): Promise<Map<string, Value[]>> {
    const values = new Map<string, Value[]>(CUSTOMERS.map((customer) => [customer, []]));
    const reading = new AbortController();
    const tail = async (): Promise<void> => {
      for await (const { key, value } of this.client.tail(topic, { from: 'earliest', signal: reading.signal }))
        values.get(String(key))!.push(JSON.parse(String(value)) as Value);
    };
    const tailing = tail();
    const isWhole = async (): Promise<boolean> =>
      [...this.events.orders].every(([key, { acknowledged }]) => {
        const last = values.get(key)!.at(-1);
        return last?.n === acknowledged && isLast(last);
      });
    await untilTrue(`the last records of ${topic}`, isWhole);
    reading.abort();
    await tailing;
    return values;
  }

  /** Checks the states that were carried over, the stream's records and the published ones. The writers must have stopped. */
  async checkEnd(): Promise<void> {
    const { served } = this.ledger;
    for (const pages of await this.readAll(this.cluster.processes, 'linearizable')) {
      const rows = pages.map((page) => page!.entries.map(({ value }) => value));
      for (const other of rows) assert.deepEqual(other, rows[0], 'the nodes have different rows');
    }
    for (const [key, sent] of await this.recordsOf<Row & { seen: number }>('numbered', () => true)) {
      const { floors } = this.events.orders.get(key)!;
      const what = `the stream has sent ${JSON.stringify(sent)} for ${key}`;
      assert(
        sent.every(({ n, seen }, i) => n === i + 1 && seen === n),
        `${what}, and not each event once`,
      );
      const marks = sent.map(({ mark }) => mark!);
      assert(wereAppliedInTurn(marks, floors, served, 'stream'), `${what}, with marks out of turn`);
      this.counts['sent records'] += sent.length;
    }
    const { latest } = served.at(-1)!.marks;
    for (const [key, rows] of await this.recordsOf('published', ({ mark }) => mark === latest)) {
      const what = `the view has published ${JSON.stringify(rows)} for ${key}`;
      const isNews = (row: Row, i: number): boolean =>
        i === 0 || (row.n >= rows[i - 1].n && !isDeepStrictEqual(row, rows[i - 1]));
      assert(rows.every(isNews), `${what}, which repeats a row or goes back`);
      const { floors } = this.events.orders.get(key)!;
      const marks = rows.map(({ mark }) => mark!);
      assert(
        wereAppliedInTurn(
          marks,
          rows.map(({ n }) => floors[n - 1]),
          served,
          'latest',
        ),
        `${what}, with marks out of turn`,
      );
      this.counts['published records'] += rows.length;
    }
  }
}
