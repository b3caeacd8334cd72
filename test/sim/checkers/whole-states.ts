import { asLogTime } from '#kernel';
import type { RunningView } from '../../../apps/materializer/src/derived/running-view.js';
import type { ViewHost } from '../../../apps/materializer/src/view-host.js';

/** The key of the only row of each view that is checked. */
export const ALL = 'all';

/** What the writers of a run keep true, and where a violation goes. */
export interface WholeStateRules {
  readonly views: readonly string[];
  /** Whether whole transactions can lead to the row, which is JSON. A missing row is `null`. */
  isWhole(view: string, row: string): boolean;
  /** `divided`: a state has a part of a transaction. `unpublished`: a reader has got a row between two states. */
  fail(problem: 'divided' | 'unpublished', message: string): void;
}

/**
 * 88 to 90: derived views publish only whole transactions, and their readers get only published rows. The one exception is a view that has
 * had no whole state since it was built. It may show a part while it says so, but never to a default read.
 */
export class WholeStatesChecker {
  readonly counts = { publishedStates: 0, partialStates: 0, watchedStates: 0, staleStates: 0, freshStates: 0 };
  /** The rows that any host has published, by view. */
  private readonly published: ReadonlyMap<string, Set<string>>;
  private readonly last = new WeakMap<RunningView, string>();
  private readonly wereWhole = new WeakSet<RunningView>();

  constructor(private readonly rules: WholeStateRules) {
    this.published = new Map(rules.views.map((name) => [name, new Set()]));
  }

  /** Checks every state that the host publishes from now on, and keeps a watch of each view open there. */
  follow(node: string, host: ViewHost): void {
    /** The rows that each open watch has got. A publication can take several turns, and they are checked when it has ended. */
    const watches = new Map<string, string[]>();
    host.derived.parts.worked.subscribe((view) => {
      const { name } = view.dataflow.plan.definition;
      if (!this.published.has(name) || !view.dataflow.isReadable) return;
      this.check(`view ${name} on ${node}`, view);
      if (!view.isLive) return;
      if (!watches.has(name)) this.watch(host, name, watches);
      for (const row of watches.get(name)?.splice(0) ?? []) {
        this.counts.watchedStates++;
        this.shown(`a watch on ${node}`, name, row);
      }
    });
  }

  /** Checks the answer to a read. */
  read(consistency: 'stale' | 'default', view: string, row: string): void {
    this.counts[consistency === 'stale' ? 'staleStates' : 'freshStates']++;
    this.shown(`a ${consistency} read`, view, row);
    if (consistency === 'default' && !this.rules.isWhole(view, row))
      this.rules.fail('divided', `a default read of view ${view} gets ${row}, which has a part of a transaction`);
  }

  /** The number of different rows that each view has published. A view that stands still breaks no other rule. */
  get rowCounts(): Record<string, number> {
    return Object.fromEntries([...this.published].map(([name, rows]) => [name, rows.size]));
  }

  private watch({ reader }: ViewHost, view: string, watches: Map<string, string[]>): void {
    const rows: string[] = [];
    watches.set(view, rows);
    reader.watch({ view, partition: 0, prefix: Buffer.alloc(0) }).subscribe({
      next: ({ events, release }) => {
        for (const event of events)
          if (event.type !== 'live') rows.push(event.type === 'put' ? String(event.entry.value) : 'null');
        release();
      },
      error: () => watches.delete(view),
    });
  }

  private shown(reader: string, view: string, row: string): void {
    if (!this.published.get(view)!.has(row))
      this.rules.fail('unpublished', `${reader} gets ${row} of view ${view}, which no host has published`);
  }

  /** A turn of a view's work ends with its publication, so after a new state the inputs are at its cut. */
  private check(where: string, view: RunningView): void {
    const { plan, result } = view.dataflow;
    const { offset, map } = result.partitions.get(0)!;
    const row = String(map.read(Buffer.from(ALL), asLogTime(0))?.value ?? null);
    const showsPart = view.standIn === null && view.shown.showsPart;
    // The states before a view is live are old, and the topic of a followed table is empty before its first copy.
    if (view.isLive && !showsPart && row !== 'null') this.wereWhole.add(view);
    if (this.last.get(view) === `${offset} ${row} ${showsPart}`) return;
    this.last.set(view, `${offset} ${row} ${showsPart}`);
    this.published.get(plan.definition.name)!.add(row);
    this.counts[showsPart ? 'partialStates' : 'publishedStates']++;
    if (showsPart) {
      if (this.wereWhole.has(view)) this.rules.fail('divided', `${where} shows a part after a whole state`);
      return;
    }
    if (!this.rules.isWhole(plan.definition.name, row))
      this.rules.fail('divided', `${where} publishes ${row}, which has a part of a transaction`);
    const offsets = new Map<string, number>();
    for (const { target, input } of view.feeds) {
      const place = `${target.topic}/${target.partition}`;
      const other = offsets.get(place) ?? input.offset;
      if (other !== input.offset)
        this.rules.fail('divided', `${where} publishes ${place} at the offsets ${other} and ${input.offset}`);
      offsets.set(place, input.offset);
    }
  }
}
