import { setImmediate as nextTurn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/** Collects the garbage, and resolves with whether the object was part of it. */
export const isCollected = async (reference: WeakRef<object>): Promise<boolean> => {
  // A WeakRef holds its object until the turn ends in which it was made.
  await nextTurn();
  setFlagsFromString('--expose-gc');
  (runInNewContext('gc') as () => void)();
  return reference.deref() === undefined;
};
