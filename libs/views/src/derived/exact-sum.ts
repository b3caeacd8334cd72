/**
 * A sum of doubles without rounding errors, after Shewchuk's "Adaptive Precision Floating-Point Arithmetic" (1997). The sum is kept as a
 * list of parts, ascending by magnitude, whose bits do not overlap. Sums of whole numbers below 2^53 have one part.
 */

/** The largest magnitude of a summand. No number of them that a view can count overflows. */
export const SUMMAND_MAX = 1e290;

/** Adds the number to the parts. */
export const addExactly = (parts: number[], summand: number): void => {
  let carried = summand;
  let kept = 0;
  for (let i = 0; i < parts.length; i++) {
    const part = parts[i];
    const rounded = carried + part;
    const lost = Math.abs(carried) < Math.abs(part) ? carried - (rounded - part) : part - (rounded - carried);
    if (lost !== 0) parts[kept++] = lost;
    carried = rounded;
  }
  parts[kept++] = carried;
  if (parts.length > kept) parts.length = kept;
};

/** Returns the double that is nearest to the sum, and the even one of two that are equally near. */
export const roundedSum = (parts: readonly number[]): number => {
  let total = 0;
  for (let i = parts.length - 1; i >= 0; i--) {
    const rounded = total + parts[i];
    const lost = parts[i] - (rounded - total);
    total = rounded;
    if (lost === 0) continue;
    // If exactly half a unit was lost, the smaller parts decide the direction.
    const isPastHalf = i > 0 && Math.sign(parts[i - 1]) === Math.sign(lost) && total + 2 * lost - total === 2 * lost;
    return isPastHalf ? total + 2 * lost : total;
  }
  return total;
};
