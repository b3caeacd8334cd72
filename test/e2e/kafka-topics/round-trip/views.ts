import { count, events, sum, topic } from '#views';

export const WINDOW_MS = 2_000;
export const GRACE_MS = 3_000;

/** A schema without a library, because nodes load a copy of this file outside the repository. */
const anyOf = <T>() => ({
  '~standard': {
    version: 1 as const,
    vendor: 'test',
    validate: (value: unknown) => ({ value: value as T }),
    types: undefined as { input: T; output: T } | undefined,
  },
});

/** The value of a key's nth record in these two topics is n. */
export const clicks = topic('clicks', { partitions: 3, events: { click: anyOf<number>() }, view: { kind: 'none' } });
export const latest = topic('latest', { partitions: 2, value: anyOf<number>() });

export interface Counted {
  readonly n: number;
  /** The number of the key's records so far, by the stream's state. */
  readonly seen: number;
}

export const counted = events(clicks)
  .fold<number, Counted>({
    initial: 0,
    on: (before, n, { emit }) => {
      emit({ n, seen: before + 1 });
      return before + 1;
    },
  })
  .to(topic('counted', { partitions: 3, events: { counted: anyOf<Counted>() } }), { name: 'counted', version: 1 });

export const totals = counted
  .groupBy((_, { key }) => ({ key }))
  .aggregate({ n: count() })
  .view({ name: 'totals', version: 1 });

export const windows = events(clicks)
  .finalWindows({ sizeMs: WINDOW_MS, graceMs: GRACE_MS }, { clicks: count(), sum: sum((n) => n) })
  .to(topic('windows', { partitions: 2, events: { window: anyOf<object>() } }), { name: 'windows', version: 1 });
