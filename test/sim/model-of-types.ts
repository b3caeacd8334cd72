import type { Entry } from '#maps';
import { GUARD, RecordCursor, decodeGuard, decodeOp, forEachBatch } from '#wire';
import { readElements, readScores } from '../../libs/maps/src/testing/index.js';

/** The prefix of the keys that only commands of data types change. */
export const TYPED_PREFIX = 'd.';

type Value = number | Map<string, string> | Set<string> | SortedSet | string[];

/** Members with their scores. */
class SortedSet {
  readonly scores = new Map<string, number>();

  get text(): string {
    const rising = [...this.scores].sort(([a, x], [b, y]) => x - y || (a < b ? -1 : 1));
    return rising.map(([member, score]) => `${score} ${member}`).join(' ');
  }
}

const isSorted = ({ contentType }: Entry): boolean => contentType?.endsWith('.sorted-set') === true;

/**
 * A plain model of the data type commands that the simulator's clients use.
 * A counter is a number, a hash a Map, a set a Set, a sorted set a Map of scores, a list an array.
 */
export class ModelOfTypes {
  commands = 0;
  private readonly values = new Map<string, Value>();
  /** The answer of each command, by its offset. */
  readonly results = new Map<number, string>();
  private readonly cursor = new RecordCursor();

  /** Applies batches that contain only whole transactions. */
  applyBatches(batches: Uint8Array): void {
    let skipped = 0;
    forEachBatch(batches, (at) => {
      skipped = this.applyBatch(batches, at, skipped);
    });
  }

  /** Applies one batch. Takes and returns the number of records of a failed transaction that remain to be skipped. */
  private applyBatch(batches: Uint8Array, at: number, skippedBefore: number): number {
    let skipped = skippedBefore;
    for (this.cursor.reset(batches, at); this.cursor.next();) {
      const { key, op, offset } = this.cursor;
      if (skipped > 0) {
        skipped--;
        this.results.set(offset, 'skipped');
        continue;
      }
      if (key === null || op === undefined) continue;
      const name = key.toString('latin1');
      if (!name.startsWith(TYPED_PREFIX)) continue;
      const command = decodeOp(op);
      if (command.name === GUARD) {
        const { records, conditions } = decodeGuard(command.args);
        const holds = conditions.every(
          (each) => this.values.has(each.key.toString()) === (each.condition.kind === 'present'),
        );
        if (!holds) skipped = records;
        this.results.set(offset, holds ? 'ok' : 'condition-failed');
        continue;
      }
      this.commands++;
      this.results.set(
        offset,
        this.apply(
          name,
          command.name,
          command.args.map((arg) => arg.toString('latin1')),
        ),
      );
    }
    return skipped;
  }

  private apply(key: string, command: string, args: readonly string[]): string {
    switch (command) {
      case 'incrby': {
        const sum = ((this.values.get(key) as number | undefined) ?? 0) + Number(args[0]);
        this.values.set(key, sum);
        return String(sum);
      }
      case 'hset': {
        const fields = (this.values.get(key) as Map<string, string> | undefined) ?? new Map<string, string>();
        const isNew = !fields.has(args[0]);
        this.values.set(key, fields.set(args[0], args[1]));
        return isNew ? '1' : '0';
      }
      case 'hdel': {
        const fields = this.values.get(key) as Map<string, string> | undefined;
        const removed = fields?.delete(args[0]) ?? false;
        if (fields?.size === 0) this.values.delete(key);
        return removed ? '1' : '0';
      }
      case 'sadd': {
        const members = (this.values.get(key) as Set<string> | undefined) ?? new Set<string>();
        const isNew = !members.has(args[0]);
        this.values.set(key, members.add(args[0]));
        return isNew ? '1' : '0';
      }
      case 'zadd': {
        const members = (this.values.get(key) as SortedSet | undefined) ?? new SortedSet();
        const isNew = !members.scores.has(args[1]);
        members.scores.set(args[1], Number(args[0]));
        this.values.set(key, members);
        return isNew ? '1' : '0';
      }
      case 'rpush': {
        const list = (this.values.get(key) as string[] | undefined) ?? [];
        list.push(args[0]);
        this.values.set(key, list);
        return String(list.length);
      }
      case 'lpop': {
        const list = this.values.get(key) as string[] | undefined;
        if (list === undefined) return 'null';
        const first = list.shift()!;
        if (list.length === 0) this.values.delete(key);
        return JSON.stringify(first);
      }
      default:
        throw new Error(`the model does not know ${command}`);
    }
  }

  /** Returns the expected content of each entry, in the format of `textOf`. */
  texts(): Map<string, string> {
    const texts = new Map<string, string>();
    for (const [key, value] of this.values) {
      if (typeof value === 'number') texts.set(key, String(value));
      else if (value instanceof SortedSet) texts.set(key, value.text);
      else if (value instanceof Map)
        texts.set(
          key,
          [...value]
            .sort(([a], [b]) => (a < b ? -1 : 1))
            .flat()
            .join(' '),
        );
      else texts.set(key, (value instanceof Set ? [...value].sort() : value).join(' '));
    }
    return texts;
  }

  static textOf(entry: Entry): string {
    if (entry.contentType === null) return entry.value.toString('latin1');
    return (isSorted(entry) ? readScores : readElements)(entry.value).join(' ');
  }
}
