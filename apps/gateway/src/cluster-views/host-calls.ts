import { NO_OFFSET, isTidelineError, type TidelineError } from '#kernel';
import { ask, readChunks, type Connection, type ReconnectingPeer } from '#net';
import type { PageRequest, Selection, ViewQuery, ViewUpkeep, WatchChunk } from '#views';
import {
  changeServiceV1,
  intakeServiceV1,
  projectionServiceV1,
  snapshotServiceV1,
  viewBackupServiceV1,
  viewServiceV1,
  type Answers,
  type FullHost,
  type RequestCall,
  type MemoryUse,
} from '#wire';
import { Observable, catchError, concat, defer, map, of, switchMap } from 'rxjs';

/* One call to one host of views, in this process or in another. */

type PointRead = Pick<PageRequest, 'view' | 'partition'> & Partial<Pick<PageRequest, 'at'>>;

/** The views that this process hosts. */
export interface LocalViews extends ViewQuery {
  readonly upkeep: ViewUpkeep;
  readonly memoryMax?: { fullness(): FullHost | null; use(): MemoryUse | null };
  /** Whether this process has the partition and is not behind the other hosts. */
  isReady(view: string, partition: number, at?: PointRead['at']): boolean;
  /** Returns an error for a read that would wait for a build here although the partition has other hosts, or else null. */
  readonly refusals?: { of(read: PointRead): TidelineError | null };
  /** Whether the view is built from a topic that other programs write. */
  isExternal?(view: string): boolean;
}

/** The calls to remote hosts. Their names are those of the local host's methods, except that `page` has one for each kind of selection. */
const CALLS = {
  ...viewServiceV1,
  ...projectionServiceV1,
  ...snapshotServiceV1,
  ...viewBackupServiceV1,
  ...intakeServiceV1,
};
type Methods = Omit<Answers<typeof CALLS>, 'watch' | 'resumableWatch' | Selection['kind']> & Pick<ViewQuery, 'page'>;
export type Name = keyof Methods;
/** Reads of one partition, whose requests carry their own timeout. */
export type ReadName =
  | Exclude<keyof typeof viewServiceV1 & Name, 'stats' | 'archive' | 'pin' | 'endPins'>
  | 'page'
  | 'parked';
export type Request<N extends Name> = Parameters<Methods[N]>[0];
export type Response<N extends Name> = Awaited<ReturnType<Methods[N]>>;

export const answerHere = <N extends Name>(views: LocalViews, name: N, request: Request<N>): Promise<Response<N>> => {
  const port = name in snapshotServiceV1 ? views.upkeep : name in viewBackupServiceV1 ? views.backups : views;
  const answers = port as unknown as Methods;
  return answers[name](request as never) as Promise<Response<N>>;
};

/** The reads that a host turns away while it builds their view. The other calls are the cluster's own, and wait. */
const PASSED_ON: readonly Name[] = ['get', 'getOrRemoved', 'getMany', 'readCommands', 'scanHashes', 'page'];

/** Answers like `answerHere`, but turns a read away as a host in another process would. */
export const askHere = <N extends Name>(views: LocalViews, name: N, request: Request<N>): Promise<Response<N>> => {
  const refusal = PASSED_ON.includes(name) ? views.refusals?.of(request as PointRead) : null;
  return refusal ? Promise.reject(refusal) : answerHere(views, name, request);
};

export const askHost = <N extends Name>(
  host: ReconnectingPeer,
  name: N,
  request: Request<N>,
  timeoutMs: number,
): Promise<Response<N>> => {
  const selection = name === 'page' ? (request as PageRequest).selection : null;
  const call = CALLS[selection?.kind ?? (name as Exclude<Name, 'page'>)];
  const sent = selection === null ? request : { ...request, ...selection };
  return ask(host, call as unknown as RequestCall<unknown, Response<N>, never>, sent, timeoutMs);
};

/** Extra time beyond a request's timeout, so that the host's own timeout error arrives first. */
export const ANSWER_SLACK_MS = 500;
/** The credit covers a few chunks. The host stops reading ahead when it is used up. */
const WATCH_CREDIT_BYTES = 1024 * 1024;

type WatchHost = Pick<Connection, 'openStream' | 'level'>;
type WatchRequest = Parameters<ViewQuery['watch']>[0];

/** Opens a watch on a host in another process. */
export const watchAt = (host: ReconnectingPeer, { from, ...request }: WatchRequest): Observable<WatchChunk> => {
  const { view, partition, after, fields, streamId } = request;
  if (from !== undefined) {
    // The messages of a watch have no read point, so a read of no keys waits for it on the same host.
    const read = { view, partition, ...from, keys: [], bytesMax: 0 };
    const reached = defer(() => askHost(host, 'getMany', read, from.timeoutMs + ANSWER_SLACK_MS));
    return reached.pipe(switchMap(() => watchAt(host, request)));
  }
  if (fields !== undefined) {
    const asked = {
      view,
      partition,
      partitions: request.partitions!,
      fields,
      ...(streamId !== undefined && { streamId }),
    };
    return new Observable(readChunks(host, changeServiceV1.changes, asked, WATCH_CREDIT_BYTES)).pipe(
      map(({ item, release }) => ({ events: [], ...item, release })),
    );
  }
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

const withoutPositions = (host: WatchHost, { view, partition, prefix, current = true, partitions }: WatchRequest) => {
  const asked = { view, partition, prefix, current, partitions };
  return new Observable(readChunks(host, viewServiceV1.watch, asked, WATCH_CREDIT_BYTES)).pipe(
    map(({ item: events, release }): WatchChunk => ({ events, release })),
  );
};
