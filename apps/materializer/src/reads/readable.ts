import { ByteWriter, TidelineError, asLogTime, type LogTime } from '#kernel';
import { withoutHugeValue, type ApplyResult, type Entry, type MapView, type Position } from '#maps';
import type { RemovedEntry, ReadCommandsRequest, ReadPoint, CopiedStates, CopiesRequest } from '#views';
import type { FlushRequest } from '#wire';
import type { HostedPartition } from '../partition/hosted-partition.js';
import type { ReadablePartition } from '../partition/served-view.js';

/** Returns the time by which a read judges expiry. An unlogged time stops short of the next expiry, which a later leader could undo. */
export const timeAt = (view: MapView, { time, isTimeUnlogged }: ReadPoint): LogTime => {
  if (time === null || view.hasOwnTime) return view.logTime;
  if (isTimeUnlogged !== true) return time;
  return asLogTime(Math.max(view.logTime, Math.min(time, (view.nextExpiry() ?? Infinity) - 1)));
};

export const entryAt = (
  { view, content, pinned, position }: ReadablePartition,
  { key, at }: { readonly key: Buffer; readonly at: ReadPoint },
): { entry: Entry | null; position: Position } => ({
  entry: (pinned ?? content).get(key, timeAt(view, at)),
  position,
});

/** Returns the key's expired or evicted entry that is still in memory, for a key without a live entry. */
export const removedEntryAt = (
  { view, content }: ReadablePartition,
  { key, partition, at }: { readonly key: Buffer; readonly partition: number; readonly at: ReadPoint },
): RemovedEntry | null => {
  const waiting = content.awaitingArchive(key, timeAt(view, at));
  return waiting === null ? null : { ...withoutHugeValue(waiting), partition, archivedAt: null };
};

const noDataTypes = (view: string): TidelineError =>
  new TidelineError('bad-request', `view ${view} is computed, and has no entries of data types`);

export const answersAt = (
  { view, content, pinned, position }: ReadablePartition,
  { view: name, commands, at }: ReadCommandsRequest,
): { results: readonly ApplyResult[]; position: Position } => {
  if (content.isComputed && commands.some(({ key, args }) => [key, ...args].some((each) => content.hides(each))))
    throw new TidelineError('bad-request', `the key is one of view ${name}'s own`);
  return { results: (pinned ?? content).readCommands(commands, timeAt(view, at)), position };
};

export const copiesAt = (
  { view, content, position }: ReadablePartition,
  { view: name, keys, at }: CopiesRequest,
): CopiedStates => {
  if (content.isComputed) throw noDataTypes(name);
  return { states: view.copies(keys, timeAt(view, at)), position };
};

/** Estimated bytes of one found entry. The buffer grows if they are larger. */
const FOUND_BYTES = 192;
const FOUND_BYTES_AT_FIRST_MAX = 64 * 1024;

export const foundAt = (
  { view, content, pinned, position }: ReadablePartition,
  { keys, bytesMax, at }: { readonly keys: readonly Buffer[]; readonly bytesMax: number; readonly at: ReadPoint },
): { found: Buffer; position: Position } => {
  const time = timeAt(view, at);
  const writer = new ByteWriter(Math.min(keys.length * FOUND_BYTES, FOUND_BYTES_AT_FIRST_MAX));
  (pinned ?? content).writeFound(keys, time, bytesMax, writer);
  return { found: writer.finish(), position };
};

/** Flushes a change stream of a partition that has reached the point. */
export const flushAt = ({ view, content }: ReadablePartition, flush: FlushRequest, at: ReadPoint): void => {
  const hasExpiredRows = (view.nextExpiry() ?? Infinity) <= Math.max(timeAt(view, at), view.logTime);
  content.rowChanges.flush(flush, { hasExpiredRows });
};

/** A stream of one partition would be incomplete if its reader assumed another count. @throws TidelineError `not-ready` */
export const assertCount = (view: string, stated: number | undefined, partitions: number): void => {
  if (stated === undefined || stated === partitions) return;
  throw new TidelineError(
    'not-ready',
    `view ${view} has ${partitions} partitions here, not ${stated}: it is being split`,
  );
};

/** Adds to a timeout why the view has not reached the offset, if that is known. */
export const withStall = (error: TidelineError, { lastingStall }: HostedPartition): TidelineError =>
  error.code !== 'timeout' || lastingStall === null
    ? error
    : new TidelineError('timeout', `${error.message}, since ${lastingStall}`, { outcome: error.outcome });
