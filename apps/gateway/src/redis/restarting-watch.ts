import { retryDelayMs, systemRng, type Scheduler } from '#kernel';
import { Observable, concat, defer, retry, throwError } from 'rxjs';

/** Restarts a watch whenever it ends, with a backoff that resets once the watch emits again. */
export const restartingWatch = <T>(watch: () => Observable<T>, scheduler: Scheduler): Observable<T> =>
  concat(
    defer(watch),
    throwError(() => new Error('the watch has ended')),
  ).pipe(
    retry({
      delay: (_error, attempt) =>
        new Observable((subscriber) =>
          scheduler.after(retryDelayMs(attempt - 1, { rng: systemRng }), () => subscriber.next(null)),
        ),
      resetOnSuccess: true,
    }),
  );
