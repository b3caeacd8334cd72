import type { DataType } from '../data-type.js';
import { bitop } from './bitop.js';
import { keyCommands } from './keys.js';
import { lcs } from './lcs.js';
import { moveCommands } from './moves.js';
import { firstPops } from './first-pop.js';
import { scoreAlgebra } from './score-algebra.js';
import { setAlgebra } from './set-algebra.js';

/**
 * Commands on entries under several keys, which must be in one partition. `numkeys` also counts the key in the path of the request, unless
 * that is the `destination`.
 */
export const severalKeys: DataType = {
  name: '',
  readsInPlace: true,
  commands: { ...keyCommands, ...moveCommands, ...setAlgebra, ...scoreAlgebra, ...firstPops, bitop, lcs },
};
