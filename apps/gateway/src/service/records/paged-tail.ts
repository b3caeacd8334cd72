import { pause, toTidelineError } from '#kernel';
import type { FetchResult, TailChunk } from '#command-log';
import { Observable } from 'rxjs';
import type { GatewayTime } from '../gateway-options.js';

const RETRY_PAUSE_MS = 200;

/**
 * Makes a tail of pages that are read one after the other, while fewer than `creditBytes` are unreleased. Like a log's tail, it outlasts
 * the failure of nodes. It completes after the page for which `until` is true.
 */
export const pagedTail = <Page extends FetchResult>(
  {
    time,
    creditBytes,
    until,
  }: { readonly time: GatewayTime; readonly creditBytes: number; until(page: Page): boolean },
  nextPage: (isCancelled: () => boolean) => Promise<Page>,
): Observable<TailChunk> =>
  new Observable((subscriber) => {
    let heldBytes = 0;
    let resume = (): void => undefined;
    const emit = ({ batches, nextOffset, commitOffset }: Page): void => {
      let bytes = batches.length;
      heldBytes += bytes;
      const release = (): void => {
        heldBytes -= bytes;
        bytes = 0;
        resume();
      };
      if (bytes > 0) subscriber.next({ batches, nextOffset, commitOffset, release });
    };
    const run = async (): Promise<void> => {
      while (!subscriber.closed) {
        if (heldBytes >= creditBytes) {
          await new Promise<void>((resolve) => {
            resume = resolve;
          });
          continue;
        }
        try {
          const page = await nextPage(() => subscriber.closed);
          emit(page);
          if (until(page)) subscriber.complete();
        } catch (thrown) {
          const error = toTidelineError(thrown);
          if (error.code === 'shutting-down' || !(error.retriable || error.code === 'timeout')) subscriber.error(error);
          else await pause(time.scheduler, RETRY_PAUSE_MS);
        }
      }
    };
    void run();
    return () => resume();
  });
