import { TidelineError, asLogTime } from '#kernel';
import type { Entry, MapView, StoredEntry, ViewChange } from '#maps';
import type { Failure } from '../boundary/boundary.js';
import { isReservedKey, type ProjectionDefinition } from './definition.js';
import { StateIndex, type IndexedValues } from './state-index.js';

/** Keys that are gathered at a time while indexes are built. */
const BUILD_KEYS = 1000;
/** Expired states are indexed too. They leave the indexes when they leave the map. */
const ALWAYS = asLogTime(0);

/** A call of the index functions that had to be stopped. */
export interface StoppedIndexing extends Failure {
  readonly key: string;
}

/** All indexes of one partition. Once they are built, they follow every change of its map. */
export class StateIndexes {
  /** The values of the entry that is being stored, if its writer has computed them. */
  given: IndexedValues | null = null;
  /** The values of the entry that is leaving; null if there is none, or no index needs them. */
  private former: IndexedValues | null = null;
  private readonly all: readonly StateIndex[];
  private isBuilt = false;

  constructor(
    private readonly map: MapView,
    private readonly definition: ProjectionDefinition,
  ) {
    this.all = definition.indexNames.map((name) => new StateIndex(name));
    if (map.entries === 0) this.follow();
  }

  get bytes(): number {
    return this.all.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  get heapBytes(): number {
    return this.all.reduce((sum, { heapBytes }) => sum + heapBytes, 0);
  }

  /** `name` must be declared. @throws TidelineError `view-halted` if the build has not ended */
  named(name: string): StateIndex {
    if (this.isBuilt) return this.all.find((index) => index.name === name)!;
    throw new TidelineError('view-halted', `the indexes of view ${this.definition.name} could not be built`);
  }

  /** See `StateIndex.remember`. */
  remember(): void {
    for (const index of this.all) index.remember();
  }

  /** Indexes the present states in hash order, one with each step. The map must not change meanwhile. */
  *build(): Generator<void, StoppedIndexing | null, undefined> {
    const { map, all, definition } = this;
    if (this.isBuilt) return null;
    for (let from: number | null = 0; from !== null;) {
      const page = map.scanHashes({ from, limit: BUILD_KEYS, time: ALWAYS });
      for (const { key } of page.keys) {
        if (isReservedKey(key)) continue;
        const { valueText, logTime } = map.read(key, ALWAYS)!;
        const values = definition.storedIndexedBy(key, valueText, logTime);
        if ('message' in values) return { ...values, key: key.toString() };
        const text = key.toString('latin1');
        for (let i = 0; i < all.length; i++) all[i].change(text, null, values[i]);
        yield;
      }
      from = page.next;
    }
    this.follow();
    return null;
  }

  private follow(): void {
    this.isBuilt = true;
    this.map.onLeaving((entry) => this.leave(entry));
    this.map.onChange((change) => this.change(change));
  }

  private leave(entry: StoredEntry): void {
    const { key } = entry;
    if (entry.isHidden || isReservedKey(key) || this.all.every(({ remembers }) => remembers)) return;
    const values = this.definition.storedIndexedBy(key, entry.valueText, entry.logTime);
    // A stopped call has no result to go by, and the next one might take as long.
    if ('message' in values) this.remember();
    else this.former = values;
  }

  /** An expired entry that is overwritten has two changes, and leaves with the first. */
  private change(change: ViewChange): void {
    const { all, former, definition } = this;
    const { key } = change.type === 'put' ? change.entry : change;
    if (isReservedKey(key)) return;
    this.former = null;
    const next = change.type === 'put' ? (this.given ?? this.valuesOf(change.entry)) : null;
    const text = key.toString('latin1');
    for (let i = 0; i < all.length; i++) {
      if (all[i].change(text, former && former[i], next && next[i])) continue;
      const message = `the index ${all[i].name} gives other values for a state than when that was stored`;
      definition.boundary.report('impure-index', message, key.toString());
    }
  }

  private valuesOf({ key, value, logTime }: Entry): IndexedValues {
    const values = this.definition.storedIndexedBy(key, value.toString(), logTime);
    return 'message' in values ? this.all.map(() => []) : values;
  }
}
