import { LEVEL_OF } from '#kernel';
import type { MapView } from '#maps';
import type { ProjectionDefinition } from './definition.js';
import { startOf } from './version-start.js';

/** The projection has begun with the new rule, because its log had no switch then. */
const PRESUMED = Buffer.from('presumed');
/** The projection has begun with the new rule, and no event has failed or lacked a type yet. The old rule would have given the same states. */
const UNUSED = Buffer.from('unused');
/** The projection is past its switch, or has begun where no host could have the old rule. */
const SETTLED = Buffer.from('settled');

/** A change of what projections compute from the same events. */
export interface RuleChange {
  /** Names the map's note, and ends the id of the switch. */
  readonly name: string;
  /** The level from which all hosts know the new rule. */
  readonly level: number;
  /** The last release that has only the old rule. */
  readonly release: string;
}

/** Partial aggregates are computed by `step` instead of `firstStep`. */
export const NEW_PARTIALS: RuleChange = { name: 'rule', level: LEVEL_OF.derivedRules, release: '0.3.0' };
/**
 * The boundary around users' functions is strict: an event whose result loses data fails, and no two calls share an argument. A record
 * without a type is not passed over (untyped-records.ts).
 */
export const STRICT_BOUNDARY: RuleChange = { name: 'boundary', level: LEVEL_OF.boundary, release: '0.4.0' };
/** `top` and `collect` mark the dates in the values that they keep, so that those come back as dates. */
export const DATE_MARKS: RuleChange = { name: 'dates', level: LEVEL_OF.dateMarks, release: '0.6.0' };

/**
 * Whether one partition of a projection computes by the rule before a change, or by the one after it.
 *
 * All hosts must change rules at the same offset. So once the cluster has the change's level, a host that follows the old rule appends
 * a *switch* to the partition's log. A version without a switch has the new rule for its whole history. A note of the map says that the
 * new rule holds, so snapshots of earlier releases lack it, and the children of a split inherit it.
 */
export class StepRule {
  /** Whether events are applied by the old rule. */
  isFirst: boolean;
  /** Set if the projection has begun with the new rule and then met a switch. Other hosts have other states, so it must be built anew. */
  isWrong = false;
  /** The id under which the log keeps the switch, as a start record (libs/wire start-record.ts). */
  readonly switchId: string;

  constructor(
    readonly change: RuleChange,
    { id }: Pick<ProjectionDefinition, 'id'>,
    private readonly map: MapView,
  ) {
    const { since, firstOffset } = startOf(map);
    this.switchId = `${id}/${change.name}`;
    // Only a cluster that knows the new partial aggregates has start records.
    if (change === NEW_PARTIALS && since !== null && !map.notes.has(change.name)) map.notes.set(change.name, SETTLED);
    this.isFirst = !map.notes.has(change.name) && map.offset >= firstOffset;
  }

  /** Whether the projection has applied nothing yet, and its host must call `begin`. */
  get isUndecided(): boolean {
    return !this.isFirst && !this.map.notes.has(this.change.name);
  }

  begin({ isFirst }: { readonly isFirst: boolean }): void {
    this.isFirst = isFirst;
    if (!isFirst) this.map.notes.set(this.change.name, this.change === STRICT_BOUNDARY ? UNUSED : PRESUMED);
  }

  /** Called when an event fails or has no type, so that the old rule might have given other states. */
  noteDifference(): void {
    const { map, change } = this;
    if (map.notes.get(change.name)?.equals(UNUSED) === true) map.notes.set(change.name, PRESUMED);
  }

  /** Called when the projection meets its switch in the log. */
  switch(): void {
    const { map, change } = this;
    this.isWrong = map.notes.get(change.name)?.equals(PRESUMED) === true;
    if (this.isWrong) return;
    this.isFirst = false;
    map.notes.set(change.name, SETTLED);
  }
}
