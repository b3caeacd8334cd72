import { isDeepStrictEqual } from 'node:util';
import { expect, test } from '@jest/globals';
import type { DeletionPreview } from '#api';
import { TidelineClient, json, type TransactionScope } from '#client';
import { SeededRng, isTidelineError, randomBelow, type Rng } from '#kernel';
import { FIELDS, RelationsModel, TOPICS, pick, randomRelations, topicOf, viewsOf } from './relations-model.js';
import type { Row, Rows, Writes } from './relations-model.js';
import { call } from './rest-calls.js';
import { onSeededNodes } from './seeded-cluster.js';

const FIRST_SEED = Number(process.env['SIM_SEED'] ?? 1);
const SEEDS = Array.from({ length: Number(process.env['SIM_SEEDS'] ?? 0) || 1 }, (_, i) => FIRST_SEED + i);
const STEPS = 20;
const KEYS = ['a', 'b', 'c', 'd', 'e'];
const NAMES = TOPICS.flatMap((topic) => KEYS.map((key) => `${topic}/${key}`));
const NO_WRITES: Writes = { before: [], deleted: [], behind: [] };

/** A call, and what the model says of it: its answer and the rows that it leaves. */
interface Action {
  readonly shown: unknown;
  run(client: TidelineClient): Promise<unknown>;
  expected(rows: Rows): readonly [answer: unknown, rows: Rows];
}

const partsOf = (name: string): [topic: string, key: string] => name.split('/') as [string, string];
const sorted = (rows: Rows): [string, Row][] => [...rows].sort(([a], [b]) => (a < b ? -1 : 1));
const orRefused = (error: unknown): string => {
  if (isTidelineError(error, 'missing-parent') && error.outcome === 'rejected') return 'refused';
  throw error;
};

const ordersOf = <Item>(items: readonly Item[]): Item[][] =>
  items.length < 2
    ? [[...items]]
    : items.flatMap((item, i) => ordersOf(items.toSpliced(i, 1)).map((rest) => [item, ...rest]));

const countsOf = (dependents: DeletionPreview['dependents']): Record<string, number> => {
  const counts: Record<string, number> = {};
  for (const { topic, field, onDelete, rows } of dependents) {
    const label = onDelete === 'delete' ? `delete ${topic}` : `${onDelete} ${topic}.${field}`;
    counts[label] = (counts[label] ?? 0) + rows!;
  }
  return counts;
};

/** Reads all rows in a transaction that writes nothing, and so at one moment. */
const storedRows = (client: TidelineClient): Promise<Rows> =>
  client.transaction(async (tx) => {
    const pages = await Promise.all(TOPICS.map((topic) => tx.find(topic)));
    return new Map(
      pages.flatMap(({ entries }, i) =>
        entries.map((entry) => [`${TOPICS[i]}/${entry.keyText()}`, entry.json() as Row]),
      ),
    );
  });

/** Makes random calls that mostly name existing rows. */
class Actions {
  constructor(
    private readonly rng: Rng,
    private readonly model: RelationsModel,
    private readonly rows: Rows,
  ) {}

  name(): string {
    return pick(this.rng, this.rows.size > 0 && randomBelow(this.rng, 8) > 0 ? [...this.rows.keys()] : NAMES);
  }

  put(name = pick(this.rng, NAMES)): [string, Row] {
    const { rng, model, rows } = this;
    const [p, q] = FIELDS.map((field) => {
      const { parent } = model.relations.find((each) => each.child === topicOf(name) && each.field === field)!;
      const keys = KEYS.filter((key) => rows.has(`${parent}/${key}`) || randomBelow(rng, 30) === 0);
      return pick(rng, [...keys, null, null]);
    });
    return [name, { tag: randomBelow(rng, 3), p, q }];
  }

  set(put = this.put()): Action {
    return this.writing({ ...NO_WRITES, before: [put] }, (client) => client.set(...partsOf(put[0]), json(put[1])));
  }

  del(): Action {
    const name = this.name();
    return this.writing({ ...NO_WRITES, deleted: [name] }, (client) => client.del(...partsOf(name)));
  }

  /** A transaction that reads behind its deletions, and again behind its last puts. */
  transaction(): Action {
    const { rng, model } = this;
    const some = <Item>(max: number, make: () => Item): Item[] =>
      Array.from({ length: randomBelow(rng, max + 1) }, make);
    const writes: Writes = {
      before: some(2, () => this.put()),
      deleted: [this.name(), ...some(1, () => this.name())],
      behind: some(1, () => this.put()),
    };
    const written = [...writes.before, ...writes.behind].map(([name]) => topicOf(name));
    // A query by the topic's name cannot follow a put to that topic.
    const queried = pick(rng, [null, ...TOPICS.filter((topic) => !written.includes(topic))].toReversed());
    const [names, p] = [
      [this.name(), this.name(), ...writes.before.map(([name]) => name)],
      pick(rng, [null, [...KEYS, null], KEYS]),
    ];
    const read = async (tx: TransactionScope): Promise<unknown> => {
      const found = queried === null ? null : await tx.find(queried, { where: { p }, limit: 3 });
      const entries = await Promise.all(names.map((name) => tx.get(...partsOf(name))));
      return [
        entries.map((entry) => entry?.json() ?? null),
        found?.total ?? 0,
        found?.entries.map((entry) => entry.json()) ?? [],
      ];
    };
    const readIn = (rows: Rows): unknown => {
      const found = sorted(rows).filter(([name, row]) => topicOf(name) === queried && [p].flat().includes(row.p));
      return [names.map((name) => rows.get(name) ?? null), found.length, found.slice(0, 3).map(([, row]) => row)];
    };
    return {
      shown: { writes, names, queried, p },
      run: (client) =>
        client
          .transaction(async (tx) => {
            for (const [name, row] of writes.before) tx.set(...partsOf(name), json(row));
            for (const name of writes.deleted) tx.delete(...partsOf(name));
            const first = await read(tx);
            for (const [name, row] of writes.behind) tx.set(...partsOf(name), json(row));
            return [first, await read(tx)];
          })
          .catch(orRefused),
      expected: (rows) => {
        const next = model.committed(rows, writes);
        return next === null
          ? ['refused', rows]
          : [[readIn(model.after(rows, { ...writes, behind: [] })), readIn(next)], next];
      },
    };
  }

  deleteMany(): Action & { matchesIn(rows: Rows): string[] } {
    const { rng, model } = this;
    const [topic, tag] = [pick(rng, TOPICS), randomBelow(rng, 3)];
    const matchesIn = (rows: Rows): string[] =>
      [...rows].flatMap(([name, row]) => (topicOf(name) === topic && row.tag === tag ? name : []));
    return {
      shown: { deleteMany: topic, tag },
      matchesIn,
      run: (client) =>
        client
          .deleteMany(topic, { where: { tag } })
          .then(({ deleted, dependents }) => [deleted, countsOf(dependents)], orRefused),
      expected: (rows) => {
        const deleted = matchesIn(rows);
        const next = model.committed(rows, { ...NO_WRITES, deleted });
        return next === null ? ['refused', rows] : [[deleted.length, model.reachedBy(rows, deleted)], next];
      },
    };
  }

  private writing(writes: Writes, write: (client: TidelineClient) => Promise<unknown>): Action {
    return {
      shown: writes,
      run: (client) => write(client).then(() => 'ok', orRefused),
      expected: (rows) => {
        const next = this.model.committed(rows, writes);
        return next === null ? ['refused', rows] : ['ok', next];
      },
    };
  }
}

test.each(SEEDS)('random relations do what a model says, also when their writers race (seed %i)', (seed) =>
  onSeededNodes(async (cluster) => {
    const rng = new SeededRng(seed);
    const model = new RelationsModel(randomRelations(rng));
    const nodes = await cluster.start({ nodes: seed % 2 === 0 ? 3 : 1, views: viewsOf(rng, model.relations) });
    const addresses = nodes.map(({ nativeAddress }) => nativeAddress);
    const clients = await Promise.all([0, 1, 2].map(() => TidelineClient.connect({ addresses })));
    let rows: Rows = new Map();

    /** Runs the calls at once. Their answers and the rows that they leave must be those of one order of them. */
    const race = async (actions: readonly Action[]): Promise<void> => {
      const answers = await Promise.all(actions.map((action, i) => action.run(clients[i])));
      const stored = await storedRows(clients[0]);
      const outcomes = ordersOf([...actions.keys()]).map((order) => {
        const expected: unknown[] = [];
        let state = rows;
        for (const i of order) [expected[i], state] = actions[i].expected(state);
        return { answers: expected, rows: sorted(state) };
      });
      const found = { answers: JSON.parse(JSON.stringify(answers)) as unknown, rows: sorted(stored) };
      const story = JSON.stringify({
        relations: model.relations,
        rows: sorted(rows),
        calls: actions.map(({ shown }) => shown),
      });
      const wanted = outcomes.find((each) =>
        isDeepStrictEqual(JSON.parse(JSON.stringify(each)), JSON.parse(JSON.stringify(found))),
      );
      expect({ story, ...found }).toEqual({ story, ...(wanted ?? outcomes[0]) });
      rows = stored;
    };

    /** The steps of `deleteMany` are no transaction. They may take only rows that were doomed before or after a racing put. */
    const raceDeleteMany = async (actions: Actions): Promise<void> => {
      const [many, put] = [actions.deleteMany(), actions.put(actions.name())];
      await Promise.all([many.run(clients[0]), actions.set(put).run(clients[1])]);
      const stored = await storedRows(clients[0]);
      const [before, after] = [rows, new Map([...rows, put])].map((state) =>
        model.doomed(state, many.matchesIn(state)),
      );
      expect([...rows.keys()].filter((name) => !stored.has(name) && !before.has(name) && !after.has(name))).toEqual([]);
      expect(model.orphansIn(stored)).toEqual([]);
      rows = stored;
    };

    for (let step = 0; step < STEPS; step++) {
      for (let tries = 0; rows.size < 14 && tries < 10; tries++) {
        const filling = new Actions(rng, model, rows);
        const action = filling.set(
          filling.put(
            pick(
              rng,
              NAMES.filter((name) => !rows.has(name)),
            ),
          ),
        );
        const [answer, next] = action.expected(rows);
        expect(await action.run(clients[0])).toBe(answer);
        rows = next;
      }
      const actions = new Actions(rng, model, rows);
      const any = (): Action => actions[pick(rng, ['set', 'del', 'transaction'] as const)]();
      const name = actions.name();
      const preview = await call<DeletionPreview>(
        pick(rng, nodes),
        `/v1/views/${partsOf(name).join('/entries/')}/dependents`,
      );
      expect([countsOf(preview.dependents), preview.complete]).toEqual([model.reachedBy(rows, [name]), true]);
      const kind = randomBelow(rng, 6);
      if (kind === 0) await raceDeleteMany(actions);
      else
        await race(kind === 1 ? [actions.deleteMany()] : kind === 2 ? [actions.transaction()] : [any(), any(), any()]);
    }
  }, seed)(),
);

const BILLING = `
  import { z } from 'zod';
  import { topic } from 'tideline/views';
  export const tenants = topic('tenants', { value: z.object({ plan: z.string() }) });
  export const invoices = topic('invoices', { value: z.object({ tenant: z.string() }), belongsTo: { tenant: tenants } });
  export const lines = topic('lines', { value: z.object({ invoice: z.string() }), belongsTo: { invoice: invoices } });`;

test(
  'deleteMany stops at a row that no longer matches, and goes on after its node is killed and restarted',
  onSeededNodes(async (cluster) => {
    const nodes = await cluster.start({ nodes: 1, views: BILLING });
    const connect = (given: typeof nodes) =>
      TidelineClient.connect({ addresses: given.map(({ nativeAddress }) => nativeAddress) });
    const client = await connect(nodes);
    const countOf = async (topic: string, where = {}) => (await client.find(topic, { where, limit: 0 })).total;
    for (const tenant of ['old', 'other']) await client.set('tenants', tenant, json({ plan: tenant }));
    await client.append(
      'invoices',
      ['a', 'b'].map((key) => ({ key, value: json({ tenant: 'old' }) })),
    );
    const lines = Array.from({ length: 4000 }, (_, n) => ({
      key: `l${1000 + n}`,
      value: json({ invoice: n % 2 ? 'a' : 'b' }),
    }));
    await client.append('lines', lines);
    const remove = () => client.deleteMany('tenants', { where: { plan: 'old' } });
    /** Resolves when a step has left fewer lines. It reads without a pause, since the next step follows at once. */
    const untilFewer = async (count: number): Promise<void> => {
      while ((await countOf('lines')) >= count);
    };

    const first = remove();
    await untilFewer(4000);
    await client.set('tenants', 'old', json({ plan: 'paid' }));
    const left = await countOf('lines');
    expect(await first).toEqual({
      deleted: 0,
      dependents: [{ topic: 'lines', field: 'invoice', onDelete: 'delete', rows: 4000 - left }],
    });
    expect([await countOf('lines'), await countOf('invoices')]).toEqual([left, 2]);

    await client.set('tenants', 'old', json({ plan: 'old' }));
    const second = remove();
    await untilFewer(left);
    await client.set('invoices', 'b', json({ tenant: 'other' }));
    const moved = await countOf('lines', { invoice: 'b' });
    await second;
    expect([await countOf('lines'), await countOf('invoices'), await countOf('tenants')]).toEqual([moved, 1, 1]);

    await client.append(
      'lines',
      lines.slice(0, 2500).map(({ key }) => ({ key, value: json({ invoice: 'b' }) })),
    );
    const total = await countOf('lines');
    const third = client.deleteMany('tenants', { all: true });
    await untilFewer(total);
    for (const node of nodes) await node.stop('SIGKILL');
    for (const node of nodes) node.start();
    expect((await third).deleted).toBe(1);
    expect([await countOf('lines'), await countOf('invoices'), await countOf('tenants')]).toEqual([0, 0, 0]);
  }),
);
