import type { ClusterDescription } from '#command-log';
import { NO_OFFSET, type GroupId, type Offset } from '#kernel';
import type { Position } from '#maps';
import type { ReadPoint } from '#views';

interface Reading {
  readonly view: string;
  readonly partition: number;
  readonly at?: ReadPoint;
}

/** Keeps reads monotonic: it tracks the highest offset served from each partition, so that no later host answers with older data. */
export class ShownOffsets {
  /** The largest offset shown, by view, then partition. */
  private readonly offsets = new Map<string, Offset[]>();
  /** The placement that the offsets of a projection or derived view belong to. */
  private readonly placements = new Map<string, string>();
  /** The first group of each existing topic, by name. It distinguishes topics that reuse a name. */
  private topics: ReadonlyMap<string, GroupId> = new Map();

  /** `isExternal` selects the views of external topics. They have one host, and go back only if their log does, which no read can wait out. */
  constructor(private readonly isExternal: (view: string) => boolean = () => false) {}

  /** Drops the offsets of deleted topics, which do not apply to a later topic of the same name. */
  follow({ topics }: ClusterDescription): void {
    const now = new Map(topics.map(({ name, partitions }) => [name, partitions[0].group]));
    const ended = [...this.topics].filter(([name, group]) => now.get(name) !== group).map(([name]) => name);
    this.topics = now;
    if (ended.length === 0) return;
    // A view that is not a topic is a projection, and may have belonged to a deleted topic.
    for (const view of this.offsets.keys()) if (ended.includes(view) || !now.has(view)) this.offsets.delete(view);
  }

  note({ view, partition, at }: Reading, { offset }: Position): void {
    if (at?.placement !== undefined && at.placement !== this.placements.get(view)) return;
    const shown = this.offsets.get(view);
    if (shown === undefined) this.offsets.set(view, Object.assign([], { [partition]: offset }));
    else if (!(shown[partition] >= offset)) shown[partition] = offset;
  }

  /** Returns the request with its read point raised to the highest offset served. */
  atLeast<Request extends Reading>(request: Request): Request {
    const { at, view, partition } = request;
    if (at === undefined) return request;
    // The offsets of the view's former topic say nothing about its new one.
    if (at.placement !== undefined && at.placement !== this.placements.get(view)) {
      this.placements.set(view, at.placement);
      this.offsets.delete(view);
    }
    const offset = this.offsets.get(view)?.[partition] ?? NO_OFFSET;
    return offset <= at.offset || this.isExternal(view) ? request : { ...request, at: { ...at, offset } };
  }
}
