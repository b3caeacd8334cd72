const counts = new Intl.NumberFormat('en');

export const countText = (count: number): string => counts.format(count);

/** Formats a count with its noun, whose plural ends in s: `1 row`, `1,204 rows`. */
export const countOf = (count: number, noun: string): string => `${countText(count)} ${noun}${count === 1 ? '' : 's'}`;

/** Formats a count that may be unknown. */
export const numberText = (count: number | null | undefined): string =>
  count === null || count === undefined ? '–' : countText(count);
