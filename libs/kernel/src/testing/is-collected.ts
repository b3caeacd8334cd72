import { setImmediate as nextTurn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { runWithIntrinsics } from './v8-intrinsics.js';

/** Collects the garbage, and resolves with whether the object was part of it. */
export const isCollected = async (reference: WeakRef<object>): Promise<boolean> => {
  // A WeakRef holds its object until the turn ends in which it was made.
  await nextTurn();
  setFlagsFromString('--expose-gc');
  const collectGarbage = runInNewContext('gc') as () => void;
  // While V8 optimizes a closure on another thread, it holds the closure's variables.
  runWithIntrinsics('%FinalizeOptimization()');
  collectGarbage();
  return reference.deref() === undefined;
};
