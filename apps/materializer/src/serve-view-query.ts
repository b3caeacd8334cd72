import { NO_OFFSET } from '#kernel';
import { sendChunks, serveCalls, servedCalls, type ConnectionHandler } from '#net';
import { buildRefusal, queryOf, type PageRequest } from '#views';
import {
  archiveServiceV1,
  changeServiceV1,
  feedServiceV1,
  intakeServiceV1,
  memoryServiceV1,
  projectionServiceV1,
  snapshotServiceV1,
  versionServiceV1,
  viewBackupServiceV1,
  viewServiceV1,
  type PlacedEntry,
  type Position,
} from '#wire';
import { throwError } from 'rxjs';
import type { BuildRefusals } from './build-refusals.js';
import type { ViewHost } from './view-host.js';

const { watch, resumableWatch, scan, get, getOrRemoved, getMany, readCommands, scanHashes, ...reads } = viewServiceV1;
const { lookup, range, find, projections, ...ofProjections } = projectionServiceV1;

/** Every entry of a range or a query has a place. */
type PlacedPage = { entries: readonly PlacedEntry[]; more: boolean; position: Position };

/** Serves the materializer's calls (libs/wire/src/messages). */
export const serveViewQuery = ({
  reader: query,
  hosted,
  derived,
  streams,
  held,
  memoryMax,
  intake,
}: ViewHost): ConnectionHandler => {
  const unlessBuilding =
    <Request extends Parameters<BuildRefusals['of']>[0], Answer>(answer: (request: Request) => Promise<Answer>) =>
    (request: Request): Promise<Answer> => {
      const refusal = query.refusals.of(request);
      return refusal === null ? answer(request) : Promise.reject(refusal);
    };
  const page = unlessBuilding((request: PageRequest) => query.page(request));
  const watched: typeof query.watch = (request) => {
    const refusal = query.refusals.of(request);
    return refusal === null ? query.watch(request) : throwError(() => refusal);
  };
  return serveCalls('materializer', [
    ...servedCalls(
      { get, getOrRemoved, getMany, readCommands, scanHashes },
      {
        get: unlessBuilding((request) => query.get(request)),
        getOrRemoved: unlessBuilding((request) => query.getOrRemoved(request)),
        getMany: unlessBuilding((request) => query.getMany(request)),
        readCommands: unlessBuilding((request) => query.readCommands(request)),
        scanHashes: unlessBuilding((request) => query.scanHashes(request)),
      },
    ),
    ...servedCalls({ ...reads, ...ofProjections }, query),
    ...servedCalls(
      { projections },
      {
        // The gateway asks another host, which knows the views of the serving release.
        projections: (request) => {
          const why = hosted.whyBehind();
          return why === null ? query.projections(request) : Promise.reject(buildRefusal(why));
        },
      },
    ),
    ...servedCalls(
      { scan, lookup, range, find },
      {
        scan: (request) => page({ ...request, selection: { ...request, kind: 'scan' } }),
        lookup: (request) => page({ ...request, selection: { ...request, kind: 'lookup' } }),
        range: (request) => page({ ...request, selection: { ...request, kind: 'range' } }) as Promise<PlacedPage>,
        find: async (request) => {
          const found = await page({
            ...request,
            selection: { ...request, kind: 'find', query: queryOf(request.query) },
          });
          return { total: 0, ...(found as PlacedPage) };
        },
      },
    ),
    ...servedCalls(
      { watch, resumableWatch },
      {
        watch: (request, producer) =>
          sendChunks(producer, watched(request), ({ events }, level) => watch.encodeItem(events, level)),
        resumableWatch: (request, producer) =>
          sendChunks(producer, watched(request), ({ events, position = NO_OFFSET, isRestart = false }, level) =>
            resumableWatch.encodeItem({ events, position, isRestart }, level),
          ),
      },
    ),
    ...servedCalls(changeServiceV1, {
      changes: (request, producer) =>
        sendChunks(producer, watched({ ...request, prefix: Buffer.alloc(0), current: false }), (chunk, level) =>
          changeServiceV1.changes.encodeItem(
            { changes: chunk.changes ?? [], ...(chunk.flushed && { flushed: chunk.flushed }) },
            level,
          ),
        ),
    }),
    ...servedCalls({ ...snapshotServiceV1, ...archiveServiceV1 }, query.upkeep),
    ...servedCalls(viewBackupServiceV1, query.backups),
    ...servedCalls(feedServiceV1, {
      feed: (request, producer) => sendChunks(producer, derived.feed(request), feedServiceV1.feed.encodeItem),
      derivedDigests: () => derived.digests(),
      drain: (request) => streams.drain(request),
      time: (request) => streams.time(request),
    }),
    ...(intake === null ? [] : servedCalls(intakeServiceV1, intake)),
    ...servedCalls(versionServiceV1, { heldVersions: (part) => held.here(part) }),
    ...servedCalls(memoryServiceV1, { fullness: async () => memoryMax.fullness(), use: async () => memoryMax.use() }),
  ]);
};
