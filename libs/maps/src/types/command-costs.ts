import { decodeOp, nameOfOp, type RecordInput } from '#wire';
import { isOnSeveralKeys, otherKeysOf } from './built-in-types.js';
import { COLLECTION_BYTES_MAX } from './data-type.js';
import { paddedBytesOf } from './growth.js';
import { jsonType } from './json/json.js';

/** The memory and the time that a view needs to apply some commands. */
export interface Cost {
  /** The bytes that they add to entries. */
  readonly growthBytes: number;
  /** Their time, as the number of bytes that could be copied in it. */
  readonly workBytes: number;
}

/** A command that goes through whole entries, however short it is itself. */
interface CostlyCommand {
  /** How much longer it takes for a byte than copying that byte does. */
  readonly weight: number;
  /** Present if it stores an entry that it makes from others. Returns the most bytes of that entry. */
  readonly stores?: (sourceBytes: readonly number[]) => number;
  /** Returns false if these arguments may let it end early. It then has the least weight, so that a quick one is rarely refused. */
  readonly isWhole?: (args: readonly Buffer[]) => boolean;
}

const first = ([bytes = 0]: readonly number[]): number => bytes;
const sum = (sizes: readonly number[]): number => sizes.reduce((a, b) => a + b, 0);
const largest = (sizes: readonly number[]): number => sizes.reduce((a, b) => Math.max(a, b), 0);
const smallest = (sizes: readonly number[]): number => sizes.reduce((a, b) => Math.min(a, b), first(sizes));

const COSTLY: ReadonlyMap<string, CostlyCommand> = new Map(
  Object.entries<CostlyCommand>({
    copy: { weight: 1, stores: first },
    bitop: { weight: 8, stores: largest },
    sunionstore: { weight: 16, stores: sum },
    zunionstore: { weight: 16, stores: sum },
    sinterstore: { weight: 16, stores: smallest },
    zinterstore: { weight: 16, stores: smallest },
    sdiffstore: { weight: 16, stores: first },
    zdiffstore: { weight: 16, stores: first },
    zrangestore: { weight: 0, stores: first },
    append: { weight: 1 },
    setrange: { weight: 1 },
    setbit: { weight: 1 },
    bitfield: { weight: 1 },
    // The next five mostly end early, and so have the least weight.
    bitpos: { weight: 1 },
    linsert: { weight: 1 },
    lpos: { weight: 1 },
    sintercard: { weight: 1 },
    zintercard: { weight: 1 },
    bitcount: { weight: 8, isWhole: (args) => args.length === 0 },
    lrem: { weight: 8, isWhole: ([count]) => count?.toString() === '0' },
    ...Object.fromEntries(Object.keys(jsonType.commands).map((name) => [name, { weight: 64 }])),
  }),
);

export const isCostlyCommand = (op: Uint8Array): boolean => COSTLY.has(nameOfOp(op));

const nameOf = (key: Uint8Array): string => Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1');

/** Adds up what records would cost if all their entries were large. The first pass through an entry is free, since it multiplies nothing. */
export class WorstCost implements Cost {
  growthBytes = 0;
  workBytes = 0;
  private passed: Set<string> | undefined;

  add({ key, op }: RecordInput): void {
    const costly = op && COSTLY.get(nameOfOp(op));
    if (!costly || !key) return;
    this.growthBytes += costly.stores ? COLLECTION_BYTES_MAX : paddedBytesOf(op);
    const passed = (this.passed ??= new Set<string>());
    const name = nameOf(key);
    if (passed.has(name)) this.workBytes += costly.weight * COLLECTION_BYTES_MAX;
    else passed.add(name);
  }
}

/** Returns the keys whose sizes `costOf` needs, in latin1. They include those of commands such as `rename`, which pass a size on. */
export const sizedKeysOf = (records: readonly RecordInput[]): Set<string> => {
  const keys = new Set<string>();
  for (const { key, op } of records) {
    if (!key || !op || !(isCostlyCommand(op) || isOnSeveralKeys(nameOfOp(op)))) continue;
    const { name, args } = decodeOp(op);
    for (const each of [key, ...otherKeysOf(name, args)]) keys.add(nameOf(each));
  }
  return keys;
};

/**
 * Estimates what the records of one partition cost, given the bytes of the entries that `sizedKeysOf` names. It follows each entry's size
 * through the records, and assumes that every command succeeds and that none removes anything.
 */
export const costOf = (records: readonly RecordInput[], storedBytes: ReadonlyMap<string, number>): Cost => {
  const sizes = new Map(storedBytes);
  const passed = new Set<string>();
  const sizeOf = (key: string): number => sizes.get(key) ?? 0;
  /** No entry can hold more than all data that is not a copy. */
  let originalBytes = sum([...storedBytes.values()]);
  let growthBytes = 0;
  let workBytes = 0;
  const growTo = (key: string, bytes: number): void => {
    growthBytes += Math.max(0, bytes - sizeOf(key));
    sizes.set(key, Math.max(bytes, sizeOf(key)));
  };
  for (const { key, value, op } of records) {
    if (!key) continue;
    const own = nameOf(key);
    const { name, args } = op ? decodeOp(op) : { name: '', args: [] };
    const others = [...new Set(otherKeysOf(name, args).map(nameOf))];
    const { weight = 0, stores, isWhole } = COSTLY.get(name) ?? {};
    if (stores !== undefined) {
      const [target = own, ...sources] = name === 'copy' ? [others[0], own] : [own, ...others];
      const bytes = Math.min(stores(sources.map(sizeOf)), originalBytes);
      growTo(target, bytes);
      workBytes += weight * bytes;
      continue;
    }
    const before = sizeOf(own);
    if (op) growTo(own, paddedBytesOf(op));
    // Most commands with a weight replace a part of their entry, so their own bytes do not add up.
    const givenBytes = (value?.length ?? 0) + sum(args.map(({ length }) => length));
    sizes.set(
      own,
      weight === 0 || name.includes('append') ? sizeOf(own) + givenBytes : Math.max(sizeOf(own), givenBytes),
    );
    originalBytes += sizeOf(own) - before;
    for (const other of others) sizes.set(other, Math.min(sizeOf(other) + sizeOf(own), originalBytes));
    if (weight === 0) continue;
    if (passed.has(own)) workBytes += (isWhole?.(args) === false ? 1 : weight) * sizeOf(own);
    else passed.add(own);
  }
  return { growthBytes, workBytes };
};
