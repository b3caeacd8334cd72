import { createHash } from 'node:crypto';
import { running } from './running-call.js';

/* The `Date` and `Math.random` that users' functions get. They depend only on the running call, so all hosts compute the same. */

const NO_TIME = 'a function reads the clock behind an aggregate, where a row has no time, so hosts differ';

const dateOver = (real: DateConstructor): DateConstructor => {
  const now = (): number => {
    const { call } = running;
    if (call?.subject.logTime === null) call.boundary.report('clock', NO_TIME);
    return call?.subject.logTime ?? real.now();
  };
  return new Proxy(real, {
    get: (target, name) => (name === 'now' ? now : Reflect.get(target, name)),
    construct: (target, args, made) => Reflect.construct(target, args.length === 0 ? [now()] : args, made),
    apply: () => new real(now()).toString(),
  });
};

let real: DateConstructor | null = null;
let ofRecords: DateConstructor;

/** Returns the `Date` to put in the place of this one, which may be a test's fake. */
export const recordDateFor = (present: DateConstructor): DateConstructor => {
  if (present !== real) [real, ofRecords] = [present, dateOver(present)];
  return ofRecords;
};

const systemRandom = Math.random;

/** Returns the next 32 bits of the generator sfc32. States are stored by these numbers, so the generator and its seed must not change. */
const nextBits = (state: Uint32Array): number => {
  const [a, b, c] = state;
  const bits = (a + b + state[3]++) >>> 0;
  state[0] = b ^ (b >>> 9);
  state[1] = c + (c << 3);
  state[2] = ((c << 21) | (c >>> 11)) + bits;
  return bits;
};

export const recordRandom = (): number => {
  const { call } = running;
  if (call === null) return systemRandom();
  if (call.random === null) {
    const seed = createHash('sha256').update(call.boundary.nameOf(call.subject)).digest();
    call.random = Uint32Array.from([0, 4, 8, 12], (at) => seed.readUInt32LE(at));
  }
  return ((nextBits(call.random) >>> 11) * 2 ** 32 + nextBits(call.random)) / 2 ** 53;
};
