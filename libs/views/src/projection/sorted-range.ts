import { TidelineError } from '#kernel';
import { prefixOf, sortableNumber, type SortedBytes } from '#maps';
import type { SortedRange } from '../queries/selection.js';

/*
 * A sorted index is an index (index-items.ts) with one value per state, in a form that sorts:
 *
 *     number   `#`, then `sortableNumber`          text   `$`, then the text, which sorts by its UTF-8 bytes
 *
 * An item of the index is called the state's *place*. Places of different partitions compare as their states do, and serve as cursors.
 */
const NUMBER = '#';
const TEXT = '$';
const AFTER_TEXTS = '%';
const NUMBER_PATTERN = /^[-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?$/i;

/** Returns the value by which a state is sorted, or nothing to leave the state out. */
export type SortFunction<State> = (state: State, key: string) => number | string | null | undefined;

/** Returns the form in which a sorted index keeps the value. @throws TypeError for a value that has no order */
export const sortableOf = (value: unknown, index: string): string => {
  if (typeof value === 'string') return TEXT + value;
  if (typeof value === 'number' && Number.isFinite(value)) return NUMBER + sortableNumber(value);
  throw new TypeError(`a value in ${index} is neither a finite number nor a string`);
};

/** Returns the spans of places that the range covers, ascending, each from its first place to before its last. */
const spansOf = (places: SortedBytes, { from, to }: SortedRange): (readonly [string, string])[] => {
  const spanOf = (kind: string, end: string, sortable: (bound: string) => string): readonly [string, string] => [
    from === null ? kind : prefixOf(kind + sortable(from)),
    to === null ? end : prefixOf(kind + sortable(to)),
  ];
  const texts = spanOf(TEXT, AFTER_TEXTS, String);
  const word = [from, to].find((bound) => bound !== null && !NUMBER_PATTERN.test(bound));
  if (word === undefined) return [spanOf(NUMBER, TEXT, (bound) => sortableNumber(Number(bound))), texts];
  if (places.last?.startsWith(NUMBER) !== true) return [texts];
  throw new TidelineError('bad-request', `the index has numbers, and ${JSON.stringify(word!.slice(0, 64))} is none`);
};

/**
 * Visits the places in the range that follow the place `after`, in the range's order, until `visit` returns false.
 * @throws TidelineError `bad-request` for a bound that is no number, if the index has only numbers
 */
export const walkRange = (
  places: SortedBytes,
  range: SortedRange,
  after: string | null,
  visit: (place: string) => boolean,
): void => {
  const spans = spansOf(places, range);
  let goesOn = true;
  for (const [first, end] of range.descending ? spans.toReversed() : spans) {
    if (!goesOn) return;
    const step = (place: string): boolean =>
      place >= first && place < end && (place === after || (goesOn = visit(place)));
    if (range.descending) places.walkDown(after !== null && after < end ? after : end, step);
    else places.walk(after !== null && after > first ? after : first, step);
  }
};
