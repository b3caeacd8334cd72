import { keyDigest } from '#kernel';

/**
 * Hashes the texts of functions and settings, without their white space. It misses what the functions import or close over, so changed code
 * is found by it only where there is no `CodePrint`. Snapshots store these hashes, also in the forms of streams' states, so they must stay.
 */
export const hashOfTexts = (code: readonly unknown[]): string =>
  keyDigest(Buffer.from(code.map((part) => String(part).replaceAll(/\s+/g, '')).join('\n'))).toString('hex', 0, 8);
