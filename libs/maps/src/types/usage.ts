/**
 * The arguments of a command as Redis's documentation writes them, the key included:
 *
 *     key value            one argument each
 *     [count]              may be left out; brackets may hold brackets
 *     member…              once or more often
 *     (field value)…       several together, once or more often
 *     [NX|XX]              one of several words, of which only the last may have an argument: [PERSIST|PXAT time]
 */
export const wordsOfUsage = (usage: string): string[] => {
  const words: string[] = [];
  let depth = 0;
  for (const part of usage.split(' ')) {
    if (depth > 0) words[words.length - 1] += ` ${part}`;
    else if (part !== '') words.push(part);
    for (const character of part) depth += '[('.includes(character) ? 1 : '])'.includes(character) ? -1 : 0;
  }
  return words;
};

/** Minimum and maximum number of arguments. */
export interface Arity {
  readonly min: number;
  readonly max: number;
}

const countOf = (usage: string): Arity => {
  const count = { min: 0, max: 0 };
  for (const word of wordsOfUsage(usage)) {
    const group = /^[[(](.*)[\])]…?$/.exec(word);
    const { min, max } = group === null ? { min: 1, max: 1 } : countOf(group[1]);
    if (!word.startsWith('[')) count.min += min;
    count.max += word.endsWith('…') ? Infinity : max;
  }
  return count;
};

/** How many arguments a command has beside its key. */
export const arityOf = (usage: string): Arity => {
  const { min, max } = countOf(usage);
  return { min: min - 1, max: max - 1 };
};

export const wrongArity = (name: string, { min, max }: Arity, given: number): string => {
  const allowed = min === max ? String(min) : max === Infinity ? `at least ${min}` : `${min} to ${max}`;
  return `${name} takes ${allowed} argument${allowed === '1' || allowed === 'at least 1' ? '' : 's'}, not ${given}`;
};
