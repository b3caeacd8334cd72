import type { CommandEffect, CommandState, Rejection } from '../data-type.js';
import { reject } from '../effects.js';

/** Returns `wrong-type` for the first entry of none of these types. Multi-key commands accept any entry, and check types with this. */
export const typeProblem = (
  states: readonly (CommandState | null)[],
  ...types: readonly string[]
): Rejection | null => {
  const stranger = states.find((state) => state !== null && !types.includes(state.dataType));
  if (!stranger) return null;
  return reject('wrong-type', `one of the entries is ${stranger.dataType === '' ? 'plain' : `a ${stranger.dataType}`}`);
};

/** Gives the entry that the effect puts this data type. */
export const asType = (effect: CommandEffect, dataType: string): CommandEffect =>
  effect.effect === 'put' ? { ...effect, dataType, contentType: `application/vnd.tideline.${dataType}` } : effect;

export const NOTHING: CommandEffect = { effect: 'none' };
