import { retryDelayMs, type Scheduler, type Rng } from '#kernel';
import { Observable, concat, defer, retry, throwError } from 'rxjs';

/** Restarts a watch whenever it ends, with a backoff that resets once the watch emits again. */
export const restartingWatch = <T>(watch: () => Observable<T>, scheduler: Scheduler, rng: Rng): Observable<T> =>
  concat(
    defer(watch),
    throwError(() => new Error('the watch has ended')),
  ).pipe(
    retry({
      delay: (_error, attempt) =>
        new Observable((subscriber) =>
          scheduler.after(retryDelayMs(attempt - 1, { rng }), () => subscriber.next(null)),
        ),
      resetOnSuccess: true,
    }),
  );
