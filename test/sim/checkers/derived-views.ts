import { JSON_TYPE, NO_OFFSET, partitionOf, randomBelow, type Rng } from '#kernel';
import { count, events, sum, table, top, type ViewDeclaration } from '#views';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import type { RunningView } from '../../../apps/materializer/src/derived/running-view.js';
import type { ViewHost } from '../../../apps/materializer/src/view-host.js';
import { THINGS } from '../place.js';
import { TALLIED } from '../streams/chain-streams.js';
import { MIRROR, TOTALS } from '../streams/pipeline.js';
import { recordsIn } from '../streams/topic-records.js';
import { must, quietly } from '../violation.js';
import type { World } from '../world.js';

const PREFIX = 'row-';
const KEYS = 8;
const WRITES_PER_SAMPLE = 3;
const SPREAD_MS = 500;
const READ_MS = 3000;
export const PUBLISHED = 'published';
/** Plain addition loses the small ones beside the large one. */
const AMOUNTS = [1, 2, 3, 2 ** 60];
const WINDOW = { sizeMs: 2000, everyMs: 1000, keepMs: 1000 };

interface Row {
  /** The key of another row. */
  readonly to: string;
  readonly amount: number;
}

const rows = table<Row>(THINGS).filter((_, key) => key.startsWith(PREFIX));
const totals = rows
  .groupBy(({ to }) => ({ to }))
  .aggregate({ total: sum(({ amount }) => amount) })
  .view({ name: 'totals', version: 1 });

const SHARED_VIEWS = [
  totals,
  totals.aggregate({ best: top(3, ({ total }) => total) }).view({ name: 'best', version: 1 }),
  rows
    .join(
      rows,
      ({ to }) => to,
      (_, { amount }) => amount,
    )
    .view({ name: 'joined', version: 1 }),
  events(THINGS)
    .filter((_, { key }) => key?.startsWith(PREFIX))
    .window({ ...WINDOW, at: (_, { logTime }) => logTime })
    .aggregate({ events: count() })
    .view({ name: 'windows', version: 1 }),
];

/** What version 2 of the inner view adds to each published row. No row gets this many writes. */
export const SECOND_VERSION_ADDS = 1e6;

/** The number of writes to each live row, which only grows, also from one version of its inner view to the next. */
const writesOf = (version: number): ViewDeclaration =>
  events(THINGS)
    .filter((_, { key }) => key?.startsWith(PREFIX))
    .groupBy((_, { key }) => ({ key }))
    .aggregate({ writes: count() })
    .join(
      rows.map(() => (version - 1) * SECOND_VERSION_ADDS).view({ name: 'added', version }),
      (_, key) => key,
      ({ writes }, added) => writes + added,
    )
    .view({ name: 'writes', version: 1, publishTo: PUBLISHED });

/** Returns the version of the inner view on a node. Until the cluster has its level, only a view's own version ranks its hosts. */
export const innerVersionOn = ({ hasMixedVersions, isUpgraded }: World['swarm'], node: number): number =>
  hasMixedVersions && !isUpgraded && node % 2 === 0 ? 2 : 1;

export const derivedViewsOn = (swarm: World['swarm'], node: number): ViewDeclaration[] => [
  ...SHARED_VIEWS,
  writesOf(innerVersionOn(swarm, node)),
];

/** 45 to 47: derived views equal a recomputation from the committed logs, never go back, and have what a default read must see. */
export class DerivedViewsChecker {
  compared = 0;
  /** The rows of the streams' view `mirror` that were compared. */
  mirroredRows = 0;
  private readonly offsets = new WeakMap<object, number>();
  /** The offset and the digest with which each view was last compared. */
  private readonly states = new WeakMap<RunningView, string>();
  private readonly followed = new WeakSet<ViewHost>();

  constructor(
    private readonly world: World,
    private readonly rng: Rng,
  ) {}

  sample(): void {
    const { up, queue, swarm } = this.world;
    for (const { id, views } of up) {
      if (views === null || this.followed.has(views)) continue;
      this.followed.add(views);
      views.derived.parts.worked.subscribe((view) => quietly(() => this.check(id, view)));
    }
    if (queue.now >= swarm.safetyMs) return;
    for (let i = 0; i < WRITES_PER_SAMPLE; i++) queue.after(randomBelow(this.rng, SPREAD_MS), 0, () => this.write());
  }

  private get gateway() {
    const { up } = this.world;
    return up.length === 0 ? undefined : up[randomBelow(this.rng, up.length)].gateway;
  }

  private write(): void {
    const below = (bound: number): number => randomBelow(this.rng, bound);
    const key = Buffer.from(`${PREFIX}${below(KEYS)}`);
    const row: Row = { to: `${PREFIX}${below(KEYS)}`, amount: AMOUNTS[below(AMOUNTS.length)] };
    const ttlMs = below(3) === 0 ? 200 + below(2000) : null;
    const entry = { value: Buffer.from(JSON.stringify(row)), contentType: JSON_TYPE, ttlMs, condition: null };
    const { writes } = this.gateway ?? {};
    const options = { acks: 'quorum', idempotencyKey: null } as const;
    const write =
      below(5) === 0
        ? writes?.delete(SYSTEM_USER, THINGS, key, null, options)
        : writes?.put(SYSTEM_USER, THINGS, key, entry, options);
    this.read();
    write?.then(
      () => this.read(),
      () => undefined,
    );
  }

  /** Reads through a gateway, and on every host. The offset of a view of one source is the sum of its partitions' offsets. */
  private read(): void {
    const { world } = this;
    const committed = world.things.map(({ group }) => world.record(group).commitMax);
    const total = committed.reduce((all, offset) => all + offset, 0);
    this.gateway?.reads.get(SYSTEM_USER, 'best', Buffer.from('all'), { kind: 'default' }).then(
      ({ position: { offset } }) =>
        quietly(() => must(offset >= total, 46, () => `a default read is at ${offset}, before ${total}`)),
      () => undefined,
    );
    const request = { partition: 0, at: { offset: NO_OFFSET, time: null, maxLagMs: 0 }, timeoutMs: READ_MS };
    for (const { id, views } of world.up) {
      const read = views?.derived['byName']
        .get('best')
        ?.['whenFresh'](request, ({ position: { offset } }, { dataflow: { inputs } }) => {
          const isFresh = offset >= total && inputs.every((input) => input.offset >= committed[input.partition]);
          const offsets = inputs.map((input) => input.offset).join();
          must(isFresh, 46, () => `a read on node ${id} is at ${offset} of ${offsets}, before ${committed.join()}`);
        });
      read?.catch(() => undefined);
    }
  }

  /** Is called after each turn of a view's work, and compares the rows if they were published in it. */
  private check(node: number, view: RunningView): void {
    const { inputs, plan, result, isReadable } = view.dataflow;
    const where = `view ${plan.definition.name} on node ${node}`;
    // The view would be built again, and hide the fault.
    must(!view.hasDrifted, 45, () => `${where} takes its pure functions for impure`);
    for (const input of inputs) {
      must(input.offset >= (this.offsets.get(input) ?? 0), 47, () => `${where} has gone back to ${input.offset}`);
      this.offsets.set(input, input.offset);
    }
    const stored = result.partitions.get(0)!;
    const state = `${stored.offset} ${stored.logTime} ${stored.map.digest}`;
    // The chain checks its own view, and the topic that it reads.
    const isOwn = plan.publishTo === null && plan.definition.name !== TALLIED;
    if (!isReadable || !isOwn || state === this.states.get(view)) return;
    const isFirstLook = !this.states.has(view);
    this.states.set(view, state);
    // A host is followed only from the next sample on. Its view may have published before that, and have applied further runs since.
    if (isFirstLook && stored.offset < inputs.reduce((all, { offset }) => all + offset, 0)) return;
    const expected = plan.definition.name === MIRROR ? this.mirrored(view) : this.recomputed(view);
    if (expected === null) return;
    const all = { after: null, limit: 1e6, bytesMax: 1e9, values: true, time: stored.logTime };
    const got = stored
      .page({ kind: 'scan', prefix: Buffer.alloc(0) }, all)
      .entries.map(({ key, value }) => `${key.toString()} ${value.toString()}`);
    const wanted = expected.map(([key, row]) => `${key} ${JSON.stringify(row)}`).sort();
    this.compared++;
    must(got.join() === wanted.join(), 45, () => `${where} has ${got.join()} in place of ${wanted.join()}`);
  }

  /** Returns the last published row of each key at the positions of the inputs, or null if the committed logs are not known that far yet. */
  private mirrored({ dataflow: { inputs } }: RunningView): [string, unknown][] | null {
    const { world } = this;
    const topic = world.up
      .flatMap(({ controller }) => controller?.metadata.topics.get(TOTALS) ?? [])
      .find(({ partitions }) => partitions.length >= inputs.length);
    if (topic === undefined) return null;
    if (inputs.some(({ partition, offset }) => world.record(topic.partitions[partition]).commitMax < offset))
      return null;
    const offsets = new Map(inputs.map(({ partition, offset }) => [partition, offset]));
    const latest = new Map<string, unknown>();
    // A child inherits its keys from its parent, and its offsets begin after the parent's fence.
    for (const { partition, key, offset, value } of recordsIn(world, topic)) {
      if (!offsets.has(partition) || offset > offsets.get(partitionOf(Buffer.from(key), inputs.length))!) continue;
      if (value === null) latest.delete(key);
      else latest.set(key, value);
    }
    this.mirroredRows += latest.size;
    return [...latest];
  }

  /** Returns the view's rows at the positions and times of its inputs, or null if the reference views are not there yet. */
  private recomputed({ dataflow: { inputs, plan } }: RunningView): (readonly [string, unknown])[] | null {
    const live = new Map<string, Row>();
    const windows = new Map<number, number>();
    for (const { partition, offset, time } of inputs) {
      const { accepted, fold } = this.world.references.get(this.world.things[partition].group)!;
      if (fold.offset < offset) return null;
      for (const record of accepted.values()) {
        if (record.offset > offset) break;
        const key = record.key?.toString() ?? '';
        if (!key.startsWith(PREFIX)) continue;
        if (record.value === null || record.logTime + (record.ttlMs ?? Infinity) <= time) live.delete(key);
        else live.set(key, JSON.parse(record.value.toString()) as Row);
        const pane = record.logTime - (record.logTime % WINDOW.everyMs);
        for (const start of record.value === null ? [] : [pane, pane - WINDOW.everyMs])
          windows.set(start, (windows.get(start) ?? 0) + 1);
      }
    }
    const sums = new Map<string, bigint>();
    for (const { to, amount } of live.values()) sums.set(to, (sums.get(to) ?? 0n) + BigInt(amount));
    const groups = [...sums].map(([to, total]) => ({ to, total: Number(total) }));
    const best = groups.toSorted((a, b) => b.total - a.total || (a.to < b.to ? -1 : 1)).slice(0, 3);
    const latest = Math.max(...inputs.map(({ time }) => time));
    switch (plan.definition.name) {
      case 'totals':
        return groups.map((group) => [group.to, group]);
      case 'best':
        return best.length === 0 ? [] : [['all', { best }]];
      case 'joined':
        return [...live].filter(([, { to }]) => live.has(to)).map(([key, { to }]) => [key, live.get(to)!.amount]);
      case 'windows':
        return [...windows]
          .filter(([start]) => start + WINDOW.sizeMs + WINDOW.keepMs > latest)
          .map(([start, all]) => [
            new Date(start).toISOString(),
            { windowStart: new Date(start).toISOString(), events: all },
          ]);
      default:
        must(false, 45, `the checker does not know view ${plan.definition.name}`);
    }
  }
}
