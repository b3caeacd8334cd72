import { ByteWriter, TidelineError } from '#kernel';
import type {
  ApplyResult,
  RemovedEntry,
  Entry,
  Position,
  ReadCommandsRequest,
  ReadPoint,
  CopiedStates,
  CopiesRequest,
} from '#views';
import { writeFound, writeNotAnswered } from '#wire';
import type { HostedPartition } from '../partition/hosted-partition.js';

export const entryAt = (
  { view, projection, position }: HostedPartition,
  { key, at }: { readonly key: Buffer; readonly at: ReadPoint },
): { entry: Entry | null; position: Position } => ({
  entry: (projection ?? view).get(key, at.time ?? view.logTime),
  position,
});

/** Returns the key's expired or evicted entry that is still in memory, for a key without a live entry. */
export const removedEntryAt = (
  { view, projection }: HostedPartition,
  { key, partition, at }: { readonly key: Buffer; readonly partition: number; readonly at: ReadPoint },
): RemovedEntry | null => {
  const waiting = (projection ?? view).awaitingArchive(key, at.time ?? view.logTime);
  return waiting === null ? null : { ...waiting, partition, archivedAt: null };
};

export const noDataTypes = (view: string): TidelineError =>
  new TidelineError('bad-request', `view ${view} is a projection, and has no entries of data types`);

export const answersAt = (
  { view, projection, position }: HostedPartition,
  { view: name, commands, at }: ReadCommandsRequest,
): { results: readonly ApplyResult[]; position: Position } => {
  if (projection !== null) throw noDataTypes(name);
  return { results: view.readCommands(commands, at.time ?? view.logTime), position };
};

export const copiesAt = (
  { view, projection, position }: HostedPartition,
  { view: name, keys, at }: CopiesRequest,
): CopiedStates => {
  if (projection !== null) throw noDataTypes(name);
  return { states: view.copies(keys, at.time ?? view.logTime), position };
};

/** Estimated bytes of one found entry. The buffer grows if they are larger. */
const FOUND_BYTES = 192;
const FOUND_BYTES_AT_FIRST_MAX = 64 * 1024;

export const foundAt = (
  { view, projection, position }: HostedPartition,
  { keys, bytesMax, at }: { readonly keys: readonly Buffer[]; readonly bytesMax: number; readonly at: ReadPoint },
): { found: Buffer; position: Position } => {
  const time = at.time ?? view.logTime;
  const writer = new ByteWriter(Math.min(keys.length * FOUND_BYTES, FOUND_BYTES_AT_FIRST_MAX));
  if (projection === null) view.writeFound(keys, time, bytesMax, writer);
  else {
    for (const key of keys) {
      if (writer.position >= bytesMax) writeNotAnswered(writer);
      else writeFound(writer, projection.get(key, time));
    }
  }
  return { found: writer.finish(), position };
};
