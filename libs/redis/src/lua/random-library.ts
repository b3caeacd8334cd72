import type { NativeLibrary } from './lua-stack.js';

/** The generator of POSIX's `lrand48`. */
const MULTIPLIER = 0x5deece66dn;
const INCREMENT = 0xbn;
const SEED_LOW_BITS = 0x330en;
const DRAWN_MAX = 2 ** 31 - 1;

/** The state of one script's `math.random`. It is null until the script sets a seed or draws. */
export interface RandomState {
  random: bigint | null;
}

const stateOf = (seed: number): bigint => (BigInt(seed >>> 0) << 16n) | SEED_LOW_BITS;

/** `math.random` and `math.randomseed`. A seed gives the same numbers as in Redis, and holds for one script. */
export const randomLibrary = (state: RandomState): NativeLibrary => ({
  randomseed: (lua) => {
    state.random = stateOf(lua.number(1));
    return 0;
  },
  random: (lua) => {
    state.random = BigInt.asUintN(48, (state.random ?? stateOf(Math.random() * 2 ** 32)) * MULTIPLIER + INCREMENT);
    const fraction = (Number(state.random >> 17n) % DRAWN_MAX) / DRAWN_MAX;
    const { top } = lua;
    if (top > 2) lua.fail('wrong number of arguments');
    if (top === 0) lua.pushNumber(fraction);
    else {
      const lowest = top === 1 ? 1 : Math.trunc(lua.number(1));
      const highest = Math.trunc(lua.number(top));
      if (!(lowest <= highest)) lua.failArgument(top, 'interval is empty');
      lua.pushNumber(Math.floor(fraction * (highest - lowest + 1)) + lowest);
    }
    return 1;
  },
});
