import { InputError } from './input-error';

/** A command of a data type, with its arguments. */
export type EntryCommand = readonly [name: string, ...args: string[]];

/** An item as a form has it: its index, and one text for each of the type's `fields`. */
export interface ItemTexts {
  readonly index: number;
  readonly texts: readonly string[];
}

/** The columns of a collection type, and the commands that change its items. */
export interface CollectionType {
  readonly name: string;
  /** The word for one item. */
  readonly item: string;
  /** The labels of an item's parts, in the table and in the form. */
  readonly fields: readonly string[];
  /** Whether items are addressed by index, so that a change is valid only while the entry stays as it was read. */
  readonly isByIndex?: boolean;
  /** The texts with which the form for a new item begins. */
  readonly blank?: readonly string[];
  /** @throws InputError for texts that are no item */
  add(texts: readonly string[]): readonly EntryCommand[];
  /** Absent if items cannot be changed. */
  change?(old: ItemTexts, texts: readonly string[]): readonly EntryCommand[];
  remove(old: ItemTexts): readonly EntryCommand[];
}

/** Describes a type whose items are found by their first text. A renamed item is added first, so that the entry never becomes empty. */
const namedItems = (
  add: (texts: readonly string[]) => EntryCommand,
  remove: string,
): Pick<CollectionType, 'add' | 'change' | 'remove'> => ({
  add: (texts) => [add(texts)],
  change: ({ texts: [name] }, texts) => (name === texts[0] ? [add(texts)] : [add(texts), [remove, name]]),
  remove: ({ texts: [name] }) => [[remove, name]],
});

/** Splits a command line at spaces. A word in double quotes is a JSON string. @throws InputError for a quote that is not closed */
export const wordsOf = (line: string): string[] =>
  (line.match(/"(?:[^"\\]|\\.)*"(?!\S)|\S+/gs) ?? []).map((word) => {
    try {
      return word.startsWith('"') ? (JSON.parse(word) as string) : word;
    } catch {
      throw new InputError(`${word} is not a whole text in quotes`);
    }
  });

/** Joins words so that `wordsOf` gives them back. */
export const lineOf = (words: readonly string[]): string =>
  words.map((word) => (/^[^\s"\p{C}][^\s\p{C}]*$/u.test(word) ? word : JSON.stringify(word))).join(' ');

const TYPES: Readonly<Record<string, CollectionType>> = {
  hash: {
    name: 'hash',
    item: 'field',
    fields: ['Field', 'Value'],
    ...namedItems((texts) => ['hset', ...texts], 'hdel'),
  },
  set: { name: 'set', item: 'member', fields: ['Member'], ...namedItems(([member]) => ['sadd', member], 'srem') },
  'sorted-set': {
    name: 'sorted set',
    item: 'member',
    fields: ['Member', 'Score'],
    blank: ['', '0'],
    ...namedItems(([member, score]) => ['zadd', score.trim(), member], 'zrem'),
  },
  list: {
    name: 'list',
    item: 'element',
    fields: ['Element'],
    isByIndex: true,
    add: ([element]) => [['rpush', element]],
    change: ({ index }, [element]) => [['lset', String(index), element]],
    // No command removes by index, so the element is first replaced by a text that no other element has.
    remove: ({ index }) => {
      const mark = `removed-${Math.random()}`;
      return [
        ['lset', String(index), mark],
        ['lrem', '1', mark],
      ];
    },
  },
  stream: {
    name: 'stream',
    item: 'message',
    fields: ['Id', 'Fields and values'],
    blank: ['*', ''],
    add: ([id, line]) => [['xadd', id.trim(), ...wordsOf(line)]],
    remove: ({ texts: [id] }) => [['xdel', id]],
  },
};

/** Returns the collection type that has this content type; null for any other entry. */
export const collectionOf = (contentType = ''): CollectionType | null => {
  const [, name = ''] = /^application\/vnd\.tideline\.(.+)$/.exec(contentType) ?? [];
  return Object.hasOwn(TYPES, name) ? TYPES[name] : null;
};
