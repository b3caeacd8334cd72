import { SeededRng, randomBelow } from '#kernel';
import type { Problem } from './data-type.js';
import { integerOf, integerProblem, withinProblem } from './arguments.js';
import { scanWork } from './scan-work.js';

/** Most items that one command chooses. */
const CHOSEN_MAX = 1024 * 1024;

/**
 * Validates a command that chooses at random. Its first argument is a seed drawn by the sender, so that every replica chooses the same
 * items. A count may follow; a negative count allows repeats.
 */
export const randomProblem = ([random, count]: readonly Buffer[], countMin: number): Problem =>
  integerProblem(random, 'random number') ??
  (count === undefined ? null : withinProblem(count, 'count', countMin, CHOSEN_MAX));

export const REPEATED_MIN = -CHOSEN_MAX;

/** Chooses indexes below `length`: ascending and distinct, or unordered with repeats if `count` is negative. */
export const chosenOf = (length: number, random: Buffer, count: number): number[] => {
  const rng = new SeededRng(integerOf(random)!);
  if (length === 0) return [];
  scanWork.bytes += count < 0 ? 0 : length;
  if (count < 0) return Array.from({ length: -count }, () => randomBelow(rng, length));
  const chosen: number[] = [];
  for (let i = 0, left = Math.min(count, length); left > 0; i++) {
    if (randomBelow(rng, length - i) >= left) continue;
    chosen.push(i);
    left--;
  }
  return chosen;
};
