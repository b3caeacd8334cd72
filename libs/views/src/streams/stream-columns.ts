import { RecordCursor } from '#wire';
import type { MapView } from '../map/map-view.js';
import { isReservedKey } from '../projection/definition.js';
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

/**
 * Returns the function that moves the columns in an entry of a stream's map from these positions. The dead letter of a timer has a state
 * too, which a replay gives to the new version.
 */
export const columnMover =
  (positions: readonly number[]) =>
  (key: Buffer, value: Buffer): Buffer => {
    const moved = (text: Buffer): Buffer => {
      const state = JSON.parse(text.toString()) as { readonly open: readonly Summary[] };
      const open = state.open.map((span) => ({ ...span, inputs: positions.map((at) => span.inputs[at]) }));
      return Buffer.from(JSON.stringify({ ...state, open }));
    };
    if (!isReservedKey(key)) return moved(value);
    const letter = isParkedKey(key) ? cursorAt(value, new RecordCursor()) : null;
    const isOfTimer = letter?.headers.some(({ name, value: part }) => name === FAILED_IN && String(part) === 'timer');
    return isOfTimer ? withValue(value, moved(letter!.value!)) : value;
  };
