import type { RestoreResult } from '#backup';
import type { GroupId, TransactionMarker } from '#kernel';
import {
  batchIsControl,
  batchIsMarker,
  batchIsTransactional,
  batchLastOffset,
  batchMarker,
  batchProducerId,
} from '#wire';
import { must } from '../violation.js';
import type { World } from '../world.js';

export interface RestoredLog {
  readonly group: GroupId;
  /** Topic and partition, such as payments/0. */
  readonly name: string;
  readonly baseOffset: number;
  readonly batches: readonly Buffer[];
}

/** A committed transaction in one log of the running cluster. */
interface Part extends TransactionMarker {
  readonly lastRecordOffset: number;
  readonly markerOffset: number;
}

const nameOf = ({ producerId, number }: TransactionMarker): string => `${producerId}/${number}`;

const lastRecordOffsetOf = ({ baseOffset, batches }: RestoredLog): number => {
  const last = batches.findLast((batch) => !batchIsControl(batch));
  return Math.max(baseOffset, last === undefined ? 0 : batchLastOffset(last));
};

const partsIn = (world: World, group: GroupId): Part[] => {
  const parts = new Map<string, Part>();
  const lastRecords = new Map<number, number>();
  for (const { bytes } of world.record(group).committed) {
    if (batchIsTransactional(bytes!)) lastRecords.set(batchProducerId(bytes!), batchLastOffset(bytes!));
    const marker = batchIsMarker(bytes!) ? batchMarker(bytes!) : null;
    if (marker?.step !== 'commit' || parts.has(nameOf(marker))) continue;
    const lastRecordOffset = lastRecords.get(marker.producerId) ?? 0;
    parts.set(nameOf(marker), { ...marker, lastRecordOffset, markerOffset: batchLastOffset(bytes!) });
  }
  return [...parts.values()];
};

/**
 * 75: a restore has all records of each transaction that its groups have decided, and commits no other. Partitions that it names as torn or
 * as of another time are exempt. If the groups are of another time, the markers must agree among themselves. The groups' log comes first.
 */
export const checkRestored = (
  world: World,
  { deviations, notes }: RestoreResult,
  [groups, ...logs]: readonly RestoredLog[],
): void => {
  const isExempt = ({ name }: RestoredLog): boolean =>
    deviations.some((each) => each.name === name) || notes.some((note) => note.includes(name));
  const groupsEnd = lastRecordOffsetOf(groups);
  const outcomes = new Map<string, boolean>();
  for (const log of logs.filter((each) => !isExempt(each))) {
    const markers = log.batches.filter((batch) => batchIsMarker(batch)).map((batch) => batchMarker(batch));
    const marked = new Set(markers.filter(({ step }) => step === 'commit').map(nameOf));
    const end = lastRecordOffsetOf(log);
    for (const part of partsIn(world, log.group)) {
      const isDecided = part.decision <= groupsEnd;
      const commits = isDecided || marked.has(nameOf(part)) || part.markerOffset <= log.baseOffset;
      const what = `a restore whose groups end at ${groupsEnd} has ${log.name} up to ${end}, with ${JSON.stringify(part)}`;
      must(isDecided || !commits || isExempt(groups), 75, `${what}, which it commits without its decision`);
      must(!commits || part.lastRecordOffset <= end, 75, `${what}, which it commits without its records`);
      must(commits === (outcomes.get(nameOf(part)) ?? commits), 75, `${what}, which ends otherwise in another log`);
      outcomes.set(nameOf(part), commits);
    }
  }
};
