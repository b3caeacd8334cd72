import { expect, test } from '@jest/globals';
import { SeededRng, asLogTime, asOffset, murmur2, partitionOf, randomBelow, revealed } from '#kernel';
import { FrozenState, MapView } from '#maps';
import type { FeedChange } from '#wire';
import { DeferredStates } from '../projection/deferred-states.js';
import type { ViewEvent } from '../projection/view-event.js';
import { Dataflow } from './dataflow.js';
import { InPlacePartition } from './in-place-partition.js';
import type { Work } from './operator.js';
import { isSelected } from './partials.js';
import { PlannedViews, viewDefinitionOf } from './plan.js';
import { fieldsReadBy } from './read-fields.js';
import { SharedRows } from './shared-rows.js';
import type { FedPartition } from './source-partition.js';
import { events, table } from './sources.js';
import { groupKey } from './grouping.js';
import {
  asc,
  avg,
  collect,
  count,
  countDistinct,
  desc,
  max,
  median,
  min,
  percentile,
  sum,
  top,
} from './aggregate-calls.js';
import type { Groups, Table } from './table.js';

interface Row {
  readonly g: string;
  readonly n: number;
}
type Rows = Map<string, Row>;
/** The live rows of tables a and b, all events, and the log time. */
interface Sources {
  readonly a: Rows;
  readonly b: Rows;
  readonly events: readonly Row[];
  readonly now: number;
  /** Whether a join or a union follows, which gets a row of an aggregate even for an empty table. */
  readonly isCombined?: boolean;
  /** Gets the rows that a value of a join with pairs has on both sides. */
  readonly noteValue: (lefts: number, rights: number) => void;
}
/** A chain, and the same computation written plainly. */
interface Chain {
  readonly rows: Table<Row>;
  plain(sources: Sources): Rows;
  /** Returns the key of the row that a join finds by a text, where that is not the text itself. */
  readonly keyOf?: ((text: string) => string) | undefined;
}

const FIRST_SEED = Number(process.env['SIM_SEED'] ?? 1);
const SEEDS = Number(process.env['SIM_SEEDS'] ?? 0);
const PARTITIONS = 3;
const KEYS = ['k0', 'k1', 'k2', 'k3', 'k4', 'k/%5', 'é6', 'null'];
const TEXTS = [...KEYS, ''];
const timeOf = ({ n }: Row): number => Math.abs(n) % 40;

/** Folds every column into one row, so that a wrong one shows after further steps too. */
const summary = (
  rows: number,
  total: number,
  mean: number,
  least: number,
  last: string,
  kinds: number,
  best: Row[],
  others: unknown[],
): Row => ({
  g: last,
  n:
    (rows +
      3 * total +
      Math.round(5 * mean) +
      7 * least +
      11 * kinds +
      13 * best[0].n +
      17 * best.at(-1)!.n +
      murmur2(
        Buffer.from(JSON.stringify(others.flat().map((each) => (each instanceof Date ? { ms: +each } : each)))),
      )) %
    97,
});

const orNull = ({ n }: Row): number | null => (n % 5 === 0 ? null : n);
const dateOf = ({ n }: Row): Date => new Date(n);
const FIRST_COLUMNS = {
  rows: count(),
  total: sum((row: Row) => row.n),
  mean: avg((row: Row) => row.n),
  least: min((row: Row) => row.n),
  last: max((row: Row) => row.g),
  kinds: countDistinct((row: Row) => row.n),
  best: top(2, (row: Row) => row.n),
};
/** The first rule of partial aggregates has none of these. */
const LATER_COLUMNS = {
  all: collect(orNull),
  ordered: collect((row: Row) => row.n, [desc((row: Row) => row.g), (row) => row.n]),
  first: top(2, [(row: Row) => row.g, asc(orNull)]),
  middle: median((row: Row) => row.n),
  high: percentile(0.75, (row: Row) => row.n),
  exact: sum((row: Row) => row.n * 0.1, { scale: 1 }),
  text: sum((row: Row) => (row.n / 10).toFixed(1), { scale: 1 }),
  exactMean: avg(orNull, { scale: 2 }),
  given: count(orNull),
  earliest: min(dateOf),
  latest: max(dateOf),
  moments: countDistinct(dateOf),
  dates: collect(dateOf, desc(dateOf)),
};

const compare = <Value>(x: Value, y: Value): number => Number(x > y) - Number(x < y);

const plainLaterColumns = (members: Row[]): unknown[] => {
  const numbers = members.map(({ n }) => n).sort(compare);
  const total = numbers.reduce((x, y) => x + y);
  const given = numbers.filter((n) => n % 5 !== 0);
  const at = (rank: number): number =>
    numbers[Math.floor(rank)] * (1 - (rank % 1)) + numbers[Math.ceil(rank)] * (rank % 1);
  const byOrder = (x: Row, y: Row): number =>
    compare(y.g, x.g) ||
    compare(orNull(x) ?? Infinity, orNull(y) ?? Infinity) ||
    compare(JSON.stringify(x), JSON.stringify(y));
  return [
    [...given, ...Array(numbers.length - given.length).fill(null)],
    members.toSorted((x, y) => compare(y.g, x.g) || x.n - y.n).map(({ n }) => n),
    members.toSorted(byOrder).slice(0, 2),
    ...[0.5, 0.75].map((fraction) => at(fraction * (numbers.length - 1))),
    total / 10,
    (total / 10).toFixed(1),
    given.length === 0 ? null : given.reduce((x, y) => x + y) / given.length,
    given.length,
    new Date(numbers[0]),
    new Date(numbers.at(-1)!),
    new Set(numbers).size,
    numbers.toReversed().map((n) => new Date(n)),
  ];
};

const aggregated = <Context>(groups: Groups<Row, Context, object>, hasLater = true): Table<Row> =>
  groups.aggregate({ ...FIRST_COLUMNS, ...(hasLater && LATER_COLUMNS) } as typeof FIRST_COLUMNS).map((row) => {
    const later = hasLater ? Object.keys(LATER_COLUMNS).map((name) => (row as any)[name]) : [];
    return summary(row.rows, row.total, row.mean, row.least, row.last, row.kinds, row.best, later);
  });

const plainGroups = (rows: Iterable<Row>, keysOf: (row: Row) => string[], hasLater = true): Rows => {
  const groups = new Map<string, Row[]>();
  for (const row of rows) for (const key of keysOf(row)) groups.set(key, [...(groups.get(key) ?? []), row]);
  const summed = (members: Row[]): Row => {
    const numbers = members.map(({ n }) => n);
    const total = numbers.reduce((x, y) => x + y);
    const last = members
      .map(({ g }) => g)
      .sort()
      .at(-1)!;
    const best = members.toSorted((x, y) => y.n - x.n).slice(0, 2);
    return summary(
      members.length,
      total,
      total / members.length,
      Math.min(...numbers),
      last,
      new Set(numbers).size,
      best,
      hasLater ? plainLaterColumns(members) : [],
    );
  };
  return new Map([...groups].map(([key, members]) => [key, summed(members)]));
};

const windowKeys = (row: Row, isKept: (start: number) => boolean): string[] =>
  [0, 10]
    .map((back) => Math.floor(timeOf(row) / 10) * 10 - back)
    .filter(isKept)
    .map((start) => `${row.g}/${new Date(start).toISOString()}`);

/** The values on which rows are joined. Some are null, and some have two parts. */
const VALUES: ((row: Row) => string | number | null | (string | number | null)[])[] = [
  ({ g }) => g,
  ({ n }) => (n % 7 === 0 ? null : Math.abs(n) % 4),
  ({ g, n }) => [g.length, n % 7 === 0 ? null : Math.abs(n) % 3],
];

const groupKeyOf = (text: string): string => (text === '' ? '""' : text);

/** Aggregates all rows. Unlike `aggregated`, it can sum up an empty table. */
const totalOf = <Context>(rows: Pick<Groups<Row, Context, object>, 'aggregate'>): Table<Row> =>
  rows
    .aggregate({ all: count(), given: count(orNull), total: sum(orNull), last: max(({ g }: Row): string | null => g) })
    .map(({ all, given, total, last }) => ({ g: last ?? 'none', n: (all + 3 * given + (total ?? 41)) % 97 }));

const plainTotal = (rows: readonly Row[], { isCombined }: Sources): Rows => {
  const given = rows.flatMap((row) => orNull(row) ?? []);
  const total = given.length === 0 ? 41 : given.reduce((x, y) => x + y);
  const g =
    rows
      .map((row) => row.g)
      .sort()
      .at(-1) ?? 'none';
  return new Map(
    rows.length > 0 || isCombined ? [['all', { g, n: (rows.length + 3 * given.length + total) % 97 }]] : [],
  );
};

const dayOf = ({ n }: Row): Date => new Date((n % 3) * 86_400_000);

/** Joins each row with the latest one of its day. The dates pass through a grouping, `top` and a view. */
const byDays = ({ rows, plain, keyOf }: Chain, name: string): Chain => {
  const days = rows
    .map((row) => ({ at: dateOf(row), day: dayOf(row) }))
    .groupBy(({ day }) => ({ day }))
    .aggregate({ last: top(1, ({ at }) => at) })
    .view({ name, version: 1 });
  return {
    rows: rows.join(days, dayOf, ({ g }, { day, last }) => ({ g, n: day.getUTCDate() + last[0].at.getTime() })),
    plain: (sources) => {
      const all = [...plain({ ...sources, isCombined: true })];
      const lastOf = (day: Date): number =>
        Math.max(...all.filter(([, row]) => +dayOf(row) === +day).map(([, { n }]) => n));
      return new Map(all.map(([key, row]) => [key, { g: row.g, n: dayOf(row).getUTCDate() + lastOf(dayOf(row)) }]));
    },
    keyOf,
  };
};

const combine = (row: Row, partner: Row | null): Row => ({ g: partner?.g ?? row.g, n: row.n - (partner?.n ?? 50) });

const combined = (plain: Chain['plain']) => (sources: Sources) => plain({ ...sources, isCombined: true });

/** A limit that a few rows exceed. One row may still have any number of partners. */
const SMALL_LIMIT = { pairsMax: 3, fewRowsMax: 1 };
/** A node's views pass on narrow rows, drop changes and share what they parse. */
const optionsOfNode = () => ({ ...SMALL_LIMIT, fieldsReadBy, shared: new SharedRows() });
let halts = 0;

/** Returns the rows that a view must have. If it must halt, it returns the counts of each value that it may name. */
const modelOf = (chain: Chain, sources: Omit<Sources, 'noteValue'>, isLimited: boolean): Rows | string[] => {
  const counts: string[] = [];
  const noteValue = (lefts: number, rights: number): void => {
    if (isLimited && lefts * rights > SMALL_LIMIT.pairsMax && Math.min(lefts, rights) > SMALL_LIMIT.fewRowsMax)
      counts.push(`from ${lefts} left and ${rights} right rows`);
  };
  const rows = chain.plain({ ...sources, noteValue });
  return counts.length > 0 ? counts : rows;
};

/** Returns whether the hosts have halted. They must all do so for one reason, and only if the model does. */
const expectHaltAs = (model: Rows | string[], hosts: readonly Dataflow[], place: string): boolean => {
  const reasons = [...new Set(hosts.map(({ deadRows }) => deadRows.haltReason && revealed(deadRows.haltReason)))];
  const expected = Array.isArray(model) ? expect.stringMatching(model.join('|')) : null;
  expect([place, reasons]).toEqual([place, [expected]]);
  halts += Number(expected !== null);
  return expected !== null;
};

/** With `hasPairs`, the chain has at least one `joinMany` or `leftJoinMany`. */
const randomChain = (below: (bound: number) => number, depth: number, names: string[], hasPairs = false): Chain => {
  const hopping = { sizeMs: 20, everyMs: 10, at: timeOf };
  const byG = ({ g }: Row): { g: string } => ({ g });
  if (depth === 0) {
    const name = (['a', 'b', 'events'] as const)[below(3)];
    if (name !== 'events') return { rows: table(name), plain: (sources) => sources[name] };
    if (below(4) === 0) return { rows: totalOf(events<Row>(name)), plain: (all) => plainTotal(all.events, all) };
    const hasLater = below(2) === 0;
    return {
      rows: aggregated(
        events<Row>(name)
          .groupBy(byG)
          .window({ ...hopping, keepMs: 10 }),
        hasLater,
      ),
      plain: (sources) =>
        plainGroups(sources.events, (row) => windowKeys(row, (start) => start + 30 > sources.now), hasLater),
    };
  }
  const isJoin = hasPairs && (depth === 1 || below(2) === 0);
  const { rows, plain, keyOf } = randomChain(below, depth - 1, names, hasPairs && (!isJoin || below(2) === 0));
  const each = (change: (key: string, row: Row, sources: Sources) => [string, Row][]) => (sources: Sources) =>
    new Map([...plain(sources)].flatMap(([key, row]) => change(key, row, sources)));
  const shifted = ({ g, n }: Row): Row => ({ g, n: n + 1 });
  const items = (row: Row): Row[] => [row, shifted(row)].slice(0, timeOf(row) % 3);
  const kind = isJoin ? 9 + below(2) : below(21);
  if (kind === 16) return byDays({ rows, plain, keyOf }, `part${names.push('')}`);
  if (kind === 17) return { rows: totalOf(rows), plain: (all) => plainTotal([...plain(all).values()], all) };
  if (kind > 17) {
    // The right side is an aggregate of everything, or has groups. Null may take the place of the text 'null' among those.
    const source = randomChain(below, below(depth), names);
    const fieldOf = ({ g }: Row): string | null => (g === 'null' && kind === 20 ? null : g);
    const other = kind === 18 ? totalOf(source.rows) : aggregated(source.rows.groupBy((row) => ({ g: fieldOf(row) })));
    const seen = below(2) === 0 ? other : other.view({ name: `part${names.push('')}`, version: 1 });
    const partnerOf = (row: Row, all: Sources): Row | undefined => {
      const members = [...source.plain(all).values()];
      if (kind === 18) return plainTotal(members, all).get('all');
      return plainGroups(members, (member) => (fieldOf(member) === row.g ? [row.g] : [])).get(row.g);
    };
    return {
      rows: rows.leftJoin(seen, ({ g }) => (kind === 18 ? 'all' : g), combine),
      plain: combined(each((key, row, all) => [[key, combine(row, partnerOf(row, all) ?? null)]])),
      keyOf,
    };
  }
  if (kind > 12) {
    // The bounds lie within the time that a seed plays.
    const fromOf = (row: Row): number => (row.n % 3 === 0 ? -Infinity : timeOf(row));
    const untilOf = (row: Row): number => (row.n % 4 === 0 ? Infinity : timeOf(row) + (row.n % 17) + 3);
    return {
      rows: rows.during((row) => ({ from: fromOf(row), until: untilOf(row) })),
      plain: each((key, row, { now }) => (fromOf(row) <= now && now < untilOf(row) ? [[key, row]] : [])),
      keyOf,
    };
  }
  if (kind === 0)
    return { rows: rows.filter(({ n }) => n % 3), plain: each((key, row) => (row.n % 3 ? [[key, row]] : [])), keyOf };
  if (kind === 1) return { rows: rows.map(shifted), plain: each((key, row) => [[key, shifted(row)]]), keyOf };
  if (kind === 2)
    return { rows: rows.flatMap(items), plain: each((key, row) => items(row).map((it, i) => [`${key}/${i}`, it])) };
  if (kind === 3)
    return {
      rows: aggregated(rows.groupBy(byG)),
      plain: (all) => plainGroups(plain(all).values(), ({ g }) => [groupKeyOf(g)]),
      keyOf: groupKeyOf,
    };
  if (kind === 4) {
    const windows = (all: Sources): Rows => plainGroups(plain(all).values(), (row) => windowKeys(row, () => true));
    return { rows: aggregated(rows.groupBy(byG).window(hopping)), plain: windows };
  }
  if (kind === 5) return { rows: rows.view({ name: `part${names.push('')}`, version: 1 }), plain, keyOf };
  const other = randomChain(below, below(depth), names);
  if (kind === 8) {
    const marked = (sources: Sources): Rows =>
      new Map(
        [plain, other.plain].flatMap((of, i) => [...of(sources)].map(([key, row]) => [`${i}/${key}`, row] as const)),
      );
    return { rows: rows.union(other.rows), plain: combined(marked) };
  }
  if (kind > 8) {
    const valueOf = VALUES[below(VALUES.length)];
    const textOf = (row: Row): string | null =>
      [valueOf(row)].flat().includes(null) ? null : JSON.stringify(valueOf(row));
    const pairOf = (key: string, row: Row, [otherKey, partner]: [string, Row | null]): [string, Row] => [
      groupKey({ key, otherKey }),
      combine(row, partner),
    ];
    const [call, resultsOf] = (
      [
        ['joinMany', (key, row, partners) => partners.map((partner) => pairOf(key, row, partner))],
        [
          'leftJoinMany',
          (key, row, partners) =>
            partners.length > 0 ? partners.map((partner) => pairOf(key, row, partner)) : [pairOf(key, row, ['', null])],
        ],
        ['whereExists', (key, row, partners) => (partners.length > 0 ? [[key, row]] : [])],
        ['whereNotExists', (key, row, partners) => (partners.length > 0 ? [] : [[key, row]])],
      ] as [string, (key: string, row: Row, partners: [string, Row][]) => [string, Row][]][]
    )[kind - 9];
    return {
      rows: (rows as any)[call](other.rows, valueOf, valueOf, combine),
      keyOf: kind > 10 ? keyOf : undefined,
      plain: combined((sources) => {
        const others = [...other.plain(sources)].filter(([, row]) => textOf(row) !== null);
        const partnersOf = (row: Row) => others.filter(([, partner]) => textOf(partner) === textOf(row));
        const lefts = [...plain(sources)];
        for (const [, row] of kind < 11 ? lefts : [])
          sources.noteValue(lefts.filter(([, left]) => textOf(left) === textOf(row)).length, partnersOf(row).length);
        return new Map(lefts.flatMap(([key, row]) => resultsOf(key, row, partnersOf(row))));
      }),
    };
  }
  return {
    rows: kind === 6 ? rows.join(other.rows, ({ g }) => g, combine) : rows.leftJoin(other.rows, ({ g }) => g, combine),
    plain: combined(
      each((key, row, sources) => {
        const partner = other.plain(sources).get(other.keyOf?.(row.g) ?? row.g) ?? null;
        return partner === null && kind === 6 ? [] : [[key, combine(row, partner)]];
      }),
    ),
    keyOf,
  };
};

const play = (seed: number, isLimited = false): number => {
  const rng = new SeededRng(seed);
  const below = (bound: number): number => randomBelow(rng, bound);
  const chain = randomChain(below, 1 + below(isLimited ? 3 : 4), [], isLimited);
  const partitioned = below(2) === 0;
  const pairsMax = isLimited ? SMALL_LIMIT.pairsMax : Infinity;
  const planned = new PlannedViews([
    viewDefinitionOf(chain.rows.view({ name: 'v', version: 1, partitioned, pairsMax })),
  ]);
  const [plan] = planned.derived.get('v')!;
  const hostsOf = (inPlace: () => boolean, options: typeof SMALL_LIMIT, isImpure = false): Dataflow[] =>
    (partitioned ? [[0, 2], [1]] : [[0]]).map((owned) => {
      const sources = plan.sources.map(
        () => ({ partitions: PARTITIONS, isScattered: false, inPlace: inPlace() ? 'all' : 'none' }) as const,
      );
      return new Dataflow(plan, { partitions: partitioned ? PARTITIONS : 1, owned, sources, isImpure }, options);
    });
  /** Each has the whole view. They keep all rows, keep none, or read some sources in place, and the last two work as a node's do. Some begin when the sources have rows. */
  const clusters = [
    hostsOf(() => false, SMALL_LIMIT, true),
    hostsOf(() => true, SMALL_LIMIT),
    hostsOf(() => true, optionsOfNode()),
    hostsOf(() => below(2) === 0, optionsOfNode()),
  ].map((hosts, i) => ({
    hosts,
    firstRound: i === 0 ? 1 : 1 + below(8),
    work: null as Work | null,
  }));
  const maps = new Map<string, MapView>();
  const mapOf = (view: string, partition: number): MapView =>
    maps.get(view + partition) ?? maps.set(view + partition, new MapView()).get(view + partition)!;
  /** The entries of each source partition. Deleted ones stay, without a value. */
  const stores = new Map<string, Map<string, FeedChange>>();
  const storeOf = (view: string, partition: number): Map<string, FeedChange> =>
    stores.get(view + partition) ?? stores.set(view + partition, new Map()).get(view + partition)!;
  const appended: Row[] = [];
  let now = 0;
  let compared = 0;
  let writes = 0;
  const isLive = (entry?: FeedChange): boolean =>
    typeof entry?.value === 'string' && (entry.expiresAt ?? Infinity) > now;
  for (let round = 1; round <= 25; round++) {
    now += below(4);
    const logTime = asLogTime(now);
    const changed = new Set<FeedChange>();
    const write = (view: string, partition: number, key: Buffer, value: string | null, ttlMs: number | null): void => {
      const change = {
        key: key.toString('latin1'),
        value,
        expiresAt: ttlMs === null ? null : asLogTime(now + ttlMs),
        logTime,
      };
      changed.add(change);
      storeOf(view, partition).set(change.key, change);
      const made = value === null ? null : { value: Buffer.from(value), ttlMs, contentType: '', isComputed: true };
      mapOf(view, partition).set(key, made, { offset: asOffset(++writes), logTime });
    };
    for (let left = below(6); left > 0; left--) {
      const row = { g: TEXTS[below(TEXTS.length)], n: below(60) - 20 };
      const key = Buffer.from(KEYS[below(KEYS.length)]);
      const value = [null, 'not JSON'][below(8)];
      const ttlMs = below(3) === 0 ? 1 + below(8) : null;
      write(
        'ab'[below(2)],
        partitionOf(key, PARTITIONS),
        key,
        value === undefined ? JSON.stringify(row) : value,
        ttlMs,
      );
      appended.push(row);
      const partition = below(PARTITIONS);
      for (const hidden of planned.hidden) {
        const read = (state: Buffer): string | null => {
          const entry = storeOf(hidden.id, partition).get(state.toString('latin1'));
          return isLive(entry) ? entry!.value : null;
        };
        // Entries of both rules are merged.
        const [event, deferred] = [{ value: row, bytes: key, logTime } as ViewEvent, new DeferredStates()];
        const own =
          round <= seed % 10 && hidden.firstStep ? hidden.firstStep(event, read) : hidden.step(event, read, deferred);
        for (const [step] of [[own], ...deferred.take()])
          if (step.effect === 'put') write(hidden.id, partition, step.key, step.value.toString(), step.ttlMs);
      }
    }
    for (const map of maps.values()) {
      map.moveTime(now);
      if (below(3) === 0) map.expire({ until: logTime, max: 10 });
    }
    const [a, b] = ['a', 'b'].map((view): Rows => {
      const entries = [0, 1, 2].flatMap((partition) => [...storeOf(view, partition).values()]);
      const rows = entries.filter((entry) => isLive(entry) && entry.value !== 'not JSON');
      return new Map(rows.map(({ key, value }) => [Buffer.from(key, 'latin1').toString(), JSON.parse(value!)]));
    });
    const textOf = (rows: Rows): string =>
      `seed ${seed}, round ${round}: ${[...rows]
        .map((row) => JSON.stringify(row))
        .sort()
        .join()}`;
    const model = modelOf(chain, { a, b, events: appended, now }, isLimited);
    const endOf = (view: string) => ({ view, offset: asOffset(round), commitOffset: asOffset(round), logTime });
    const chunksOf = ({ source: { planned: source, selection }, partition, isLoaded }: FedPartition) => {
      const all = [...storeOf(source.view, partition).values()].filter(
        ({ key }) => selection === null || isSelected(key, selection),
      );
      // A feed may be lost and send all entries again, and may break off while it does.
      const isFirst = !isLoaded || below(6) === 0;
      const changes = all.filter((change) => (isFirst ? isLive(change) : changed.has(change)));
      const broken = isFirst && below(2) === 0 ? [{ isFirst, changes: changes.slice(1, 2), end: null }] : [];
      return [...broken, { isFirst, changes, end: endOf(source.view) }];
    };
    const load = function* (hosts: Dataflow[]): Work {
      for (const host of hosts)
        for (const input of host.inputs.toSorted(() => below(3) - 1)) {
          if (!(input instanceof InPlacePartition)) continue;
          input.attach(mapOf(input.source.planned.view, input.partition), {
            isProjection: false,
            memory: { bytes: 0 },
          });
          while (input.hasWork) yield* host.apply(input.applyNext());
        }
    };
    const publishAndCompare = function* (hosts: Dataflow[], runs: Work[][]): Work {
      const got: Rows = new Map();
      for (const [i, host] of hosts.entries()) {
        for (const run of runs[i]) yield* host.apply(run);
        yield* host.publish();
        for (const { map } of host.result.partitions.values()) {
          const page = map.scanStored({ from: 0, limit: 1e6, time: logTime }, ({ key, valueText }) => [
            key.toString(),
            JSON.parse(valueText),
          ]);
          for (const [key, row] of page.items) got.set(key, row);
        }
      }
      if (expectHaltAs(model, hosts, `seed ${seed}, round ${round}`)) return;
      expect(textOf(got)).toBe(textOf(model as Rows));
      compared += got.size;
    };
    const runsOf = ({ inputs }: Dataflow): Work[] =>
      inputs
        .toSorted(() => below(3) - 1)
        .flatMap((input) => {
          if (!(input instanceof InPlacePartition))
            return chunksOf(input as FedPartition).map((chunk) => (input as FedPartition).apply(chunk));
          input.cut(endOf(input.source.planned.view));
          return input.applyNext();
        });
    for (const cluster of clusters) {
      const { hosts, firstRound } = cluster;
      if (round < firstRound) continue;
      Array.from(cluster.work ?? []);
      cluster.work = round === firstRound ? load(hosts) : publishAndCompare(hosts, hosts.map(runsOf));
      // The reader lags: the next round's writes come in the middle of this work.
      for (let steps = below(12); steps > 0; steps--) cluster.work.next();
    }
  }
  return compared;
};

test('random chains equal a plain recomputation, with kept rows or without, through lag, expiry, bad rows and lost feeds', () => {
  let compared = 0;
  for (let seed = FIRST_SEED; seed < FIRST_SEED + 50; seed++) compared += play(seed);
  expect(compared).toBeGreaterThan(5000);
});

/** A host that freezes its view, writes it some rounds later, and resumes it on sources that have replayed their logs. Returns its resumes. */
const playRestarts = (seed: number, isLimited = false): number => {
  const rng = new SeededRng(seed);
  const below = (bound: number): number => randomBelow(rng, bound);
  const planOf = (chain: Chain) => {
    const pairsMax = isLimited ? SMALL_LIMIT.pairsMax : Infinity;
    const view = chain.rows.view({ name: 'v', version: 1, partitioned: seed % 2 === 0, by: [['n']], pairsMax });
    return new PlannedViews([viewDefinitionOf(view)]).derived.get('v')![0];
  };
  const chain = randomChain(below, 1 + below(isLimited ? 3 : 4), [], isLimited);
  const plan = planOf(chain);
  // Aggregates of events come by a feed, and are not stored.
  if (plan.sources.some(({ partials }) => partials !== null)) return 0;
  const sources = plan.sources.map(() => ({ partitions: PARTITIONS, isScattered: false, inPlace: 'all' }) as const);
  const partitions = plan.isPartitioned ? PARTITIONS : 1;
  const newHosts = () =>
    (plan.isPartitioned ? [[0, 2], [1]] : [[0]]).map(
      (owned) => new Dataflow(plan, { partitions, owned, sources }, seed % 3 === 0 ? SMALL_LIMIT : optionsOfNode()),
    );
  const inputsOf = (host: Dataflow) => host.inputs as InPlacePartition[];
  const log: { view: string; key: string; value: string | null; ttlMs: number | null; now: number }[] = [];
  let maps = new Map<string, MapView>();
  const mapOf = (view: string, partition: number): MapView =>
    maps.get(view + partition) ?? maps.set(view + partition, new MapView()).get(view + partition)!;
  const replay = (from: number, to = log.length): void => {
    for (const [i, { view, key, value, ttlMs, now }] of log.slice(from, to).entries()) {
      const made = value === null ? null : { value: Buffer.from(value), ttlMs, isComputed: true };
      const at = { offset: asOffset(from + i + 1), logTime: asLogTime(now) };
      mapOf(view, partitionOf(Buffer.from(key), PARTITIONS)).set(Buffer.from(key), made, at);
    }
  };
  const attach = (input: InPlacePartition): unknown =>
    input.attach(mapOf(input.source.planned.view, input.partition), { isProjection: false, memory: { bytes: 0 } });
  let hosts = newHosts();
  hosts.flatMap(inputsOf).forEach(attach);
  let frozen: { states: FrozenState[]; length: number; time: number } | null = null;
  let stored: { files: Buffer[][]; length: number; time: number } | null = null;
  let [now, resumes] = [0, 0];
  for (let round = 1; round <= 30; round++) {
    const [from, logTime] = [log.length, asLogTime((now += below(4)))];
    for (let left = below(6); left > 0; left--) {
      const row = JSON.stringify({ g: TEXTS[below(TEXTS.length)], n: below(60) - 20 });
      const [value = row] = [null, 'not JSON'].slice(below(8));
      log.push({
        view: 'ab'[below(2)],
        key: KEYS[below(KEYS.length)],
        value,
        ttlMs: below(3) === 0 ? 1 + below(8) : null,
        now,
      });
    }
    if (stored !== null && below(4) === 0) {
      [maps, hosts, frozen] = [new Map(), newHosts(), null];
      replay(0, stored.length);
      for (const [i, host] of hosts.entries()) {
        for (const input of inputsOf(host)) {
          input.resume({ view: input.source.planned.view, offset: asOffset(0), time: stored.time });
          attach(input);
        }
        const loading = host.restore({ isSameRelease: true });
        loading.next();
        expect(stored.files[i].map((frame) => loading.next(frame).done).at(-1)).toBe(true);
      }
      replay(stored.length);
      for (const host of hosts)
        Array.from(
          (function* () {
            expect(yield* host.probe()).toBe(true);
          })(),
        );
      resumes++;
    } else replay(from);
    for (const map of maps.values()) {
      map.moveTime(now);
      if (below(3) === 0) map.expire({ until: logTime, max: 10 });
    }
    const got: string[] = [];
    for (const host of hosts) {
      for (const input of inputsOf(host).toReversed()) {
        while (input.hasWork) Array.from(host.apply(input.applyNext()));
        input.cut({ view: input.source.planned.view, offset: asOffset(round), commitOffset: asOffset(round), logTime });
        Array.from(host.apply(input.applyNext()));
      }
      Array.from(host.publish());
      for (const { map, fields } of host.result.partitions.values()) {
        map.scanStored({ from: 0, limit: 1e6, time: logTime }, ({ key, valueText }) =>
          got.push(`${String(key)} ${valueText}`),
        );
        expect(fields!.all[0].items.size).toBe(map.entries);
      }
    }
    const [a, b] = ['a', 'b'].map((name): Rows => {
      const latest = new Map(log.filter(({ view }) => view === name).map((entry) => [entry.key, entry]));
      const live = [...latest.values()].filter(
        (it) => it.value?.startsWith('{') && it.now + (it.ttlMs ?? Infinity) > now,
      );
      return new Map(live.map(({ key, value }) => [key, JSON.parse(value!)]));
    });
    const model = modelOf(chain, { a, b, events: [], now }, isLimited);
    // A halted view is not stored.
    if (expectHaltAs(model, hosts, `seed ${seed}, round ${round}`)) continue;
    const expected = [...(model as Rows)].map(([key, row]) => `${key} ${JSON.stringify(row)}`);
    expect([seed, round, got.sort()]).toEqual([seed, round, expected.sort()]);
    if (frozen !== null && below(2) === 0) {
      const files: Buffer[][] = frozen.states.map((state) => Array.from(state.frames(), (frame) => Buffer.from(frame)));
      for (const state of frozen.states) state.release();
      [stored, frozen] = [{ files, length: frozen.length, time: frozen.time }, null];
    } else if (frozen === null && below(3) === 0) {
      frozen = { states: hosts.map(() => new FrozenState()), length: log.length, time: now };
      for (const [i, host] of hosts.entries()) Array.from(host.freeze(frozen.states[i]));
    }
  }
  return resumes;
};

test('random chains equal a plain recomputation after they were stored, while they changed, and resumed on replayed sources', () => {
  let resumes = 0;
  for (let seed = FIRST_SEED; seed < FIRST_SEED + 100; seed++) resumes += playRestarts(seed);
  expect(resumes).toBeGreaterThan(100);
});

test('random chains halt exactly while a value of a join has too many pairs, and then go on with the right rows, also after a resume', () => {
  let compared = 0;
  let resumes = 0;
  halts = 0;
  for (let seed = FIRST_SEED; seed < FIRST_SEED + (SEEDS || 15); seed++) {
    compared += play(seed, true);
    resumes += playRestarts(seed, true);
  }
  expect([halts > 50, compared > 300, resumes > 5]).toEqual([true, true, true]);
});
