import { JSON_TYPE } from '#kernel';
import { textOfFailure, type Failure } from '../boundary/boundary.js';
import type { MapView } from '../map/map-view.js';
import { isReservedKey, type ProjectionDefinition, type Step } from './definition.js';

/** Keys that are carried over in one step. */
const STEP_KEYS = 100;
const KEY_CHARS_SHOWN = 100;

/** Returns the last form of an entry, or why it has none. `converted` is the result of the user's `migrate`, or else `stored`. */
export type Reshape = (key: Buffer, stored: Buffer, converted: Buffer) => Buffer | string;

interface MigrationOptions {
  readonly isLenient?: boolean;
  readonly reshape?: Reshape | undefined;
}

/**
 * Fills the empty map of a new version with the states that are live in `old`, each with its offset and its expiry, and with the view's own
 * entries and notes. `old` must not change meanwhile. Returns null, or else what went wrong with the first state that cannot be carried over.
 * `isLenient` is for a cluster in which hosts of 0.4.0 migrate too.
 */
export function* migrateStates(
  definition: ProjectionDefinition,
  old: MapView,
  map: MapView,
  { isLenient = false, reshape }: MigrationOptions = {},
): Generator<void, string | null, undefined> {
  const { logTime } = old;
  const migrated = (entry: Parameters<ProjectionDefinition['migrate']>[0], ttlMs: number | null): Step => {
    definition.boundary.isLenient = isLenient;
    const step = definition.migrate(entry, logTime, ttlMs);
    definition.boundary.isLenient = false;
    return step;
  };
  for (let from: number | null = 0; from !== null;) {
    const page = old.scanHashes({ from, limit: STEP_KEYS, time: logTime });
    for (const { key } of page.keys) {
      const { value: stored, offset, expiresAt } = old.get(key, logTime)!;
      const problemOf = (failure: Failure): string => {
        const message = `key ${JSON.stringify(key.toString().slice(0, KEY_CHARS_SHOWN))}: ${failure.message}`;
        return textOfFailure([definition.topic], null, { ...failure, message });
      };
      const ttlMs = expiresAt === null ? null : expiresAt - logTime;
      const step = isReservedKey(key) ? null : migrated({ key, value: stored, offset }, ttlMs);
      if (step?.effect === 'error') return problemOf(step);
      if (step !== null && step.effect !== 'put') continue;
      const converted = step?.value ?? stored;
      const value = reshape?.(key, stored, converted) ?? converted;
      if (typeof value === 'string') return problemOf({ message: value });
      const made =
        step === null ? { isComputed: false } : { ttlMs: step.ttlMs, contentType: JSON_TYPE, isComputed: true };
      map.set(key, { value, ...made }, { offset, logTime });
    }
    from = page.next;
    yield;
  }
  for (const [name, note] of old.notes) if (definition.inherits(name)) map.notes.set(name, note);
  map.advance({ offset: old.offset, logTime }, null);
  return null;
}
