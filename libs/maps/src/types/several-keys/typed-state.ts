import type { CommandEffect, CommandState, Rejection } from '../data-type.js';
import { reject } from '../effects.js';

/** Returns `wrong-type` for the first entry of none of these types. Multi-key commands accept any entry, and check types with this. */
export const typeProblem = (
  states: readonly (CommandState | null)[],
  ...types: readonly string[]
): Rejection | null => {
  const mismatch = states.find((state) => state !== null && !types.includes(state.dataType));
  if (!mismatch) return null;
  return reject('wrong-type', `one of the entries is ${mismatch.dataType === '' ? 'plain' : `a ${mismatch.dataType}`}`);
};

/** Gives the entry that the effect puts this data type. */
export const asType = (effect: CommandEffect, dataType: string): CommandEffect =>
  effect.effect === 'put' ? { ...effect, dataType, contentType: `application/vnd.tideline.${dataType}` } : effect;

export const NOTHING: CommandEffect = { effect: 'none' };
