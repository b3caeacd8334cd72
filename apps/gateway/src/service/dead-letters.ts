import { NO_OFFSET, TidelineError, asOffset, pause, toTidelineError, type Offset } from '#kernel';
import { isHaltForRoom, type ParkedEvent, type ProjectionDescription } from '#views';
import type { User } from '../access/user.js';
import type { GatewayLimits, GatewayTime } from './gateway-options.js';
import type { ReadPath } from './reads/read-path.js';
import type { TopicDirectory } from './topic-directory.js';
import { rowsStayListed, type EntryWrite, type WritePath } from './writes/write-path.js';

/* The finding and discarding of skipped events. */

const POLL_MS = 100;

interface Services {
  readonly reads: ReadPath;
  readonly writes: WritePath;
  readonly topics: TopicDirectory;
  readonly limits: GatewayLimits;
  readonly time: GatewayTime;
}

interface Asked {
  readonly user: User;
  readonly view: string;
}

interface EventPosition {
  readonly partition: number;
  readonly offset: Offset;
}

/** Returns the partition's first skipped event behind `offset`. */
const nextIn = async (
  { reads }: Services,
  { user, view }: Asked,
  after: EventPosition,
): Promise<ParkedEvent | null> => {
  const [event] = (await reads.parked(user, view, { after, limit: 1 })).events;
  return event?.partition === after.partition ? event : null;
};

export const deadLetterAt = async (
  services: Services,
  asked: Asked,
  { partition, offset }: EventPosition,
): Promise<ParkedEvent | null> => {
  const event = await nextIn(services, asked, { partition, offset: asOffset(offset - 1) });
  return event?.offset === offset ? event : null;
};

/** @throws (rejects) TidelineError `unknown-entry` */
export const knownDeadLetter = async (services: Services, asked: Asked, place: EventPosition): Promise<void> => {
  if ((await deadLetterAt(services, asked, place)) === null)
    throw new TidelineError('unknown-entry', `no skipped event is at ${place.partition}:${place.offset}`);
};

const describe = async ({ reads }: Services, { user, view }: Asked): Promise<ProjectionDescription> => {
  const found = (await reads.projections(user)).find((each) => each.view === view);
  if (found === undefined) throw new TidelineError('bad-request', `view ${view} is a map view, and skips no events`);
  return found;
};

const isOfVersion = (version: number, { reason }: { readonly reason: string }): boolean =>
  reason.startsWith(`version ${version}: `);

/** The halts of the served version, as opposed to those of a version that is being built. */
const servedHalts = ({ halted, building, version }: ProjectionDescription): ProjectionDescription['halted'] =>
  halted.filter((halt) => building === null || building.version === version || !isOfVersion(building.version, halt));

/** Returns the version that applies the further records. In a stream's handover, that is not the one of the answering host. */
const runningVersion = ({ stream, version }: ProjectionDescription): number => stream?.handover?.to ?? version;

const unreachable = (view: string, reason: string): TidelineError =>
  new TidelineError('view-halted', `view ${view} has halted, and would not reach the discard: ${reason}`, {
    details: { view },
  });

/** Discards one skipped event, and resolves when it is no longer listed. @throws (rejects) `unknown-entry` · `bad-request` · `view-halted` … */
export const discardOne = async (services: Services, asked: Asked, place: EventPosition): Promise<EntryWrite> => {
  const { user, view } = asked;
  await knownDeadLetter(services, asked, place);
  const { topic, partition } = (await services.topics.deadLetterPlaces(view))[place.partition];
  if (topic.derived) throw rowsStayListed(view);
  const description = await describe(services, asked);
  const halt = servedHalts(description).find((each) => each.partition === partition);
  if (halt !== undefined) throw unreachable(view, halt.reason);
  const write = await services.writes.discard(user, view, place, runningVersion(description));
  await until(services, async () => (await deadLetterAt(services, asked, place)) === null);
  return write;
};

/**
 * Discards the skipped events of all partitions, and resolves with the places of the discards when they have taken effect. A version that is
 * being built obeys them only if it has halted for lack of room, since its skipped events are not listed yet.
 * @throws (rejects) `bad-request` · `view-halted` · `timeout` …
 */
export const discardAll = async (services: Services, asked: Asked): Promise<EventPosition[]> => {
  const { user, view } = asked;
  const places = await services.topics.deadLetterPlaces(view);
  const partitions = places.flatMap(({ topic }, partition) => (topic.derived ? [] : [partition]));
  if (partitions.length === 0) throw rowsStayListed(view);
  const description = await describe(services, asked);
  const { building, halted } = description;
  const lasting = servedHalts(description).find((halt) => !isHaltForRoom(halt));
  if (lasting !== undefined)
    throw unreachable(
      view,
      `${lasting.reason}. Skipped events are not the cause: remove that, or restart with code that handles it`,
    );
  const isBuildHalted =
    building !== null && halted.some((halt) => isHaltForRoom(halt) && isOfVersion(building.version, halt));
  const version = isBuildHalted ? building.version : runningVersion(description);
  const discards: EventPosition[] = [];
  for (const partition of partitions) {
    const { offset } = await services.writes.discard(user, view, { partition, offset: null }, version);
    discards.push({ partition, offset });
  }
  await until(services, async () => {
    for (const { partition, offset } of discards) {
      const first = await nextIn(services, asked, { partition, offset: NO_OFFSET });
      if (first !== null && first.offset < offset) return false;
    }
    // A derived view refuses reads until it has reopened its feed from the projection that had halted.
    return servedHalts(await describe(services, asked)).every(isHaltForRoom);
  });
  return discards;
};

/** A halted view lists its skipped events without waiting for the log, so the list is polled. */
const until = async ({ time, limits }: Services, isDone: () => Promise<boolean>): Promise<void> => {
  const deadlineMs = time.clock.monotonicMs() + limits.writeTimeoutMs;
  try {
    while (!(await isDone())) {
      if (time.clock.monotonicMs() > deadlineMs) throw new TidelineError('timeout', 'the view is still behind it');
      await pause(time.scheduler, POLL_MS);
    }
  } catch (thrown) {
    const { code, message } = toTidelineError(thrown);
    throw new TidelineError(code, `the discard is committed, and takes effect when the view reaches it: ${message}`, {
      outcome: 'unknown',
      cause: thrown,
    });
  }
};
