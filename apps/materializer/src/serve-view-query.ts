import { NO_OFFSET } from '#kernel';
import { sendChunks, serveCalls, servedCalls, type ConnectionHandler, type ServedCall } from '#net';
import type { ViewQuery } from '#views';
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
import type { HostedViews } from './partition/hosted-views.js';
import type { HostUpkeep } from './maintenance/host-upkeep.js';
import type { HeldVersions } from './projections/held-versions.js';
import type { ViewMemoryMax } from './view-memory-max.js';

const { watch, resumableWatch, ...reads } = viewServiceV1;

type FeedHost = Pick<HostedViews, 'derived' | 'streams'>;

const servedFeeds = ({ derived, streams }: FeedHost): ServedCall[] =>
  servedCalls(feedServiceV1, {
    feed: (request, producer) => sendChunks(producer, derived.feed(request), feedServiceV1.feed.encodeItem),
    derivedDigests: () => derived.digests(),
    drain: (request) => streams.drain(request),
  });

/** Serves the materializer's calls (libs/wire/src/messages) from a ViewQuery and its `upkeep`. */
export const serveViewQuery = (
  query: ViewQuery & {
    readonly upkeep?: HostUpkeep;
    readonly hosted?: FeedHost;
    readonly memoryMax?: ViewMemoryMax;
    readonly held?: HeldVersions;
  },
): ConnectionHandler =>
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
    ...(query.upkeep === undefined ? [] : servedCalls({ ...snapshotServiceV1, ...archiveServiceV1 }, query.upkeep)),
    ...(query.backups === undefined ? [] : servedCalls(viewBackupServiceV1, query.backups)),
    ...(query.hosted === undefined ? [] : servedFeeds(query.hosted)),
    ...(query.held === undefined
      ? []
      : servedCalls(versionServiceV1, { heldVersions: (part) => query.held!.here(part) })),
    ...servedCalls(memoryServiceV1, {
      fullness: async () => query.memoryMax?.fullness() ?? null,
      use: async () => query.memoryMax?.use() ?? null,
    }),
  ]);
