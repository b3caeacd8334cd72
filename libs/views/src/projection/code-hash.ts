import { asOffset, keyDigest, type Offset } from '#kernel';
import type { MapView } from '../map/map-view.js';
import type { ProjectionDefinition } from './definition.js';

/** A projection's map has the note `code`, in JSON. Snapshots of 0.3.0 lack it. */
interface CodeNote {
  readonly hash: string;
  /** The last offset that other code has applied; 0: none. */
  readonly changedAfter: Offset;
}
const NOTE = 'code';

export interface CodeChange {
  /** The last offset that other code has applied. */
  readonly after: Offset;
  /** False if the change was found at an earlier start already. */
  readonly isNew: boolean;
}

/** Hashes the texts of a projection's functions, without their white space. What they import or close over is not in their texts. */
export const codeHashOf = ({ code }: Pick<ProjectionDefinition, 'code'>): string =>
  keyDigest(Buffer.from(code.map((part) => String(part).replaceAll(/\s+/g, '')).join('\n'))).toString('hex', 0, 8);

/** Notes which code makes the map's states from now on. Returns null unless other code has made some of them. */
export const noteCode = (
  { notes, offset }: MapView,
  definition: Pick<ProjectionDefinition, 'code'>,
): CodeChange | null => {
  const hash = codeHashOf(definition);
  const before = JSON.parse(notes.get(NOTE)?.toString() ?? 'null') as CodeNote | null;
  const isNew = before !== null && before.hash !== hash;
  const changedAfter = isNew ? offset : (before?.changedAfter ?? asOffset(0));
  notes.set(NOTE, Buffer.from(JSON.stringify({ hash, changedAfter } satisfies CodeNote)));
  return changedAfter === 0 ? null : { after: changedAfter, isNew };
};
