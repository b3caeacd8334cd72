import { META_GROUP } from '#kernel';
import { batchHasBookmark, batchIsStart, decodeRecords } from '#wire';
import type { Checker, GroupRecord } from '../observer.js';
import { EVENTS } from '../place.js';
import type { ShadowEntry } from '../shadow-log.js';
import { splitWhileWritten } from '../target-splits.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import { PUBLISHED, SECOND_VERSION_ADDS, innerVersionOn } from './derived-views.js';

const SET_UP_EVERY_MS = 300;
const ARRIVAL_MS = 30_000;

/** 48: the topic of `publishTo` converges to its view, repeats no record, and sets no key back. The view's rows are growing numbers. */
export class PublishedRowsChecker implements Checker {
  records = 0;
  private readonly groups = new Set<number>();
  /** The topic's entries. */
  private readonly entries = new Map<string, number>();
  private readonly highest = new Map<string, number>();

  constructor(private readonly world: World) {}

  start(): void {
    this.createTopic();
    splitWhileWritten(this.world, PUBLISHED, () => this.records);
  }

  /** The initial topics must be created first, since the checkers derive their group numbers from their order. */
  private createTopic(): void {
    const { world } = this;
    const machine = world.leader(META_GROUP);
    const topics = machine?.controller?.metadata.topics;
    if (topics?.has(PUBLISHED) === true) return;
    if (topics?.has(EVENTS) === true)
      machine!.leader!.createTopic({ name: PUBLISHED, partitions: 2, view: { kind: 'map' } }).catch(() => undefined);
    world.queue.after(SET_UP_EVERY_MS, 0, () => this.createTopic());
  }

  committed = (record: GroupRecord, entry: ShadowEntry): void => {
    if (!this.world.swarm.hasDerivedViews || !batchHasBookmark(entry.bytes!) || batchIsStart(entry.bytes!)) return;
    for (const { controller } of this.world.up)
      for (const group of controller?.metadata.topics.get(PUBLISHED)?.partitions ?? []) this.groups.add(group);
    if (!this.groups.has(record.id)) return;
    for (const { key, value } of decodeRecords(Buffer.from(entry.bytes!))) {
      const name = key!.toString();
      const row = value === null ? undefined : Number(value.toString());
      const highest = this.highest.get(name) ?? 0;
      must(row !== this.entries.get(name), 48, () => `${name} is published as ${row} twice`);
      must(row === undefined || row >= highest, 48, () => `${name} goes back from ${highest} to ${row}`);
      this.highest.set(name, row ?? highest);
      if (row === undefined) this.entries.delete(name);
      else this.entries.set(name, row);
      this.records++;
    }
  };

  /** The cluster must have converged. Hosts of version 1 of the inner view have stopped publishing if one of version 2 has begun. */
  end(): void {
    const differs = (): boolean =>
      this.world.up.some(({ id, views }) => {
        const isSuperseded = [...this.highest.values()].some((row) => row > SECOND_VERSION_ADDS);
        if (isSuperseded && innerVersionOn(this.world.swarm, id) === 1) return false;
        const view = views?.derived['byName'].get('writes')?.newest;
        const rows = view?.isLive === true ? view.dataflow.result.partitions.get(0)! : null;
        const has = ([key, row]: [string, number]): boolean =>
          rows!.get(Buffer.from(key), rows!.logTime)?.value.toString() === String(row);
        return rows !== null && (rows.map.entries !== this.entries.size || ![...this.entries].every(has));
      });
    must(
      this.world.runUntil(() => !differs(), ARRIVAL_MS),
      48,
      () => `the topic stays at ${[...this.entries].join(' ')}, which is not the view`,
    );
  }
}
