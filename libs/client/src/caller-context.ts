import { AsyncResource } from 'node:async_hooks';
import { Observable, type MonoTypeOperatorFunction } from 'rxjs';

/**
 * Captures the present async context, with the stores of every `AsyncLocalStorage`. Callers share queues, batches and connections, so a
 * function that the client calls later would otherwise see the request of whoever began those. It is much cheaper than `AsyncResource.bind`.
 */
export const callerContext = (): AsyncResource => new AsyncResource('Tideline');

/** Notifies each subscriber in the context in which it has subscribed. */
export const inSubscriberContext =
  <T>(): MonoTypeOperatorFunction<T> =>
  (source) =>
    new Observable((subscriber) => {
      const context = callerContext();
      return source.subscribe({
        next: (item) => context.runInAsyncScope(() => subscriber.next(item)),
        error: (error: unknown) => context.runInAsyncScope(() => subscriber.error(error)),
        complete: () => context.runInAsyncScope(() => subscriber.complete()),
      });
    });
