import type { Rng } from '#kernel';
import { ItemStream, type ItemBatch } from '#net';
import { gatewayServiceV1 } from '#wire';
import { Observable } from 'rxjs';
import { QUERY_OPTIONS, refuseIgnored } from './argument-checks.js';
import { inSubscriberContext } from './caller-context.js';
import type { GatewayRouter } from './routing/gateway-router.js';
import { openResumingStream, untilAborted } from './resuming-stream.js';
import { ViewEntry, keyBytes, type KeyInput } from './values.js';

const WATCH_CREDIT_BYTES = 1024 * 1024;
const NOT_OF_WATCHES = [...QUERY_OPTIONS, ...'index range sorted from to order limit after cursor key'.split(' ')];

export interface WatchOptions {
  readonly prefix?: KeyInput;
  /** Default: all partitions. */
  readonly partition?: number;
  /** Flow-control window: bytes in flight or not yet consumed. Default 1 MiB. */
  readonly creditBytes?: number;
  /** Ends the watch at once, without an error. */
  readonly signal?: AbortSignal;
}

export type ViewWatchEvent =
  | { readonly type: 'put'; readonly partition: number; readonly entry: ViewEntry }
  | { readonly type: 'delete' | 'expire'; readonly partition: number; readonly key: Buffer; readonly offset: number }
  /** All existing entries of the partition have been sent. Its further events are changes. */
  | { readonly type: 'live'; readonly partition: number; readonly offset: number }
  /** The connection was lost. Discard the entries received so far: all entries are sent again. */
  | { readonly type: 'restart' };

export const watchView = (
  context: { readonly router: GatewayRouter; readonly rng: Rng },
  view: string,
  options: WatchOptions,
): ItemStream<ViewWatchEvent> => {
  const batches = new Observable<ItemBatch<ViewWatchEvent>>((subscriber) => {
    refuseIgnored('watch', options, NOT_OF_WATCHES, 'it gives all entries, or those whose keys have a prefix');
    const { watch } = gatewayServiceV1;
    const prefix = Buffer.from(keyBytes(options.prefix ?? ''));
    const partition = options.partition ?? null;
    return openResumingStream({
      ...context,
      call: watch,
      creditBytes: options.creditBytes ?? WATCH_CREDIT_BYTES,
      request: (level) => watch.encodeRequest({ view, partition, prefix }, level),
      item: (events, release) => {
        const part = events.map((event) =>
          event.type === 'put' ? { ...event, entry: new ViewEntry(event.entry, event.entry.key) } : event,
        );
        subscriber.next({ parts: [part], release });
      },
      reopened: () => subscriber.next({ parts: [[{ type: 'restart' }]], release: () => undefined }),
      failed: (error) => subscriber.error(error),
      closed: () => subscriber.complete(),
    });
  });
  return new ItemStream(batches.pipe(untilAborted(options.signal), inSubscriberContext()), options.signal);
};
