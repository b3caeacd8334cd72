import { NO_OFFSET, asLogTime, asOffset } from '#kernel';
import { FrozenState, MapView } from '#maps';
import { Dataflow } from '../derived/dataflow.js';
import { Rebuild } from '../derived/dead-rows.js';
import type { InPlacePartition } from '../derived/in-place-partition.js';
import type { DataflowOptions } from '../derived/operator-chain.js';
import type { Work } from '../derived/operator.js';
import { PlannedViews, viewDefinitionOf, type DerivedPlan } from '../derived/plan.js';
import type { Table } from '../derived/table.js';

const ALL = 1e6;

const finish = (work: Work): void => void Array.from(work);

/** Tables of one partition for a test, which views read in place. */
export class InPlaceTables {
  now = 1;
  offset = 0;
  private readonly maps = new Map<string, MapView>();

  mapOf(name: string): MapView {
    if (!this.maps.has(name)) this.maps.set(name, new MapView());
    return this.maps.get(name)!;
  }

  /** Writes a row, or deletes it for undefined. */
  put(name: string, key: string, row: unknown, ttlMs: number | null = null): void {
    const made = row === undefined ? null : { value: Buffer.from(JSON.stringify(row)), ttlMs, isComputed: true };
    this.mapOf(name).set(Buffer.from(key), made, { offset: asOffset(++this.offset), logTime: asLogTime(this.now) });
  }

  /** Opens a view for each chain, as views of one host. */
  open(chains: readonly Table<unknown>[], options: DataflowOptions = {}): InPlaceView[] {
    const definitions = chains.map((chain, i) => viewDefinitionOf(chain.view({ name: `v${i}`, version: 1 })));
    const { derived } = new PlannedViews(definitions);
    return definitions.map(({ name }) => new InPlaceView(this, derived.get(name)![0], options));
  }
}

/** A view of those tables. Like a host, it builds itself again after a `Rebuild`. */
export class InPlaceView {
  dataflow!: Dataflow;
  /** The reason for each such build. */
  readonly rebuilds: string[] = [];
  private detachments: (() => void)[] = [];

  constructor(
    private readonly tables: InPlaceTables,
    readonly plan: DerivedPlan,
    private readonly options: DataflowOptions,
  ) {
    this.renew(false);
  }

  private get inputs(): InPlacePartition[] {
    return (this.dataflow.inputs as InPlacePartition[]).toReversed();
  }

  private renew(needsWholeRows: boolean): void {
    const { plan, tables } = this;
    const sources = plan.sources.map(() => ({ partitions: 1, isScattered: false, inPlace: 'all' as const }));
    for (const detach of this.detachments) detach();
    this.dataflow = new Dataflow(plan, { partitions: 1, owned: [0], sources, needsWholeRows }, this.options);
    this.detachments = this.inputs.map((input) =>
      input.attach(tables.mapOf(input.source.planned.view), { isProjection: false, memory: { bytes: 0 } }),
    );
  }

  private catchUp(): void {
    const { dataflow, tables } = this;
    const offset = asOffset(++tables.offset);
    try {
      for (const input of this.inputs) {
        while (input.hasWork) finish(dataflow.apply(input.applyNext()));
        input.cut({ view: '', offset, commitOffset: offset, logTime: asLogTime(tables.now) });
        finish(dataflow.apply(input.applyNext()));
      }
      finish(dataflow.publish());
    } catch (thrown) {
      if (!(thrown instanceof Rebuild)) throw thrown;
      this.rebuilds.push(thrown.message);
      this.renew(dataflow.needsWholeRows);
      this.catchUp();
    }
  }

  /** Applies all writes, and returns the JSON of each row by its key. */
  texts(): Record<string, string> {
    this.catchUp();
    const { map } = this.dataflow.result.partitions.get(0)!;
    const all = { from: 0, limit: ALL, time: asLogTime(0) };
    return Object.fromEntries(map.scanStored(all, ({ key, valueText }) => [String(key), valueText]).items);
  }

  rows(): Record<string, unknown> {
    return Object.fromEntries(Object.entries(this.texts()).map(([key, text]) => [key, JSON.parse(text)]));
  }

  /** Applies all writes, and returns the rows that the view leaves out. */
  leftOut(): { readonly step: string | null; readonly key: string; readonly value: string }[] {
    this.catchUp();
    const { events } = this.dataflow.deadRows.page({ partition: 0, after: NO_OFFSET, limit: ALL });
    return events.map(({ type, key, value }) => ({ step: type, key: String(key), value: String(value) }));
  }

  /** Stores the view and resumes it, as a restart does. Returns whether its probe has passed. @throws Unstorable */
  restart(): boolean {
    this.catchUp();
    const state = new FrozenState();
    finish(this.dataflow.freeze(state));
    const frames = Array.from(state.frames(), (frame) => Buffer.from(frame));
    state.release();
    this.renew(this.dataflow.needsWholeRows);
    // A new process has not seen any function read the clock.
    this.dataflow.deadRows.boundary.timeReads = 0;
    for (const input of this.inputs) input.resume({ view: '', offset: NO_OFFSET, time: this.tables.now });
    const loading = this.dataflow.restore({ isSameRelease: true });
    loading.next();
    for (const frame of frames) loading.next(frame);
    const probe = this.dataflow.probe();
    for (let step = probe.next(); ; step = probe.next()) if (step.done === true) return step.value;
  }
}
