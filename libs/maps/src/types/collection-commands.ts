import { isUtf8 } from 'node:buffer';
import { elementsOf, HASH_ROW, LIST_ROW, rowOf, SET_ROW } from './row.js';
import { SCORED_ROW, membersIn } from './sorted-set/scored-row.js';
import { allEntriesOf, storedStreamOf } from './stream/stored-stream.js';
import { textOfId } from './stream/stream-id.js';

/** Approximate bytes of one command's arguments. */
const COMMAND_BYTES = 256 * 1024;

interface Refill {
  readonly name: string;
  /** The arguments of each item. */
  readonly items: (value: Buffer) => readonly (readonly Buffer[])[];
}

const inPairs = (elements: readonly Buffer[]): Buffer[][] =>
  Array.from({ length: elements.length / 2 }, (_, i) => [elements[2 * i], elements[2 * i + 1]]);

const scoreText = (score: number): Buffer =>
  Buffer.from(Number.isFinite(score) ? String(score) : score > 0 ? 'inf' : '-inf');

const REFILLS: Readonly<Record<string, Refill>> = {
  hash: { name: 'hset', items: (value) => inPairs(elementsOf(rowOf(HASH_ROW, { value }))) },
  list: { name: 'rpush', items: (value) => elementsOf(rowOf(LIST_ROW, { value })).map((element) => [element]) },
  set: { name: 'sadd', items: (value) => elementsOf(rowOf(SET_ROW, { value })).map((element) => [element]) },
  'sorted-set': {
    name: 'zadd',
    items: (value) => membersIn(rowOf(SCORED_ROW, { value })).map(({ member, score }) => [scoreText(score), member]),
  },
};

interface RefillingCommand {
  readonly name: string;
  readonly args: readonly Buffer[];
}

const commandsOfStream = (value: Buffer): RefillingCommand[] => {
  const stream = storedStreamOf({ value });
  const head = [
    textOfId(stream.lastId),
    'entriesadded',
    String(stream.added),
    'maxdeletedid',
    textOfId(stream.deletedId),
  ];
  return [
    ...allEntriesOf(stream).map(({ id, elements }) => ({
      name: 'xadd',
      args: [Buffer.from(textOfId(id)), ...elements],
    })),
    { name: 'xsetid', args: head.map((word) => Buffer.from(word)) },
  ];
};

/** Returns commands that rebuild a collection that is too large for one record. Returns null if the type is not a collection. */
export const commandsOfCollection = (dataType: string, value: Buffer): RefillingCommand[] | null => {
  if (dataType === 'stream') return commandsOfStream(value);
  const refill = Object.hasOwn(REFILLS, dataType) ? REFILLS[dataType] : null;
  if (refill === null) return null;
  const commands: { name: string; args: Buffer[] }[] = [];
  let bytes = Infinity;
  for (const item of refill.items(value)) {
    const itemBytes = item.reduce((sum, { length }) => sum + length, 0);
    if (bytes + itemBytes > COMMAND_BYTES) {
      commands.push({ name: refill.name, args: [] });
      bytes = 0;
    }
    commands[commands.length - 1].args.push(...item);
    bytes += itemBytes;
  }
  return commands;
};

/**
 * Returns a collection as JSON: a hash as an object, a list or set as an array, and a sorted set as an array of `{member, score}`.
 * Returns null if the type is not a collection, or an element is not UTF-8.
 */
export const jsonOfCollection = (dataType: string, value: Buffer): string | null => {
  if (!Object.hasOwn(REFILLS, dataType)) return null;
  const items = REFILLS[dataType].items(value);
  if (!items.every((item) => item.every((element) => isUtf8(element)))) return null;
  const texts = items.map((item) => item.map(String));
  if (dataType === 'hash') return JSON.stringify(Object.fromEntries(texts));
  if (dataType !== 'sorted-set') return JSON.stringify(texts.flat());
  return JSON.stringify(
    texts.map(([score, member]) => ({ member, score: score.endsWith('inf') ? score : Number(score) })),
  );
};
