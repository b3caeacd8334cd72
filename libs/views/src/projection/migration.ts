import { JSON_TYPE } from '#kernel';
import type { Entry, MadeValue, MapView } from '#maps';
import { textOfFailure, type Failure } from '../boundary/boundary.js';
import { isReservedKey, type ProjectionDefinition, type Step } from './definition.js';

/** Keys that are carried over in one step. */
const STEP_KEYS = 100;
/** A larger state has steps of its own. */
const STEP_STATE_BYTES = 64 * 1024;
const KEY_CHARS_SHOWN = 100;

/** Returns the last form of an entry, or why it has none. `converted` is the result of the user's `migrate`, or else `stored`. */
export type Reshape = (key: Buffer, stored: Buffer, converted: Buffer) => Buffer | string;

/** The forms in which a stream stores its states, beside JSON. */
export interface StateForms {
  /** Returns the value of an entry that is carried over without being read, or null. */
  unchanged(entry: Entry, ttlMs: number | null): MadeValue | null;
  jsonOf(entry: Entry): Buffer;
  /** Returns the value for a state, or why it has none, in steps. */
  madeOf(json: Buffer, ttlMs: number | null): Generator<void, MadeValue | string>;
}

export const madeJson = (value: Buffer, ttlMs: number | null): MadeValue => ({
  value,
  ttlMs,
  contentType: JSON_TYPE,
  isComputed: true,
});

interface MigrationOptions {
  readonly forms?: StateForms | undefined;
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
  { isLenient = false, reshape, forms }: MigrationOptions = {},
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
      const entry = old.get(key, logTime)!;
      const { offset, expiresAt } = entry;
      const problemOf = (failure: Failure): string => {
        const message = `key ${JSON.stringify(key.toString().slice(0, KEY_CHARS_SHOWN))}: ${failure.message}`;
        return textOfFailure([definition.topic], null, { ...failure, message });
      };
      const ttlMs = expiresAt === null ? null : expiresAt - logTime;
      const unchanged = reshape === undefined ? forms?.unchanged(entry, ttlMs) : null;
      if (unchanged) {
        map.set(key, unchanged, { offset, logTime });
        continue;
      }
      const stored = forms?.jsonOf(entry) ?? entry.value;
      if (stored.length > STEP_STATE_BYTES) yield;
      const step = isReservedKey(key) ? null : migrated({ key, value: stored, offset }, ttlMs);
      if (step?.effect === 'error') return problemOf(step);
      if (step !== null && step.effect !== 'put') continue;
      const converted = step?.value ?? stored;
      if (stored.length > STEP_STATE_BYTES) yield;
      const value = reshape?.(key, stored, converted) ?? converted;
      if (typeof value === 'string') return problemOf({ message: value });
      const formed = step && forms && (yield* forms.madeOf(value, step.ttlMs));
      const made = formed ?? (step === null ? { value, isComputed: false } : madeJson(value, step.ttlMs));
      if (typeof made === 'string') return problemOf({ message: made });
      map.set(key, made, { offset, logTime });
    }
    from = page.next;
    yield;
  }
  for (const [name, note] of old.notes) if (definition.inherits(name)) map.notes.set(name, note);
  map.advance({ offset: old.offset, logTime }, null);
  return null;
}
