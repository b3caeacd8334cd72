/** Returns a function that runs the request, one at a time. Callers share a run only if it starts after their call. */
export const sharedRequest = (request: () => Promise<void>): (() => Promise<void>) => {
  let running: Promise<unknown> = Promise.resolve();
  let next: Promise<void> | null = null;
  return () =>
    (next ??= running.then(() => {
      running = next!.catch(() => undefined);
      next = null;
      return request();
    }));
};
