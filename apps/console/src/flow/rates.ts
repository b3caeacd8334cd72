import type { GroupSummary, Topic, View } from '#api';
import { groupId, lagOfView, topicId, viewId } from './box-figures';

/** How far a box has got: a sum of offsets, whose growth is its rate. */
export interface Position {
  readonly offsets: number;
  /** Names the terms of the sum. Sums of other terms, as after a split, cannot be compared. */
  readonly terms: string;
}

/** Maps the id of each box to its position, or to null while that is unknown. */
export type Positions = ReadonlyMap<string, Position | null>;

const sumOf = (offsets: readonly (number | null)[], terms: string): Position | null =>
  offsets.length === 0 || offsets.includes(null)
    ? null
    : { offsets: offsets.reduce<number>((sum, offset) => sum + offset!, 0), terms: `${offsets.length} ${terms}` };

const endsOf = (topic: Topic | undefined): (number | null)[] =>
  topic?.partitions.map(({ commitOffset }) => commitOffset) ?? [null];

/** A view has got as far as the end of its sources, less its lag. */
const positionOfView = (view: View, topics: ReadonlyMap<string, Topic>): Position | null => {
  const { partitions = [], derived, version } = view;
  const lag = lagOfView(view);
  const ends =
    derived?.sources.flatMap(({ topic }) => endsOf(topics.get(topic))) ??
    partitions.map(({ commitOffset }) => commitOffset);
  if (lag === null || ends.length === 0) return null;
  return sumOf([...ends, -lag], `${version} ${partitions.map(({ partition }) => partition).join()}`);
};

export const positionsOf = (topics: readonly Topic[], views: readonly View[]): Positions => {
  const byName = new Map(topics.map((topic) => [topic.name, topic]));
  return new Map([
    ...topics.map((topic) => [topicId(topic.name), sumOf(endsOf(topic), '')] as const),
    ...views
      .filter(({ kind }) => kind !== 'map')
      .map((view) => [viewId(view.view), positionOfView(view, byName)] as const),
  ]);
};

export const positionsOfGroups = (groups: readonly GroupSummary[]): Positions =>
  new Map(
    groups.map(({ group, partitions = [] }) => {
      const committed = partitions.filter(({ committedOffset }) => committedOffset !== null);
      const offsets = committed.map(({ committedOffset }) => committedOffset);
      return [groupId(group), sumOf(offsets, committed.map(({ topic, partition }) => `${topic}/${partition}`).join())];
    }),
  );

/** The time over which a rate is averaged. Consumers commit only every few seconds. */
const WINDOW_MS = 10_000;
/** Two samples that are closer give no rate, since one record would look like many per second. */
const SPAN_MS_MIN = 1000;
/** A sample from before a longer pause, as of a hidden tab, says nothing about the present rate. */
const PAUSE_MS_MAX = 60_000;

interface Sample extends Position {
  readonly atMs: number;
}

/** Turns the positions of successive polls into rates. */
export class Rates {
  private samples = new Map<string, readonly Sample[]>();

  add(positions: Positions, atMs: number): void {
    const before = this.samples;
    this.samples = new Map();
    for (const [id, position] of positions) {
      if (position === null) continue;
      const old = before.get(id) ?? [];
      const last = old.at(-1);
      const continues =
        last?.terms === position.terms && last.offsets <= position.offsets && atMs - last.atMs <= PAUSE_MS_MAX;
      const kept = continues ? old.filter((sample) => sample === last || atMs - sample.atMs <= WINDOW_MS) : [];
      this.samples.set(id, [...kept, { ...position, atMs }]);
    }
  }

  /** Tells whether the last poll had a position of the box. */
  has(id: string): boolean {
    return this.samples.has(id);
  }

  /** Returns offsets per second; null while that is unknown. */
  of(id: string): number | null {
    const samples = this.samples.get(id) ?? [];
    const [first, last] = [samples.at(0), samples.at(-1)];
    if (!first || !last || last.atMs - first.atMs < SPAN_MS_MIN) return null;
    const rate = ((last.offsets - first.offsets) * 1000) / (last.atMs - first.atMs);
    // A few records in ten seconds do not justify a third digit.
    return rate < 10 ? Number(rate.toPrecision(2)) : rate;
  }
}
