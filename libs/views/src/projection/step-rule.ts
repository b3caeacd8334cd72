import type { MapView } from '../map/map-view.js';
import type { ProjectionDefinition } from './definition.js';
import { startOf } from './version-start.js';

const NOTE = 'rule';
/** The projection has begun with `step`, because its log had no switch then. */
const PRESUMED = Buffer.from('presumed');
/** The projection is past its switch, or has begun at a start record, which only a cluster of level 6 or higher has. */
const SETTLED = Buffer.from('settled');

/** Returns the id under which the log keeps a projection's switch, as a start record (libs/wire start-record.ts). */
export const switchIdOf = ({ id }: Pick<ProjectionDefinition, 'id'>): string => `${id}/rule`;

/**
 * Whether one partition of a projection computes by `firstStep`, as 0.3.0 does, or by `step`.
 *
 * All hosts must change rules at the same offset. So once the cluster has LEVEL_OF.derivedRules, a host that follows the first rule appends
 * a *switch* to the partition's log. A version without a switch has `step` for its whole history. The map's note `rule` says that `step`
 * holds, so snapshots of 0.3.0 lack it, and the children of a split inherit it.
 */
export class StepRule {
  /** Whether events are applied by `firstStep`. */
  isFirst = false;
  /** Set if the projection has begun with `step` and then met a switch. Other hosts have other states, so it must be built anew. */
  isWrong = false;

  constructor(
    private readonly definition: ProjectionDefinition,
    private readonly map: MapView,
  ) {
    if (definition.firstStep === null || map.notes.has(NOTE)) return;
    if (startOf(map).since !== null) map.notes.set(NOTE, SETTLED);
    else this.isFirst = map.offset > 0;
  }

  /** Whether the projection has applied nothing yet, and its host must call `begin`. */
  get isUndecided(): boolean {
    return this.definition.firstStep !== null && !this.isFirst && !this.map.notes.has(NOTE);
  }

  begin({ isFirst }: { readonly isFirst: boolean }): void {
    this.isFirst = isFirst;
    if (!isFirst) this.map.notes.set(NOTE, PRESUMED);
  }

  /** Called when the projection meets its switch in the log. */
  switch(): void {
    this.isWrong = this.map.notes.get(NOTE)?.equals(PRESUMED) === true;
    if (this.isWrong) return;
    this.isFirst = false;
    this.map.notes.set(NOTE, SETTLED);
  }
}
