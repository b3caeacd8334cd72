import { promiseHooks } from 'node:v8';
import { Cell, framesOf, nextCallNumber, placeIn, running, type Boundary, type Call } from '#views';

/*
 * An error that nobody catches ends a node, since it may have left work half done. An error of a user's code has not, and would end all
 * hosts at once. So the process finds out whose error it is:
 *
 *     a call has made the promise or the timer    that call's, with its view and its key
 *     the stack has a file of `--views`           the user's, with no view
 *     the stack has a file of this program        the node's own
 *     neither, as for a socket without listener   taken as the user's: no code of the node was running
 */

/** Takes an error that is not the node's own. `call` is null if it is not known which one has left it. */
export type StrayReport = (thrown: unknown, call: Call | null) => void;

/** The folder of this program: that above `dist`, or above the sources that its source maps name. */
const programFolder = (): string => framesOf(new Error().stack)[0].file.replace(/^(.*[/\\])(dist|libs)[/\\].*/, '$1');

const TIMERS = ['setTimeout', 'setInterval', 'setImmediate', 'queueMicrotask'] as const;
type Callback = (...args: unknown[]) => unknown;

/**
 * Follows the promises and timers that users' functions make, for the rest of the process. Returns the function that reports an uncaught
 * error and returns true, unless it is the node's own. The callbacks of those timers run in `ofTimers`, and those of the promises are shown to the watchdog.
 */
export const followStrays = (
  report: StrayReport,
  ofTimers: Boundary,
): ((thrown: unknown, promise?: unknown) => boolean) => {
  const makers = new WeakMap<object, Call>();
  // Only a process whose functions have made a promise pays for these two hooks.
  let isFollowingCallbacks = false;
  const before = (promise: object): void => {
    running.leftover = makers.get(promise) ?? null;
    if (running.leftover === null) return;
    running.watcher?.begin(running.leftover);
    running.cells[Cell.call] = -nextCallNumber();
  };
  const after = (): void => {
    if (running.leftover !== null) running.cells[Cell.call] = 0;
    running.leftover = null;
  };
  promiseHooks.onInit((promise) => {
    const call = running.leftover ?? running.call;
    if (call === null) return;
    makers.set(promise, call);
    if (!isFollowingCallbacks) promiseHooks.createHook({ before, after });
    isFollowingCallbacks = true;
  });

  const followed = (callback: Callback, call: Call): Callback =>
    function (this: unknown, ...args) {
      running.leftover = call;
      try {
        ofTimers.run({ key: call.subject.key, logTime: null }, () => callback.apply(this, args));
      } catch (thrown) {
        report(thrown, call);
      }
      running.leftover = null;
    };
  for (const name of TIMERS) {
    const real = globalThis[name] as Callback;
    const set: Callback = (callback, ...rest) => {
      const call = running.leftover ?? running.call;
      return real(
        call === null || typeof callback !== 'function' ? callback : followed(callback as Callback, call),
        ...rest,
      );
    };
    // The properties include the form that util.promisify gives.
    Object.assign(globalThis, { [name]: Object.defineProperties(set, Object.getOwnPropertyDescriptors(real)) });
  }

  const folder = programFolder();
  return (thrown, promise) => {
    const call = makers.get(promise as object) ?? null;
    const stack = (thrown as Error | null)?.stack;
    const isOwn =
      call === null && placeIn(stack) === null && framesOf(stack).some(({ file }) => file.startsWith(folder));
    if (!isOwn) report(thrown, call);
    return !isOwn;
  };
};
