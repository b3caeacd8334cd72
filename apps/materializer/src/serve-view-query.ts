import { NO_OFFSET } from '#kernel';
import { sendChunks, serveCalls, servedCalls, type ConnectionHandler } from '#net';
import {
  archiveServiceV1,
  feedServiceV1,
  memoryServiceV1,
  projectionServiceV1,
  snapshotServiceV1,
  versionServiceV1,
  viewBackupServiceV1,
  viewServiceV1,
} from '#wire';
import type { ViewHost } from './view-host.js';

const { watch, resumableWatch, ...reads } = viewServiceV1;

/** Serves the materializer's calls (libs/wire/src/messages). */
export const serveViewQuery = ({ reader: query, derived, streams, held, memoryMax }: ViewHost): ConnectionHandler =>
  serveCalls('materializer', [
    ...servedCalls({ ...reads, ...projectionServiceV1 }, query),
    ...servedCalls(
      { watch, resumableWatch },
      {
        watch: (request, producer) =>
          sendChunks(producer, query.watch(request), ({ events }, level) => watch.encodeItem(events, level)),
        resumableWatch: (request, producer) =>
          sendChunks(producer, query.watch(request), ({ events, position = NO_OFFSET, isRestart = false }, level) =>
            resumableWatch.encodeItem({ events, position, isRestart }, level),
          ),
      },
    ),
    ...servedCalls({ ...snapshotServiceV1, ...archiveServiceV1 }, query.upkeep),
    ...servedCalls(viewBackupServiceV1, query.backups),
    ...servedCalls(feedServiceV1, {
      feed: (request, producer) => sendChunks(producer, derived.feed(request), feedServiceV1.feed.encodeItem),
      derivedDigests: () => derived.digests(),
      drain: (request) => streams.drain(request),
      time: (request) => streams.time(request),
    }),
    ...servedCalls(versionServiceV1, { heldVersions: (part) => held.here(part) }),
    ...servedCalls(memoryServiceV1, { fullness: async () => memoryMax.fullness(), use: async () => memoryMax.use() }),
  ]);
