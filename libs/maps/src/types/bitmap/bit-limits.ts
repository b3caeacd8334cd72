import { FIRST_PROGRAM, LEVEL_OF, SMALL_RECORD_BYTES_MAX } from '#kernel';
import { COLLECTION_BYTES_MAX } from '../data-type.js';

/** Bits of the largest entry. */
export const BITS_MAX = COLLECTION_BYTES_MAX * 8;
/** Bits of the largest entry before LEVEL_OF.largeValues. */
export const SMALL_BITS_MAX = SMALL_RECORD_BYTES_MAX * 8;

/** Returns the level that a command needs whose bits end at this position. */
export const levelOfBits = (end: number): number => (end > SMALL_BITS_MAX ? LEVEL_OF.largeValues : FIRST_PROGRAM.level);
