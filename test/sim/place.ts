import { partitionOf, type GroupId } from '#kernel';

/** `things` has a view and one to three partitions. `events` is a plain log, except in runs with evictions. */
export const THINGS = 'things';
export const EVENTS = 'events';

/** A partition and its Raft group. */
export interface Place {
  readonly topic: string;
  readonly partition: number;
  readonly group: GroupId;
}

/** Returns the first key of the form prefix + number that lies in the partition. */
export const keyIn = (prefix: string, partition: number, partitions: number): string => {
  let i = 0;
  while (partitionOf(Buffer.from(`${prefix}${i}`), partitions) !== partition) i++;
  return `${prefix}${i}`;
};
