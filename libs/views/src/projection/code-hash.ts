import { keyDigest } from '#kernel';
import type { MapView } from '#maps';
import type { ProjectionDefinition } from './definition.js';
import { startOf } from './version-start.js';

/** A projection's map has the note `code`, in JSON. Snapshots of 0.3.0 lack it. */
interface CodeNote {
  readonly hash: string;
  /** Whether code with another hash has made some of the states. */
  readonly hasChanged: boolean;
  /** The code's `migrate` or `from`, as it is written; null: neither. */
  readonly option: string | null;
  /** The option that the code had when the partition began. */
  readonly firstOption: string | null;
}
const NOTE = 'code';

export interface CodeChange {
  /** An option that was added after the partition had begun, and so has no effect; null if only the functions have changed. */
  readonly lateOption: string | null;
  /** False if the change was found at an earlier start already. */
  readonly isNew: boolean;
}

/** Hashes the texts of a projection's functions, without their white space. What they import or close over is not in their texts. */
export const codeHashOf = ({ code }: Pick<ProjectionDefinition, 'code'>): string =>
  keyDigest(Buffer.from(code.map((part) => String(part).replaceAll(/\s+/g, '')).join('\n'))).toString('hex', 0, 8);

/** Notes which code makes the map's states from now on. Returns null unless other code has made some of them. */
export const noteCode = (map: MapView, definition: ProjectionDefinition): CodeChange | null => {
  const { from, migration } = definition;
  const hash = codeHashOf(definition);
  const option = migration === null ? from && `from: '${from}'` : 'migrate';
  // A map that has applied the log without this note comes from a snapshot of 0.3.0, which had no such options.
  const firstOption = map.logTime > 0 && !startOf(map).migrates ? null : option;
  const noted = map.notes.get(NOTE);
  const before: CodeNote = noted
    ? JSON.parse(noted.toString())
    : { hash, hasChanged: false, option: firstOption, firstOption };
  const isNew = before.hash !== hash;
  const hasChanged = before.hasChanged || isNew;
  map.notes.set(NOTE, Buffer.from(JSON.stringify({ ...before, hash, hasChanged, option } satisfies CodeNote)));
  if (option !== null && option !== before.firstOption)
    return { lateOption: option, isNew: isNew || option !== before.option };
  return hasChanged ? { lateOption: null, isNew } : null;
};
