import type { MapView } from '#maps';
import type { Mistake, MistakeKind } from '../boundary/boundary.js';
import { hashOfTexts } from './function-texts.js';
import type { ProjectionDefinition } from './definition.js';

/** A state that JSON has changed stays after a restart, so the note `mistake` keeps its report, for as long as the code is the same. */
interface MistakeNote extends Omit<Mistake, 'key'> {
  readonly kind: MistakeKind;
  readonly hash: string;
}
const NOTE = 'mistake';
const LASTING: readonly MistakeKind[] = ['lost', 'changed'];

/** The key is left out, so that it leaves the snapshots when its state is deleted. */
export const noteMistake = ({ notes }: MapView, definition: ProjectionDefinition): void => {
  const { mistakes } = definition.boundary;
  const kind = mistakes.size === 0 || notes.has(NOTE) ? undefined : LASTING.find((each) => mistakes.has(each));
  if (kind === undefined) return;
  const { message, place = null } = mistakes.get(kind)!;
  const note: MistakeNote = { kind, message, place, hash: hashOfTexts(definition.code) };
  notes.set(NOTE, Buffer.from(JSON.stringify(note)));
};

export const recallMistake = ({ notes }: MapView, definition: ProjectionDefinition): void => {
  if (!notes.has(NOTE)) return;
  const { kind, hash, ...mistake } = JSON.parse(notes.get(NOTE)!.toString()) as MistakeNote;
  const { mistakes } = definition.boundary;
  if (hash !== hashOfTexts(definition.code)) notes.delete(NOTE);
  else if (!mistakes.has(kind)) mistakes.set(kind, { ...mistake, key: null });
};
