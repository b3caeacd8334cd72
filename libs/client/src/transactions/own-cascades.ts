import { isUtf8 } from 'node:buffer';
import { COMMANDS_MAX, TidelineError, asLogTime, asOffset } from '#kernel';
import { KEY_FIELD, namingWhere, parentKeyIn, rangeOfRows, type RangeCondition, type Reference } from '#views';
import { nameOfOp, type NamingRowsAnswer, type NamingRowsRequest, type RecordInput } from '#wire';
import type { ReadValuesAnswer, ReadValuesRequest } from '#wire';
import { toBuffer } from '../record-inputs.js';
import { ViewEntry } from '../values.js';

type Relation = Pick<Reference, 'child' | 'field' | 'parent' | 'onDelete'>;
type NamingRow = NonNullable<NamingRowsAnswer>[number];

interface Write {
  readonly topic: string;
  readonly record: RecordInput;
}

/** The keys that a read can have. */
export type ReadScope = Pick<NamingRowsRequest, 'prefix' | 'keys'>;

/** The calls by which a node tells what deletions do. */
export interface CascadeReader {
  /** Resolves with the references through which a deletion reaches a row of the topic, or with null if the node is too old to tell. */
  referencesAbove(topic: string): Promise<readonly Relation[] | null>;
  /** Asks such a node whether deletions in these topics can reach the topic at all. @throws (rejects) `unsupported-version` if they can */
  checkUnrelated(topic: string, deletedIn: readonly string[]): Promise<void>;
  namingRows(request: NamingRowsRequest): Promise<NamingRowsAnswer>;
  readValues(request: ReadValuesRequest): Promise<ReadValuesAnswer>;
}

/** A run's deletions delete or change these rows of one topic. A key has one character per byte. */
export interface Cascaded {
  readonly deleted: ReadonlySet<string>;
  /** The fields that become null, by the keys of their rows. */
  readonly nulled: ReadonlyMap<string, readonly string[]>;
}

/** An entry with null in the fields whose parents are deleted. `row` is its value as the node's queries see it. */
export interface NulledEntry {
  readonly entry: ViewEntry;
  readonly row: unknown;
}

/** The stored rows that name each of the parents that a run has asked for. */
interface Lookup extends Omit<NamingRowsRequest, 'parents'> {
  readonly rows: Map<string, NamingRow[]>;
}

/** The entries of one topic, each with the index of a write. For a deleted entry it is the write that causes the deletion. */
type Indexes = Map<string, number>;

const ALL_KEYS: ReadScope = { prefix: '', keys: null };
/** An entry that only the commit will store has no offset and no times. */
export const UNWRITTEN = { offset: asOffset(0), logTime: asLogTime(0), expiresAt: null };
const DELETING_COMMANDS = ['del', 'getdel'];

export const isDeletion = ({ key, value, op }: RecordInput): boolean =>
  !!key && (op === undefined ? !value : DELETING_COMMANDS.includes(nameOfOp(op)));

const textOf = (key: Uint8Array): string => toBuffer(key).toString('latin1');

const inTopic = (all: Map<string, Indexes>, topic: string): Indexes =>
  all.get(topic) ?? all.set(topic, new Map()).get(topic)!;

/**
 * Works out what the commit will do to the rows below a run's deletions, by the same rules as the gateway's `Cascade`. The node names the
 * references, so the client needs no declaration. The rows that name each parent are read once, and become conditions of the transaction.
 */
export class OwnCascades {
  private readonly references = new Map<string, readonly Relation[] | null>();
  private readonly lookups = new Map<string, Lookup>();
  /** The values of the run's own puts, as the node's schema gives them. */
  private readonly rows = new Map<RecordInput, unknown>();
  private last: Promise<unknown> = Promise.resolve();

  constructor(private readonly reader: CascadeReader) {}

  /** The conditions under which all answers so far stay true. */
  get conditions(): RangeCondition[] {
    return [...this.lookups.values()].flatMap(({ topic, field, prefix, keys, rows }) => {
      const where = { ...namingWhere(field, rows.keys()), ...(keys && { [KEY_FIELD]: keys }) };
      return rows.size === 0 ? [] : rangeOfRows(topic, { where, prefix }, [...rows.values()].flat());
    });
  }

  /** Calls run one after another, so that each finds what the earlier ones have read. @throws (rejects) `forbidden` · `request-too-large` … */
  of(topic: string, writes: readonly Write[], scope: ReadScope): Promise<Cascaded> {
    const result = this.last.then(() => this.cascaded(topic, writes, scope));
    this.last = result.catch(() => undefined);
    return result;
  }

  /** Returns these entries with null in the fields that `nulled` has for their keys. @throws (rejects) `missing-parent` if the schema refuses */
  async withNulls(topic: string, entries: readonly ViewEntry[], nulled: Cascaded['nulled']): Promise<NulledEntry[]> {
    const values = entries.map(({ key, value }) => ({ key, value, nulled: nulled.get(textOf(key))! }));
    const read = values.length === 0 ? [] : await this.reader.readValues({ topic, values });
    return read.map(({ value, row }, i) => {
      const { key, contentType } = entries[i];
      const entry = new ViewEntry({ value: value!, contentType, ...UNWRITTEN }, key);
      return { entry, row: JSON.parse(row) as unknown };
    });
  }

  private async cascaded(topic: string, writes: readonly Write[], scope: ReadScope): Promise<Cascaded> {
    const references = await this.referencesAbove(topic, writes);
    const [deleted, puts] = [new Map<string, Indexes>(), new Map<string, Indexes>()];
    const concerned = new Set(references.flatMap(({ child, parent }) => [child, parent]));
    for (const [index, { topic: name, record }] of writes.entries()) {
      const deletes = concerned.has(name) && isDeletion(record);
      if (!deletes && (!concerned.has(name) || !record.key || record.op)) continue;
      inTopic(deletes ? deleted : puts, name).set(textOf(record.key!), index);
      inTopic(deletes ? puts : deleted, name).delete(textOf(record.key!));
    }
    const reached = async (
      reference: Relation,
      causes: Indexes | undefined,
    ): Promise<(readonly [string, number])[]> => {
      const parents = new Map<string, number>();
      for (const [key, index] of causes ?? []) {
        const bytes = Buffer.from(key, 'latin1');
        if (isUtf8(bytes)) parents.set(bytes.toString(), index);
      }
      if (parents.size === 0) return [];
      const isLast = reference.onDelete === 'null' || references.every(({ parent }) => parent !== reference.child);
      const own = inTopic(puts, reference.child);
      const [stored, written] = await Promise.all([
        this.storedRows(reference, parents, isLast ? scope : ALL_KEYS),
        this.writtenRows(
          reference,
          parents,
          [...own.values()].map((index) => [writes[index].record, index]),
        ),
      ]);
      return [...written, ...stored.filter(([key]) => !own.has(key))];
    };
    const cascaded = new Set<string>();
    let count = 0;
    for (let level = new Map([...deleted].map(([name, keys]) => [name, new Map(keys)])); level.size > 0;) {
      const next = new Map<string, Indexes>();
      const found = [];
      for (const reference of references.filter(({ onDelete }) => onDelete === 'delete'))
        for (const [key, index] of await reached(reference, level.get(reference.parent)))
          found.push({ child: reference.child, key, index });
      for (const { child, key, index } of found.sort((a, b) => a.index - b.index)) {
        if (inTopic(deleted, child).has(key)) continue;
        if (writes.length + ++count > COMMANDS_MAX) throw tooLarge();
        for (const each of [deleted, next]) inTopic(each, child).set(key, index);
        if (child === topic) cascaded.add(key);
      }
      level = next;
    }
    const nulled = new Map<string, string[]>();
    for (const reference of references.filter(({ onDelete }) => onDelete === 'null'))
      for (const [key] of await reached(reference, deleted.get(reference.parent)))
        if (!inTopic(deleted, topic).has(key)) nulled.set(key, [...(nulled.get(key) ?? []), reference.field]);
    if (writes.length + count + nulled.size > COMMANDS_MAX) throw tooLarge();
    return { deleted: cascaded, nulled };
  }

  private async referencesAbove(topic: string, writes: readonly Write[]): Promise<readonly Relation[]> {
    if (!this.references.has(topic)) this.references.set(topic, await this.reader.referencesAbove(topic));
    const references = this.references.get(topic);
    if (references) return references;
    const deletedIn = new Set(writes.filter(({ record }) => isDeletion(record)).map((write) => write.topic));
    await this.reader.checkUnrelated(topic, [...deletedIn]);
    return [];
  }

  /** Returns the stored rows that name these parents. If the user may not read them all, those within `scope` are enough. */
  private async storedRows(
    reference: Relation,
    parents: Indexes,
    scope: ReadScope,
  ): Promise<(readonly [string, number])[]> {
    const isConfined = scope.prefix !== '' || scope.keys !== null;
    const rows =
      (await this.lookUp(reference, parents, ALL_KEYS)) ??
      (isConfined ? await this.lookUp(reference, parents, scope) : null);
    if (rows === null) throw withheld();
    return [...parents].flatMap(([parent, index]) => rows.get(parent)!.map(({ key }) => [textOf(key), index] as const));
  }

  private async lookUp(
    { child: topic, field }: Relation,
    parents: Indexes,
    scope: ReadScope,
  ): Promise<Lookup['rows'] | null> {
    const asked = { topic, field, ...scope };
    const lookup: Lookup = this.lookups.get(JSON.stringify(asked)) ?? { ...asked, rows: new Map() };
    const unknown = [...parents.keys()].filter((parent) => !lookup.rows.has(parent));
    if (unknown.length === 0) return lookup.rows;
    const found = await this.reader.namingRows({ ...asked, parents: unknown });
    if (found === null) return null;
    for (const parent of unknown) lookup.rows.set(parent, []);
    for (const row of found) lookup.rows.get(row.parent)?.push(row);
    this.lookups.set(JSON.stringify(asked), lookup);
    return lookup.rows;
  }

  /** Returns the run's own rows that name these parents. A row that was written behind its parent's deletion stays as it is. */
  private async writtenRows(
    { child: topic, field }: Relation,
    parents: Indexes,
    puts: readonly (readonly [RecordInput, number])[],
  ): Promise<(readonly [string, number])[]> {
    const latest = Math.max(...parents.values());
    const earlier = puts.filter(([, index]) => index < latest);
    const unread = earlier.flatMap(([record]) => (this.rows.has(record) ? [] : record));
    const values = unread.map(({ key, value }) => ({ key: toBuffer(key!), value: toBuffer(value!), nulled: [] }));
    const read = values.length === 0 ? [] : await this.reader.readValues({ topic, values });
    for (const [i, { row }] of read.entries()) this.rows.set(unread[i], JSON.parse(row));
    return earlier.flatMap(([record, index]) => {
      const parent = parentKeyIn(this.rows.get(record), field);
      const cause = (parent === null ? undefined : parents.get(parent)) ?? -1;
      return index < cause ? [[textOf(record.key!), cause] as const] : [];
    });
  }
}

const tooLarge = (): TidelineError =>
  new TidelineError(
    'request-too-large',
    `a transaction has at most ${COMMANDS_MAX} writes, and its deletions reach more rows: call deleteMany, which works in steps`,
    { details: { limit: COMMANDS_MAX } },
  );

const withheld = (): TidelineError =>
  new TidelineError(
    'forbidden',
    "the transaction's deletions may reach the rows of this read through others that this user may not read: read before you delete",
  );
