import type { DeadLetter } from '#api';
import { keyOf } from './bytes';
import { textOf } from './exact-json';

/** One event or row, with each view's entry for it. */
export interface LeftOut {
  readonly id: string;
  readonly first: DeadLetter;
  readonly failures: readonly { readonly view: string; readonly letter: DeadLetter }[];
}

/** A row has no place in a log, so its content identifies it. A stream's timer has the offset of an event, but another type or key. */
const idOf = (letter: DeadLetter, view: string): string => {
  const { isRow, topic = view, topicPartition = letter.position, offset, type, value, valueBase64 } = letter;
  if (isRow && letter.isWithheld) return textOf([view, letter.position]);
  return textOf([keyOf(letter), ...(isRow ? [value, valueBase64] : [topic, topicPartition, offset, type])]);
};

/** Joins the lists of several views, so that an event or a row that several of them have failed on is listed once. */
export const joinedLists = (lists: readonly (readonly [view: string, letters: readonly DeadLetter[]])[]): LeftOut[] => {
  const found = new Map<string, LeftOut>();
  for (const [view, letters] of lists) {
    for (const letter of letters) {
      const id = idOf(letter, view);
      const { first = letter, failures = [] } = found.get(id) ?? {};
      found.set(id, { id, first, failures: [...failures, { view, letter }] });
    }
  }
  return [...found.values()];
};

export const LEFT_OUT_CODE = 'view-dead-letters';

/** The cluster has a problem for each view that leaves something out. They count as one, since one event may cause them all. */
export const distinctProblems = <Listed extends { readonly code: string }>(problems: readonly Listed[]): Listed[] => {
  const first = problems.find(({ code }) => code === LEFT_OUT_CODE);
  return problems.filter((problem) => problem.code !== LEFT_OUT_CODE || problem === first);
};
