import { codePrintOf } from './code-key.js';
import { codeChangeOf, type CodePrint } from './code-print.js';
import { hashOfTexts } from './projection/function-texts.js';
import type { Projection } from './projection/projection.js';
import { startOf } from './projection/version-start.js';

/** A projection's map has the note `code`, in JSON. Snapshots of 0.3.0 lack it. Releases up to 0.6.0 keep the fields that they do not know. */
interface CodeNote {
  /** Covers the texts of the functions that ran last. */
  readonly hash: string;
  /** Whether other code has made some of the states, as far as the texts or the prints have told. */
  readonly hasChanged: boolean;
  /** The code's `migrate` or `from`, as it is written; null: neither. */
  readonly option: string | null;
  /** The option that the code had when the partition began. */
  readonly firstOption: string | null;
  /** The code that has made the states. It follows harmless changes, and no others. */
  readonly print?: CodePrint | undefined;
  /** Whether code that differs from `print` has applied an event. */
  readonly isMixed?: boolean;
}
const NOTE = 'code';

export interface CodeChange {
  /** An option that was added after the partition had begun, and so has no effect; null if only the functions have changed. */
  readonly lateOption: string | null;
  /**
   * Whether the status reports the change. One that the prints show is reported until the version is raised. Texts also differ by a
   * comment or a compiler, so their change is reported only until the next start, as a late option is.
   */
  readonly isReported: boolean;
  /** The code that has made the states, if the present code differs from it. */
  readonly earlier?: CodePrint;
}

/** Returns the print of a projection, a stream or an aggregate of events, if it tells harmless changes from others. */
export const comparablePrintOf = (definition: object): CodePrint | undefined => {
  const print = codePrintOf(definition);
  return print === null || print.own === null ? undefined : print;
};

/** Notes which code makes the projection's states from now on. Returns null unless other code has made some of them. */
export const noteCode = (projection: Projection): CodeChange | null => {
  const { map, definition } = projection;
  const { from, migration } = definition;
  const hash = hashOfTexts(definition.code);
  const print = comparablePrintOf(definition);
  const option = migration === null ? from && `from: '${from}'` : 'migrate';
  // A map that has applied the log without this note comes from a snapshot of 0.3.0, which had no such options.
  const firstOption = map.logTime > 0 && !startOf(map).migrates ? null : option;
  const noted = map.notes.get(NOTE);
  const before: CodeNote = noted
    ? JSON.parse(noted.toString())
    : { hash, hasChanged: false, option: firstOption, firstOption };
  const write = (note: CodeNote): void => void map.notes.set(NOTE, Buffer.from(JSON.stringify(note)));

  if (print !== undefined && before.print !== undefined && codeChangeOf(before.print, print) === 'code') {
    write({ ...before, hash, option });
    projection.onFirstApplied = () => write({ ...before, hash, option, hasChanged: true, isMixed: true });
    return { lateOption: null, isReported: true, earlier: before.print };
  }
  const hasOtherTexts = (print === undefined || before.print === undefined) && before.hash !== hash;
  const hasChanged = before.hasChanged || hasOtherTexts;
  write({ ...before, hash, hasChanged, option, print: print ?? (hasOtherTexts ? undefined : before.print) });
  if (before.isMixed === true) return { lateOption: null, isReported: true };
  if (option !== null && option !== before.firstOption)
    return { lateOption: option, isReported: hasOtherTexts || option !== before.option };
  return hasChanged ? { lateOption: null, isReported: hasOtherTexts } : null;
};
