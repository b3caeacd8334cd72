/*
 * Proves that the answers of several reads held at one moment. Time is counted in ticks, which only order the events of this process, so
 * the proof needs no clock. docs/internals/views.md#live-queries explains how a flush gives each answer a span in which it has held.
 */

let lastTick = 0;

/** Returns a number that is greater than all earlier ones. All clients share the count, since a function may read with several. */
export const tick = (): number => ++lastTick;

/** These ticks bound the time at which an answer was true. */
export interface AnswerTimes {
  readonly askedAt: number;
  readonly answeredAt: number;
  /** Whether one partition has answered in one step. Such an answer was true at some moment between `askedAt` and `answeredAt`. */
  readonly isAtomic: boolean;
  /** A span throughout which the answer is proven to have held. */
  readonly held: { readonly from: number; readonly until: number } | null;
}

/**
 * Returns a tick by which all answers have held together, at a moment from `notBefore` on, or null if that is not proven. One atomic answer
 * needs no span, if those of the others cover its whole request. So a busy list in one partition needs no pause of its writers.
 */
export const momentOf = (answers: readonly AnswerTimes[], notBefore: number): number | null => {
  let [from, until] = [notBefore, Infinity];
  let unproven: AnswerTimes | null = null;
  for (const answer of answers) {
    const { held } = answer;
    if (held !== null) [from, until] = [Math.max(from, held.from), Math.min(until, held.until)];
    else if (answer.isAtomic && unproven === null) unproven = answer;
    else return null;
  }
  if (unproven === null) return from <= until ? from : null;
  return from <= unproven.askedAt && unproven.answeredAt <= until ? unproven.answeredAt : null;
};
