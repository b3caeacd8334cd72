import { wordsOfUsage } from '#maps';

/** How many arguments a usage allows, and where among them keys are. */
export interface CommandShape {
  readonly argsMin: number;
  readonly argsMax: number;
  /** Position of the first key, the command's name being at 0; 0: there is no key. */
  readonly firstKey: number;
  /** Position of the last key. −1 is the last argument, −2 the one before it. */
  readonly lastKey: number;
  readonly keyStep: number;
  /** Position of the argument that says how many keys follow it, the command's name being at 0; 0: there is no such argument. */
  readonly countAt: number;
}

const KEY = /^\(?(key|newkey|source|destination)\b/;

/** The shape that follows from a usage such as `key value [NX|XX] [GET]`, `key member…` or `(key value)…`. */
export const shapeOf = (usage: string): CommandShape => {
  let argsMin = 0;
  let argsMax = 0;
  let [firstKey, lastKey, keyStep, countAt] = [0, 0, 0, 0];
  for (const word of wordsOfUsage(usage)) {
    const repeated = word.endsWith('…');
    const optional = word.startsWith('[');
    const count = word.startsWith('(') ? word.split(' ').length : 1;
    if (word === 'numkeys') countAt = argsMin + 1;
    if (KEY.test(word)) {
      if (firstKey === 0) firstKey = argsMin + 1;
      lastKey = repeated ? -1 : argsMin + 1;
      keyStep = count;
    } else if (lastKey < 0) lastKey--;
    if (!optional) argsMin += count;
    argsMax = repeated || (optional && /[ |…]/.test(word)) ? Infinity : argsMax + count;
  }
  // With `numkeys`, the key positions depend on that argument, so only a destination has a fixed one.
  if (countAt > 0) [firstKey, lastKey, keyStep] = usage.startsWith('destination') ? [1, 1, 1] : [0, 0, 0];
  return { argsMin, argsMax, firstKey, lastKey, keyStep, countAt };
};
