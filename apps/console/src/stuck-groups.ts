import type { PartitionProgress } from '#api';

/** Consumers commit every few seconds, so a shorter time without a commit is normal. */
const STUCK_AFTER_MS = 15_000;

export const STUCK_HINT =
  'The consumers are stopped, are slow, or fail on a record. A failing @OnRecord handler leaves the group between attempts, and only the application’s log has the cause.';

interface Group {
  readonly group: string;
  readonly partitions?: readonly PartitionProgress[];
}

const hasWaiting = ({ lag }: PartitionProgress): boolean => (lag ?? 0) > 0;

/** Finds the groups that have a partition in which records wait while the committed offset stays. */
export class StuckGroups {
  /** The time at which records were first seen waiting, by group, and then by partition and committed offset. */
  private waiting = new Map<string, ReadonlyMap<string, number>>();
  private lastMs = 0;

  /** Takes the result of a poll, and forgets the groups that it lacks. */
  add(groups: readonly Group[], atMs: number): void {
    const before = this.waiting;
    this.waiting = new Map();
    this.lastMs = atMs;
    for (const { group, partitions = [] } of groups) {
      const places = partitions.filter(hasWaiting).map((it) => `${it.topic}/${it.partition}/${it.committedOffset}`);
      this.waiting.set(group, new Map(places.map((place) => [place, before.get(group)?.get(place) ?? atMs])));
    }
  }

  has(group: string): boolean {
    return [...(this.waiting.get(group)?.values() ?? [])].some((sinceMs) => this.lastMs - sinceMs >= STUCK_AFTER_MS);
  }
}
