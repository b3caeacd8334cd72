import { NO_OFFSET } from '#kernel';
import { sendChunks, serveCalls, servedCalls, type ConnectionHandler } from '#net';
import type { ViewQuery } from '#views';
import { archiveServiceV1, projectionServiceV1, snapshotServiceV1, viewServiceV1 } from '#wire';
import type { HostUpkeep } from './maintenance/host-upkeep.js';

const { watch, resumableWatch, ...reads } = viewServiceV1;

/** Serves the materializer's calls (libs/wire/src/messages) from a ViewQuery and its `upkeep`. */
export const serveViewQuery = (query: ViewQuery & { readonly upkeep?: HostUpkeep }): ConnectionHandler =>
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
  ]);
