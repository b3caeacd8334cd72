import type { MapView } from '#maps';
import { RecordCursor } from '#wire';
import { isReservedKey } from '../projection/definition.js';
import type { Reshape } from '../projection/migration.js';
import { cursorAt, isParkedKey, withValue } from '../projection/parked-event.js';
import { FAILED_IN } from './stream-event.js';
import type { Summary } from './summaries.js';

/*
 * The states of sessions and final windows list their columns by position. The map's note `columns`, in JSON, says which column each
 * position has, so that the next version can take them over by name. A map of 0.4.0 gets that note when a later release opens it.
 */
const NOTE = 'columns';

export interface Column {
  readonly name: string;
  /** The aggregate, with its limit. */
  readonly kind: string;
  /** The hash of its function. */
  readonly code: string;
}

export const columnsNoteOf = ({ notes }: MapView): readonly Column[] | null =>
  notes.has(NOTE) ? (JSON.parse(notes.get(NOTE)!.toString()) as Column[]) : null;

export const noteColumns = ({ notes }: MapView, columns: readonly Column[] | null): void => {
  if (columns !== null) notes.set(NOTE, Buffer.from(JSON.stringify(columns)));
};

/** Whether a column of both lists has another position in one of them. */
export const haveMoved = (before: readonly Column[] | null, columns: readonly Column[] | null): boolean =>
  before?.some((old, i) => columns?.some(({ name }, k) => name === old.name && k !== i)) ?? false;

/**
 * Returns the earlier position of each column, or why one has none. A column under a new name is the old one at its position only if it
 * has the same aggregate and function, since it may otherwise count something else.
 */
export const earlierPositionsOf = (columns: readonly Column[], before: readonly Column[]): number[] | string => {
  const positions: number[] = [];
  for (const [i, { name, kind, code }] of columns.entries()) {
    const named = before.findIndex((old) => old.name === name);
    if (named >= 0 && before[named].kind !== kind) return `its column ${name} has another aggregate`;
    const old = before.at(i);
    const isRenamed = old?.kind === kind && old.code === code && !columns.some((other) => other.name === old.name);
    if (named < 0 && !isRenamed) return `its column ${name} is new`;
    positions.push(named < 0 ? i : named);
  }
  return positions;
};

/** Returns the earlier position of each column for a version with `migrate`, or −1. A renamed column keeps its place, as it did in 0.4.0. */
export const likelyPositionsOf = (columns: readonly Column[], before: readonly Column[]): number[] =>
  columns.map(({ name, kind }, i) => {
    const named = before.findIndex((old) => old.name === name);
    const at = named < 0 && !columns.some((other) => other.name === before.at(i)?.name) ? i : named;
    return before[at]?.kind === kind ? at : -1;
  });

const openIn = (text: Buffer): readonly Summary[] => (JSON.parse(text.toString()) as { open?: Summary[] }).open ?? [];

/**
 * Returns the function that moves the columns in an entry of a stream's map from these positions. A column without one begins empty.
 * Columns that the user's `migrate` has rewritten stay as they are. The dead letter of a timer has a state too, which a replay gives to
 * the new version.
 */
export const columnMover =
  (positions: readonly number[]): Reshape =>
  (key, stored, converted) => {
    const moved = (text: Buffer): Buffer => {
      const open = openIn(text).map((span) => ({ ...span, inputs: positions.map((at) => span.inputs[at] ?? []) }));
      return Buffer.from(JSON.stringify({ ...(JSON.parse(text.toString()) as object), open }));
    };
    if (isReservedKey(key)) {
      const letter = isParkedKey(key) ? cursorAt(stored, new RecordCursor()) : null;
      const isOfTimer = letter?.headers.some(({ name, value }) => name === FAILED_IN && String(value) === 'timer');
      return isOfTimer ? withValue(stored, moved(letter!.value!)) : stored;
    }
    const before = new Set(openIn(stored).map(({ inputs }) => JSON.stringify(inputs)));
    const open = openIn(converted);
    if (open.every(({ inputs }) => before.has(JSON.stringify(inputs)))) return moved(converted);
    const fits = open.every(({ inputs }) => inputs?.length === positions.length);
    return fits
      ? converted
      : `migrate has changed \`inputs\`, which must then have a list for each of the ${positions.length} columns`;
  };
