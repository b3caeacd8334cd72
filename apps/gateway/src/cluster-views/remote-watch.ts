import { NO_OFFSET, isTidelineError } from '#kernel';
import { readChunks, type Connection } from '#net';
import type { ViewQuery, WatchChunk } from '#views';
import { viewServiceV1 } from '#wire';
import { Observable, catchError, concat, map, of } from 'rxjs';

/** The credit covers a few chunks. The host stops reading ahead when it is used up. */
const WATCH_CREDIT_BYTES = 1024 * 1024;

type Host = Pick<Connection, 'openStream' | 'level'>;
type WatchRequest = Parameters<ViewQuery['watch']>[0];

/** Opens a watch on a host in another process. */
export const watchAt = (host: Host, request: WatchRequest): Observable<WatchChunk> => {
  const { after } = request;
  if (after === undefined) return withoutPositions(host, request);
  const asked = { current: true, ...request, after };
  return new Observable(readChunks(host, viewServiceV1.resumableWatch, asked, WATCH_CREDIT_BYTES)).pipe(
    map(({ item, release }) => ({ ...item, release })),
    catchError((error) => {
      if (!isTidelineError(error, 'unsupported-version')) throw error;
      // The host still runs 0.1.0 and cannot resume from a position.
      const begin = { events: [], position: NO_OFFSET, isRestart: after !== null, release: () => undefined };
      return concat(of(begin), withoutPositions(host, request));
    }),
  );
};

const withoutPositions = (host: Host, { view, partition, prefix, current = true }: WatchRequest) => {
  const asked = { view, partition, prefix, current };
  return new Observable(readChunks(host, viewServiceV1.watch, asked, WATCH_CREDIT_BYTES)).pipe(
    map(({ item: events, release }): WatchChunk => ({ events, release })),
  );
};
