import type { Row } from '../streams/naive-chain.js';

/** The rows that a message shows of each kind. */
const SHOWN = 4;

const textOf = ({ key, value }: Row<unknown>): string => `${key} ${JSON.stringify(value)}`;

const without = (all: readonly string[], some: readonly string[]): string[] => {
  const left = new Map<string, number>();
  for (const text of some) left.set(text, (left.get(text) ?? 0) + 1);
  return all.filter((text) => left.set(text, (left.get(text) ?? 0) - 1).get(text)! < 0);
};

/**
 * 83: every topic of a chain has exactly the records of a naive fold of the chain's first topics, merged by their times.
 * Returns the difference, or an empty text.
 */
export const differenceOf = (topic: string, due: readonly Row<unknown>[], arrived: readonly Row<unknown>[]): string => {
  const [wanted, got] = [due.map(textOf), arrived.map(textOf)];
  const [missing, wrong] = [without(wanted, got), without(got, wanted)];
  const listed = (rows: readonly string[]): string => `${rows.length} (${rows.slice(0, SHOWN).join(', ')})`;
  if (missing.length + wrong.length === 0) return '';
  return `of its ${due.length} records, topic ${topic} lacks ${listed(missing)}, and has others: ${listed(wrong)}`;
};
