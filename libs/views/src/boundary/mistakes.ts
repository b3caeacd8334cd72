import { revealed } from '#kernel';
import { textOfFailure, type Boundary, type Mistake, type MistakeKind } from './boundary.js';
import { takeUnknownOptions } from './unknown-options.js';

const ADVICE: Readonly<Record<MistakeKind, string>> = {
  changed: 'Readers do not get the type that the code has. Return plain JSON, such as date.toISOString()',
  lost: 'Such an event is skipped once all nodes run 0.5.0 or later. Return plain JSON, and raise the version',
  'impure-index':
    'The index now remembers its items, which takes more memory, and hosts may differ. Let it read only the state and the key',
  clock:
    'To compare with the present, use during: .during((row) => ({ until: row.at.getTime() + 30 * DAY })) keeps the last 30 days, and .during((row) => ({ from: row.due })) the overdue rows. Take any other time from a column',
  impure:
    'The view was built again, and now keeps each result on the heap. Its rows may mix old and new values, and hosts may differ. Read nothing that changes, such as a counter or a variable',
  stray: 'Nobody has awaited or caught that. Do such work in a consumer',
  stopped: 'The write was refused. Deploy a schema that returns for it',
};

/** Returns the sentences that report the boundary's mistake of this kind. */
export const textOfMistake = (boundary: Boundary, kind: MistakeKind): string => {
  const mistake = boundary.mistakes.get(kind)!;
  const isOwn = mistake.overrun !== undefined || kind === 'impure' || kind === 'impure-index';
  return `${boundary.title}: ${textOfFailure(boundary.sources, mistake.key, mistake, isOwn)}. ${ADVICE[kind]}`;
};

// oxlint-disable-next-line no-console -- Test runners show the console beside the test that has written to it.
const print = (warning: string): void => console.warn(`tideline: ${warning}`);

/** Prints the options that calls have ignored, for a test of views, which has no log. */
export const printUnknownOptions = (): void => takeUnknownOptions().forEach(print);

const printed = new WeakSet<Mistake>();

/** Prints the mistakes that are new, for a test of views, which has no status. */
export const printMistakes = (boundary: Boundary): void => {
  for (const [kind, mistake] of boundary.mistakes) {
    if (!printed.has(mistake)) print(revealed(textOfMistake(boundary, kind)));
    printed.add(mistake);
  }
};
