import type { TtlChange, ViewSettings } from '#kernel';
import { BUILT_IN_TYPES } from './types/built-in-types.js';
import type { MapViewOptions } from './map/map-view.js';

interface MappedTopic {
  readonly name: string;
  readonly view: ViewSettings;
  readonly ttlChange?: TtlChange;
}

/**
 * Returns the options of a topic's map view. Hosts and a restore must use the same, since they compute the same entries from one log.
 * `partitions` is the topic's count before any split.
 */
export const mapOptionsOfTopic = ({ name, view, ttlChange }: MappedTopic, partitions: number): MapViewOptions => ({
  topic: name,
  partitions,
  dataTypes: BUILT_IN_TYPES,
  archive: view.archive,
  defaultTtlMs: ttlChange === undefined ? view.defaultTtlMs : ttlChange.firstMs,
  maxIdleMs: view.maxIdleMs,
  maxEntries: view.maxEntries,
  maxBytes: view.maxBytes,
});
