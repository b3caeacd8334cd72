import { JSON_TYPE } from '#kernel';
import { textOfFailure } from '../boundary/boundary.js';
import type { MapView } from '../map/map-view.js';
import { isReservedKey, type ProjectionDefinition, type Step } from './definition.js';

/** Keys that are carried over in one step. */
const STEP_KEYS = 100;
const KEY_CHARS_SHOWN = 100;

interface MigrationOptions {
  readonly isLenient?: boolean;
  readonly reshape?: ((key: Buffer, value: Buffer) => Buffer) | undefined;
}

/**
 * Fills the empty map of a new version with the states that are live in `old`, each with its offset and its expiry, and with the view's own
 * entries and notes. `old` must not change meanwhile. Returns null, or else what went wrong with the first state that cannot be carried over.
 * `isLenient` is for a cluster in which hosts of 0.4.0 migrate too. `reshape` changes each entry before anything else reads it.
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
      const value = reshape?.(key, stored) ?? stored;
      if (isReservedKey(key)) {
        map.set(key, { value, isComputed: false }, { offset, logTime });
        continue;
      }
      const step = migrated({ key, value, offset }, expiresAt === null ? null : expiresAt - logTime);
      if (step.effect === 'error') {
        const message = `key ${JSON.stringify(key.toString().slice(0, KEY_CHARS_SHOWN))}: ${step.message}`;
        return textOfFailure([definition.topic], null, { ...step, message });
      }
      if (step.effect === 'put')
        map.set(
          key,
          { value: step.value, ttlMs: step.ttlMs, contentType: JSON_TYPE, isComputed: true },
          { offset, logTime },
        );
    }
    from = page.next;
    yield;
  }
  for (const [name, note] of old.notes) if (definition.inherits(name)) map.notes.set(name, note);
  map.advance({ offset: old.offset, logTime }, null);
  return null;
}
