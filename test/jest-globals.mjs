// What compiled code gets for `@jest/globals`, which only Jest's own module loader can supply. `jest` has the calls that the specs use.
import { ModernFakeTimers } from '@jest/fake-timers';
import { ModuleMocker } from 'jest-mock';

const TIME_LIMIT = Symbol.for('TEST_TIMEOUT_SYMBOL');

export let afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, test;

/** Takes the functions that Jest has made for the next spec file. */
export const beginFile = (globals) => {
  ({ afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, test } = globals);
  delete globalThis[TIME_LIMIT];
};

const mocker = new ModuleMocker(globalThis);
// Given `globalThis` itself, the library fakes `node:timers` too. A module of Node that loads meanwhile would keep those timers for good.
const timers = new ModernFakeTimers({ global: new Proxy(globalThis, {}), config: { fakeTimers: {} } });
const spied = [];

export const jest = {
  fn: (implementation) => mocker.fn(implementation),
  spyOn: (object, name, accessor) => {
    spied.push({ object, name, accessor });
    return mocker.spyOn(object, name, accessor);
  },
  restoreAllMocks: () => mocker.restoreAllMocks(),
  setTimeout: (ms) => void (globalThis[TIME_LIMIT] = ms),
  useFakeTimers: (options) => timers.useFakeTimers(options),
  useRealTimers: () => timers.useRealTimers(),
  advanceTimersByTimeAsync: (ms) => timers.advanceTimersByTimeAsync(ms),
};

/** Removes the spies that are still in place, and returns the names of their methods. */
export const removeSpies = () => {
  const isInPlace = ({ object, name, accessor = 'value' }) =>
    mocker.isMockFunction(Object.getOwnPropertyDescriptor(object, name)?.[accessor]);
  const left = spied.splice(0).filter(isInPlace);
  mocker.restoreAllMocks();
  return [...new Set(left.map(({ name }) => String(name)))];
};
