import type { Problem } from '../data-type.js';
import { integerOf, withinProblem } from '../arguments.js';
import { reject } from '../effects.js';

/** Splits `numkeys key… options…`. `own` is 1 if the record's key is the first counted key, and 0 if it is the destination. */
export const countedKeys = (
  args: readonly Buffer[],
  own: 0 | 1,
): { readonly keys: readonly Buffer[]; readonly options: readonly Buffer[] } => {
  const end = 1 + (integerOf(args[0]) ?? 1) - own;
  return { keys: args.slice(1, end), options: args.slice(end) };
};

export const countedKeysProblem = (args: readonly Buffer[], own: 0 | 1): Problem => {
  const problem = withinProblem(args[0], 'the number of keys', 1);
  if (problem !== null) return problem;
  return integerOf(args[0])! - own > args.length - 1 ? reject('syntax', 'there are fewer keys than it says') : null;
};
