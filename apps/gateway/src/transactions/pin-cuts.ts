import { abilitiesOf, viewOffsetOf, type Barrier, type CommandLog, type LogTopic, type Target } from '#command-log';
import { partitionsOf } from '#view-reads';
import type { Pin } from '#wire';

/*
 * Partitions share no order, so no single offset names a moment. But if two collections of barriers are equal, all partitions had those
 * offsets at the moment between the two. That is the whole proof of a pin. A hold only makes equal barriers likely, so a hold that a
 * failover or a timeout ends early costs an attempt, and never gives a wrong pin.
 *
 *     partition 0   ── 17 ────────┊─── 17 ──
 *     partition 1   ─────── 42 ───┊───────── 42 ──
 *                        first    ┊    second
 */

export type CutPlace = Required<Target>;

export const isFollowed = (topic: LogTopic): boolean => abilitiesOf(topic).needsDrain;

export const placesOf = (topics: readonly LogTopic[]): CutPlace[] =>
  topics.flatMap((topic) => partitionsOf(topic).map((partition) => ({ topic: topic.name, id: topic.id, partition })));

/** The barriers are untimed, since a time record would make the next collection differ. */
export const barriersOf = (
  log: Pick<CommandLog, 'barrier'>,
  places: readonly CutPlace[],
  timeoutMs: number,
): Promise<Barrier[]> => Promise.all(places.map((place) => log.barrier(place, { timeoutMs, isUntimed: true })));

export const areEqual = (first: readonly Barrier[], second: readonly Barrier[]): boolean =>
  second.every(({ offset }, i) => offset === first[i].offset);

/** The cut ends before an open Kafka transaction where default reads do. */
export const cutOf = (places: readonly CutPlace[], barriers: readonly Barrier[]): Pin['cut'] =>
  places.map(({ id, partition }, i) => ({
    topicId: id,
    partition,
    offset: viewOffsetOf(barriers[i]),
    time: barriers[i].time,
  }));
