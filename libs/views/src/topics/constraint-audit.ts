import { KEY_BYTES_MAX, confidential } from '#kernel';
import type { RowReader } from '../queries/fields.js';
import { heldFormIn, parentKeyIn, type Constraints, type Reference } from './constraints.js';
import { HashSet } from './hash-set.js';
import { rowReaderOf } from './topic-rows.js';
import { nameOfUnique, type Unique } from './unique.js';

/** The most shared values whose entries are read again. */
const SUSPECTS_MAX = 100;
const SHOWN_CHARS_MAX = 128;

/** The entries of topics. A topic that does not exist has none. */
export interface StoredEntries {
  entries(topic: string): AsyncIterable<{ readonly key: Buffer; readonly value: Buffer }>;
  /** Reads linearizably. */
  get(topic: string, key: Buffer): Promise<{ readonly value: Buffer } | null>;
}

/** The stored entries of a topic that break one constraint. */
export interface Breach {
  readonly topic: string;
  /** Names the constraint, as `unique email`. */
  readonly constraint: string;
  /** The entries too many, or without a parent, among `of`. Writes during the audit make it inexact. */
  readonly count: number;
  readonly of: number;
  /** Its keys are marked as confidential. */
  readonly example: string;
  /** Reads the example again, and tells whether it still breaks the constraint. */
  readonly persists: () => Promise<boolean>;
}

type Example = Pick<Breach, 'example' | 'persists'>;

const shown = (topics: readonly string[], key: Buffer | string): string =>
  confidential(topics, JSON.stringify(key.toString().slice(0, SHOWN_CHARS_MAX)));

/**
 * Checks the stored entries of one topic against its constraints. It needs no index, and keeps only a hash of each value and parent. Its
 * pages are no snapshot, so a breach counts only once an example has been read again.
 */
export class ConstraintAudit {
  private readonly topic: string;
  private readonly readRow: RowReader;

  constructor(
    private readonly constraints: Constraints,
    private readonly stored: StoredEntries,
  ) {
    this.topic = constraints.declared.name;
    this.readRow = rowReaderOf(constraints.declared);
  }

  /** @throws (rejects) the errors of the reads */
  async breaches(): Promise<Breach[]> {
    const { topic, constraints } = this;
    if (constraints.unique.length + constraints.parents.length === 0) return [];
    const uniques = constraints.unique.map((rule) => ({
      rule,
      seen: new HashSet(),
      suspects: new HashSet(),
      count: 0,
    }));
    const parents = [];
    for (const reference of constraints.parents)
      parents.push({ reference, keys: await this.keysOf(reference.parent), found: null as Example | null, count: 0 });
    let of = 0;
    for await (const { key, row } of this.rows()) {
      of++;
      for (const unique of uniques) {
        const form = heldFormIn(row, unique.rule, key);
        if (form === null || unique.seen.add(form)) continue;
        if (unique.count++ < SUSPECTS_MAX) unique.suspects.add(form);
      }
      for (const parent of parents) {
        const wanted = parentKeyIn(row, parent.reference.field);
        if (wanted === null || parent.keys.has(wanted)) continue;
        parent.found ??= await confirmed(this.orphan(Buffer.from(key), parent.reference, wanted));
        if (parent.found !== null) parent.count++;
      }
    }
    const breaches: Breach[] = [];
    for (const { rule, suspects, count } of uniques) {
      const found = suspects.size === 0 ? null : await this.firstPair(rule, suspects);
      if (found !== null) breaches.push({ topic, constraint: nameOfUnique(rule), count, of, ...found });
    }
    for (const { reference, found, count } of parents)
      if (found !== null) breaches.push({ topic, constraint: `belongsTo ${reference.field}`, count, of, ...found });
    return breaches;
  }

  private async *rows(): AsyncGenerator<{ readonly key: Buffer; readonly row: unknown }> {
    for await (const { key, value } of this.stored.entries(this.topic))
      yield { key, row: this.readRow(key, value.toString()) };
  }

  private async rowOf(key: Buffer): Promise<unknown> {
    const entry = await this.stored.get(this.topic, key);
    return entry && this.readRow(key, entry.value.toString());
  }

  private async keysOf(topic: string): Promise<HashSet> {
    const keys = new HashSet();
    for await (const { key } of this.stored.entries(topic)) keys.add(key);
    return keys;
  }

  private orphan(key: Buffer, { field, parent }: Reference, wanted: string): Example {
    const { topic, stored } = this;
    const namesIt = async (): Promise<boolean> => parentKeyIn(await this.rowOf(key), field) === wanted;
    const isMissing = async (): Promise<boolean> =>
      wanted === '' ||
      Buffer.byteLength(wanted) > KEY_BYTES_MAX ||
      (await stored.get(parent, Buffer.from(wanted))) === null;
    return {
      example: `key ${shown([topic], key)} belongs to ${shown([topic, parent], wanted)}, which topic ${parent} lacks`,
      persists: async () => (await namesIt()) && (await isMissing()) && namesIt(),
    };
  }

  /** Reads the topic again, since a hash does not tell the first entry that had it. */
  private async firstPair(rule: Unique, suspects: HashSet): Promise<Example | null> {
    const holders = new Map<string, Buffer>();
    for await (const { key: found, row } of this.rows()) {
      const form = heldFormIn(row, rule, found);
      if (form === null || !suspects.has(form)) continue;
      const [key, other] = [Buffer.from(found), holders.get(form)];
      holders.set(form, key);
      if (other === undefined) continue;
      const hasIt = async (each: Buffer): Promise<boolean> => heldFormIn(await this.rowOf(each), rule, each) === form;
      const pair = await confirmed({
        example: `keys ${shown([this.topic], other)} and ${shown([this.topic], key)} have the same value`,
        persists: async () => (await hasIt(other)) && (await hasIt(key)) && hasIt(other),
      });
      if (pair !== null) return pair;
    }
    return null;
  }
}

const confirmed = async (example: Example): Promise<Example | null> => ((await example.persists()) ? example : null);
