import { TidelineError, retryDelayMs, toTidelineError, type Rng } from '#kernel';
import type { StreamSubscription } from '#net';
import { defer, fromEvent, of, takeUntil, type MonoTypeOperatorFunction } from 'rxjs';
import type { Pieces, StreamCall } from '#wire';
import type { Gateway } from './routing/gateway-pool.js';
import type { GatewayRouter } from './routing/gateway-router.js';

export interface ResumingStreamOptions<Item> {
  readonly router: GatewayRouter;
  readonly rng: Rng;
  readonly call: Pick<StreamCall<unknown, Item>, 'method' | 'decodeItem'>;
  /** Builds the request that resumes after the last item. It is called each time the stream is opened. */
  readonly request: (level: number, gateway: Gateway) => Pieces;
  readonly creditBytes: number;
  /** `release` gives the item's bytes back as credit; calling it again does nothing. */
  readonly item: (item: Item, release: () => void) => void;
  /** Called when the stream has been reopened. The following items answer a new request. */
  readonly reopened?: () => void;
  /** Called when the stream has broken. Returns whether it is opened again. By default it is if the error is retriable. */
  readonly goesOnAfter?: (error: TidelineError) => boolean;
  /** Called when the stream ends with an error that is not retriable, or when no gateway has room for it. */
  readonly failed: (error: TidelineError) => void;
  /** Called when the stream ends because the client is closed. */
  readonly closed: () => void;
}

/** Completes when the signal aborts; at once if it has already. */
export const untilAborted =
  <T>(signal: AbortSignal | undefined): MonoTypeOperatorFunction<T> =>
  (source) =>
    signal ? source.pipe(takeUntil(defer(() => (signal.aborted ? of(null) : fromEvent(signal, 'abort'))))) : source;

/** Whether a limit on open streams has refused one. Unlike a lack of memory, that lasts until somebody closes a stream. */
const isOverLimit = ({ code, details }: TidelineError): boolean =>
  code === 'overloaded' && details['limit'] !== undefined && details['option'] !== 'request-memory';

/**
 * Opens a stream at any gateway, and resumes it at another one when it breaks. Returns a function that stops the stream.
 * ¶ The stream is reopened only while fewer than `creditBytes` are unreleased. So at most twice `creditBytes` plus one item are held,
 * however often it moves.
 */
export const openResumingStream = <Item>(options: ResumingStreamOptions<Item>): (() => void) => {
  const { router, call, creditBytes } = options;
  const avoided = new Set<Gateway>();
  /** The refusals for a limit since the stream last ended for another reason. */
  const refusals = new Map<Gateway, TidelineError>();
  let subscription: StreamSubscription | null = null;
  let heldBytes = 0;
  let attempt = 0;
  let opened = 0;
  let hasItems = false;
  let stopped = false;
  let waitsForRelease = false;

  const fail = (error: TidelineError): void => {
    if (stopped) return;
    stopped = true;
    options.failed(error);
  };

  const onStreamError = (error: TidelineError): void => {
    subscription = null;
    if (stopped) return;
    if (router.isClosed) {
      stopped = true;
      options.closed();
    } else if (options.goesOnAfter?.(error) ?? error.retriable) {
      void reopenLater();
    } else {
      fail(error);
    }
  };

  const reopenLater = async (): Promise<void> => {
    await router.sleep(retryDelayMs(attempt++, options));
    await open();
  };

  const open = async (): Promise<void> => {
    if (stopped) return;
    if (heldBytes >= creditBytes) {
      waitsForRelease = true;
      return;
    }
    try {
      const { gateway, connection } = await router.streamFrom(avoided);
      if (stopped) return;
      // An avoided gateway is chosen only when all others have been tried.
      if (refusals.has(gateway)) return fail(refusals.get(gateway)!);
      const { level } = connection;
      if (opened++ > 0 && (hasItems || refusals.size === 0)) options.reopened?.();
      hasItems = false;
      subscription = connection.openStream(
        call.method,
        options.request(level, gateway),
        { creditBytes },
        {
          item: (payload) => received(payload, level),
          end: (error) => {
            // A gateway that ends a live stream without an error is shutting down, so it is avoided, too.
            avoided.add(gateway);
            if (error !== null && isOverLimit(error)) refusals.set(gateway, error);
            else refusals.clear();
            onStreamError(error ?? new TidelineError('shutting-down', 'the gateway ended the stream'));
          },
        },
      );
    } catch (thrown) {
      // A gateway that is down is chosen only when no connected one is left to try. The others now get another turn, or a
      // node that stays down would be chosen for ever.
      avoided.clear();
      const [refusal] = refusals.values();
      if (refusal !== undefined && !router.isClosed) fail(refusal);
      else onStreamError(toTidelineError(thrown));
    }
  };

  const received = (payload: Buffer, level: number): void => {
    if (stopped) return;
    let item: Item;
    try {
      item = call.decodeItem(payload, level);
    } catch (thrown) {
      subscription?.cancel();
      fail(new TidelineError('internal', 'a stream item does not parse', { cause: thrown }));
      return;
    }
    attempt = 0;
    avoided.clear();
    hasItems = true;
    const bytes = payload.length;
    const from = subscription;
    heldBytes += bytes;
    let released = false;
    options.item(item, () => {
      if (released) return;
      released = true;
      heldBytes -= bytes;
      // A grant to a stream that has ended does nothing.
      from?.grant(bytes);
      if (!waitsForRelease || heldBytes >= creditBytes) return;
      waitsForRelease = false;
      void open();
    });
  };

  void open();
  return () => {
    stopped = true;
    subscription?.cancel();
  };
};
