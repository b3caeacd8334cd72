/** Reports long work. The units are those that the label names. `update` may correct the total. */
export type StartProgress = (
  label: string,
  total: number,
) => { update(done: number, total?: number): void; finish(): void };

export const NO_PROGRESS: StartProgress = () => ({ update: () => undefined, finish: () => undefined });

const MIB = 1024 * 1024;

/** Runs work that reports the bytes that it has done since its last report. Progress is shown in MiB. */
export const withByteProgress = async <T>(
  { progress, label, bytes }: { readonly progress: StartProgress; readonly label: string; readonly bytes: number },
  work: (add: (bytes: number) => void) => Promise<T>,
): Promise<T> => {
  const shown = (bytes === 0 ? NO_PROGRESS : progress)(`${label} (MiB)`, Math.ceil(bytes / MIB));
  let done = 0;
  try {
    return await work((more) => shown.update(Math.ceil((done += more) / MIB)));
  } finally {
    shown.finish();
  }
};

/** Passes the items to `use` one at a time, and takes the next item meanwhile. No `use` is in flight when this settles. */
export const overlapping = async <T>(
  items: AsyncIterable<T> | Iterable<T>,
  use: (item: T) => Promise<void>,
): Promise<void> => {
  let inFlight = Promise.resolve();
  try {
    for await (const item of items) {
      await inFlight;
      inFlight = use(item);
      // The rejection is handled where the promise is awaited.
      inFlight.catch(() => undefined);
    }
  } finally {
    await inFlight;
  }
};

/** Runs the work for all items, a few at a time. After a failure it begins no more, and rejects when those begun have ended. */
export const forEachAtOnce = async <T>(
  items: readonly T[],
  atOnce: number,
  work: (item: T) => Promise<void>,
): Promise<void> => {
  const errors: unknown[] = [];
  let next = 0;
  const lane = async (): Promise<void> => {
    while (next < items.length && errors.length === 0) await work(items[next++]).catch((error) => errors.push(error));
  };
  await Promise.all(Array.from({ length: atOnce }, lane));
  if (errors.length > 0) throw errors[0];
};
