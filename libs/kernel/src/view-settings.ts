/** How a topic's map view limits its entries. The settings are fixed when the topic is created. */
export interface ViewSettings {
  /** Entries that expire or are evicted go to the archive before they leave memory. */
  readonly archive: boolean;
  /** Time to live of entries that are written without one, ms; null for none. */
  readonly defaultTtlMs: number | null;
  /** Time after its last write or touch at which an entry expires, ms; null for no limit. Reads do not count. */
  readonly maxIdleMs: number | null;
  /** Maximum live entries over all partitions; null for no limit. The least recently written or touched entries are evicted. */
  readonly maxEntries: number | null;
  /** Maximum bytes of all entries, each counted as key + value + ENTRY_FIXED_BYTES. Entries are evicted as with `maxEntries`. */
  readonly maxBytes: number | null;
}

export const VIEW_DEFAULTS: ViewSettings = {
  archive: false,
  defaultTtlMs: null,
  maxIdleMs: null,
  maxEntries: null,
  maxBytes: null,
};

/** The longest time to live in view settings: 100 years, so now + lifetime is far below 2^53. Records have TTL_MS_MAX (libs/wire). */
export const LIFETIME_MS_MAX = 100 * 365 * 86_400_000;
/** Bytes that each entry counts towards `maxBytes` besides its key and value: roughly its header and its index slot. */
export const ENTRY_FIXED_BYTES = 48;

/** The allowed range of each numeric setting. */
export const VIEW_LIMITS = {
  defaultTtlMs: { min: 1, max: LIFETIME_MS_MAX },
  maxIdleMs: { min: 1, max: LIFETIME_MS_MAX },
  maxEntries: { min: 1, max: 2 ** 32 - 1 },
  maxBytes: { min: 1024, max: 2 ** 50 },
} as const satisfies Partial<Record<keyof ViewSettings, { readonly min: number; readonly max: number }>>;

export type ViewLimit = keyof typeof VIEW_LIMITS;
export const VIEW_LIMIT_NAMES = Object.keys(VIEW_LIMITS) as readonly ViewLimit[];

export const isViewLimit = (name: ViewLimit, value: unknown): value is number => {
  const { min, max } = VIEW_LIMITS[name];
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= min && value <= max;
};

/** Returns the settings with defaults filled in, or a message that says what is wrong. Unknown members are ignored. */
export const viewSettingsOf = (given: { readonly [name in keyof ViewSettings]?: unknown }): ViewSettings | string => {
  const { archive = false } = given;
  if (typeof archive !== 'boolean') return 'archive is true or false';
  const limits: Partial<Record<ViewLimit, number | null>> = {};
  for (const name of VIEW_LIMIT_NAMES) {
    const value = given[name] ?? null;
    const { min, max } = VIEW_LIMITS[name];
    if (value !== null && !isViewLimit(name, value))
      return `${name} is a whole number from ${min} to ${max}, or null for none`;
    limits[name] = value;
  }
  return { ...VIEW_DEFAULTS, ...limits, archive };
};
