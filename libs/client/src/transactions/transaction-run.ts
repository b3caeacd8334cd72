import { isUtf8 } from 'node:buffer';
import { CONTENT_TYPE_HEADER, REQUEST_BYTES_MAX, TidelineError } from '#kernel';
import { isReadCommand, otherKeysOf } from '#maps';
import { QueryMatcher, findRequestOf, isDeclaredTopic, keysOfWhere, parsedValue, readJsonRow } from '#views';
import type { DeclaredTopic, FieldLists, FindRequest, Query, QueryOptions, RangeCondition, ValueTopic } from '#views';
import { decodeOp, type ApplyResultMessage, type EntryCondition, type RecordInput } from '#wire';
import { CONDITIONS, wrongKind } from '../argument-checks.js';
import type { ArgumentInput, RecordToAppend } from '../client-requests.js';
import type { Found } from '../finds.js';
import { lookupCheckOf } from '../lookups.js';
import { recordBytes } from '../producer/record-limits.js';
import { recordInput, setRecord, toBuffer } from '../record-inputs.js';
import { warnOfWideQuery } from '../query-warnings.js';
import { commandError, resultValue } from '../record-writer.js';
import { encodeRecord, encodeValue } from '../topic-records.js';
import { EditedValue } from '../unknown-fields.js';
import { ViewEntry, keyBytes, type KeyInput, type ValueInput } from '../values.js';
import { OwnCascades, UNWRITTEN, isDeletion, type CascadeReader, type Cascaded } from './own-cascades.js';
import { findWithOwn, type PlacedPage } from './transaction-find.js';
import type { PendingCommand, TransactionScope, TransactionSetOptions } from './transaction-scope.js';

type GivenTopic = string | DeclaredTopic;

/** An entry that a run has read, and the condition that it is unchanged. */
export interface Read {
  readonly topic: string;
  readonly key: Buffer;
  readonly condition: EntryCondition;
}

/** A record whose offset a transaction commits for a group. */
export interface Consumed {
  readonly group: string;
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
}

export interface Write {
  readonly topic: string;
  readonly record: RecordInput;
}

export interface EntryReader extends CascadeReader {
  /** Reads an entry linearizably. */
  read(topic: string, key: Buffer): Promise<ViewEntry | null>;
  /** Reads a page of a query linearizably. */
  find(topic: string, request: FindRequest): Promise<PlacedPage>;
  /** Whether the nodes have a schema of the topic. */
  isDeclared(topic: string): Promise<boolean>;
  /** Resolves with the fields of each `unique` that the nodes know of the topic. */
  uniqueOf(topic: string): Promise<FieldLists>;
  /** Refuses the operators of a query that the client's option `operators` does not allow. */
  checkOperators(query: unknown): void;
}

const NO_ROWS: ReadonlyMap<ViewEntry, unknown> = new Map();

const refused = (message: string): TidelineError => new TidelineError('bad-request', message);

export const calledAfterEnd = (method: string): TidelineError =>
  refused(`tx.${method} is called after the transaction's function has ended: await all its work in it`);

/** Names an entry among those of all topics. A topic's name has no slash. */
export const entryName = (topic: string, key: Uint8Array): string => `${topic}/${toBuffer(key).toString('latin1')}`;

/** Names a query among the entries and queries of all topics. A topic's name has no space. */
export const queryName = ({ topic, query }: RangeCondition): string => `${topic} ${JSON.stringify(query)}`;

export const describeEntry = (topic: string, key: Uint8Array): string =>
  `key ${JSON.stringify(toBuffer(key).toString())} of topic ${topic}`;

const followsCommand = (method: string, topic: string, key: Buffer): TidelineError =>
  refused(`tx.${method} cannot follow a command on ${describeEntry(topic, key)}, which runs at the commit`);

const followsBinaryKey = (method: string, topic: string): TidelineError =>
  refused(`tx.${method} cannot follow a write to a key of topic ${topic} that is no text`);

/** @throws TidelineError `bad-request` */
const nameOf = (topic: GivenTopic, method: string, kind: DeclaredTopic['kind'] | null): string => {
  if (typeof topic === 'string') return topic;
  if (!isDeclaredTopic(topic))
    throw wrongKind(
      'the topic',
      topic,
      "pass a topic's name or declaration; a transaction has no projections or derived views",
    );
  if (topic.kind !== kind)
    throw refused(`tx.${method} does not take topic ${topic.name}, which is declared with ${topic.kind}`);
  return topic.name;
};

const copyOf = (bytes: Uint8Array | null | undefined): Buffer | null => (bytes ? Buffer.from(bytes) : null);

const entryOf = ({ key, value, headers }: RecordInput): ViewEntry | null => {
  if (!value) return null;
  const type = headers?.findLast(({ name }) => name === CONTENT_TYPE_HEADER)?.value;
  const contentType = type === undefined ? null : toBuffer(type).toString();
  return new ViewEntry({ value: Buffer.from(value), contentType, ...UNWRITTEN }, Buffer.from(key!));
};

/** One run of a transaction's function: what it has read, and what it wants to write. */
export class TransactionRun implements TransactionScope {
  /** The keys are the entries' names. */
  readonly reads = new Map<string, Read>();
  /** The conditions of the queries, by their JSON, so that a repeated query adds none. */
  readonly ranges = new Map<string, RangeCondition>();
  writes: Write[] = [];
  /** The last record for each entry, by its name. */
  readonly written = new Map<string, RecordInput>();
  /** The names of the entries and queries that the function has read, and then written without `tx`. */
  readonly bypassed = new Set<string>();
  /** The errors with which reads have failed. */
  readonly readErrors = new Set<unknown>();
  private readonly entries = new Map<string, Promise<ViewEntry | null>>();
  /** The values that typed reads have given, by their entries' names. */
  private readonly edited = new Map<string, EditedValue>();
  /** The values that deletions have removed from `edited`. They return there if a deletion is taken back. */
  private readonly forgotten = new Map<Write, EditedValue>();
  private readonly results = new Map<Write, ApplyResultMessage | null>();
  /** Null until the run deletes an entry. */
  private cascades: OwnCascades | null = null;
  private bytes = 0;
  private pendingReads = 0;
  private isEnded = false;

  constructor(
    private readonly reader: EntryReader,
    /** The record whose offset the transaction commits. */
    readonly consumed: Consumed | null,
    /** The entries that earlier runs of the same call have `bypassed`. */
    readonly bypassedBefore: ReadonlySet<string>,
  ) {}

  async get(topic: GivenTopic, key: KeyInput): Promise<never> {
    this.checkOpen('get');
    const bytes = Buffer.from(keyBytes(key));
    const found = this.entryBehindDeletions(nameOf(topic, 'get', 'values'), bytes);
    this.pendingReads++;
    try {
      const entry = await found;
      return (typeof topic === 'string' || entry === null ? entry : this.valueOf(topic, bytes, entry)) as never;
    } finally {
      this.pendingReads--;
    }
  }

  find(topic: GivenTopic, options: unknown = {}): Promise<never> {
    return this.query('find', topic, options) as Promise<never>;
  }

  async first(topic: GivenTopic, where: unknown, options?: object): Promise<never> {
    // A missing argument must not select every entry.
    const { entries } = await this.query('first', topic, { ...options, where: where ?? null, limit: 1, total: false });
    return (entries[0] ?? null) as never;
  }

  private async query(method: 'find' | 'first', topic: GivenTopic, options: unknown): Promise<Found<unknown>> {
    this.checkOpen(method);
    const name = nameOf(topic, method, 'values');
    this.reader.checkOperators(options);
    const request = findRequestOf(options);
    const checkLookup = method === 'first' ? lookupCheckOf(options as QueryOptions) : null;
    warnOfWideQuery(options as QueryOptions);
    const own = this.ownEntries(method, name, new QueryMatcher(request.query));
    const isNamed = typeof topic === 'string';
    const { failed } = this;
    let nulledRows = NO_ROWS;
    const rowOf = (entry: ViewEntry): unknown => {
      const { key, value } = entry;
      if (nulledRows.has(entry)) return nulledRows.get(entry);
      return isNamed ? readJsonRow(key, value.toString()) : parsedValue(topic, { key, type: null }, value);
    };
    const ask = (asked: FindRequest): Promise<PlacedPage> => this.reader.find(name, asked).catch(failed);
    this.pendingReads++;
    try {
      if (this.cascades !== null) nulledRows = await this.addCascaded(method, name, request.query, own).catch(failed);
      if (checkLookup !== null) {
        const unique = isNamed ? await this.reader.uniqueOf(name).catch(failed) : (topic as ValueTopic).unique;
        checkLookup(name, unique ?? []);
      }
      if (
        isNamed &&
        [...own.values()].some((entry) => entry && !nulledRows.has(entry)) &&
        (await this.reader.isDeclared(name).catch(failed))
      )
        throw refused(
          `only the schema of ${name} tells if the transaction's writes match: give tx.${method} its declaration`,
        );
      const { conditions, ...found } = await findWithOwn({ name, own, rowOf, ask }, request, method === 'find');
      if (!this.isEnded) for (const condition of conditions) this.ranges.set(JSON.stringify(condition), condition);
      if (isNamed) return found;
      const entries = found.entries.map((entry) => ({
        key: entry.keyText(),
        value: this.valueOf(topic, entry.key, entry),
      }));
      return { ...found, entries };
    } finally {
      this.pendingReads--;
    }
  }

  /** Returns the run's sets and deletions of the keys that a query may have. */
  private ownEntries(method: string, topic: string, matcher: QueryMatcher): Map<string, ViewEntry | null> {
    const own = new Map<string, ViewEntry | null>();
    for (const [name, record] of this.written) {
      const key = name.slice(topic.length + 1);
      if (!name.startsWith(`${topic}/`) || !matcher.hasKey(key)) continue;
      const bytes = Buffer.from(key, 'latin1');
      if (record.op) throw followsCommand(method, topic, bytes);
      if (!isUtf8(bytes)) throw followsBinaryKey(method, topic);
      own.set(key, entryOf(record));
    }
    return own;
  }

  /** Adds the rows that the run's deletions delete or change to its own entries. Returns the changed ones as the node's queries see them. */
  private async addCascaded(
    method: string,
    topic: string,
    query: Query,
    own: Map<string, ViewEntry | null>,
  ): Promise<ReadonlyMap<ViewEntry, unknown>> {
    const cascades = this.cascades!;
    const scope = { prefix: query.prefix, keys: keysOfWhere(query.where) };
    const { deleted, nulled } = await cascades.of(topic, [...this.writes], scope);
    const matcher = new QueryMatcher(query);
    const keys = [...deleted, ...nulled.keys()].filter((key) => matcher.hasKey(key));
    if (!keys.every((key) => isUtf8(Buffer.from(key, 'latin1')))) throw followsBinaryKey(method, topic);
    // The conditions of `cascades` cover these rows, so reading them adds none.
    const former = await Promise.all(
      keys
        .filter((key) => nulled.has(key))
        .map(async (key) => own.get(key) ?? (await this.reader.read(topic, Buffer.from(key, 'latin1')))),
    );
    for (const key of keys) own.set(key, null);
    const changed = await cascades.withNulls(
      topic,
      former.filter((entry) => entry !== null),
      nulled,
    );
    for (const { entry } of changed) own.set(entry.key.toString('latin1'), entry);
    return new Map(changed.map(({ entry, row }) => [entry, row]));
  }

  private readonly failed = (error: unknown): never => {
    this.readErrors.add(error);
    throw error;
  };

  private valueOf(topic: DeclaredTopic, key: Buffer, entry: ViewEntry): unknown {
    const edited = new EditedValue(topic as ValueTopic, { key, type: null }, entry.value);
    this.edited.set(entryName(topic.name, key), edited);
    return edited.value;
  }

  set(topic: GivenTopic, key: KeyInput, value: unknown, options: TransactionSetOptions = {}): void {
    const name = nameOf(topic, 'set', 'values');
    if (CONDITIONS.some((condition) => condition in options))
      throw refused('tx.set takes no condition: tx.get makes one of each entry that it reads');
    const bytes = key === '' ? key : toBuffer(keyBytes(key));
    const stored = typeof topic === 'string' ? (value as ValueInput) : this.encoded(topic, bytes, value);
    this.add('set', name, [setRecord(bytes, stored, options)]);
  }

  private encoded(topic: DeclaredTopic, key: KeyInput, value: unknown): ValueInput {
    const edited = this.edited.get(entryName(topic.name, keyBytes(key)));
    return edited?.topic === topic ? edited.encode(value) : encodeValue(topic, { key, type: null }, value).stored;
  }

  delete(topic: GivenTopic, key: KeyInput): void {
    const name = nameOf(topic, 'delete', 'values');
    this.add('delete', name, [{ key: keyBytes(key), value: null }]);
    const entry = entryName(name, keyBytes(key));
    const edited = this.edited.get(entry);
    if (edited !== undefined) this.forgotten.set(this.writes.at(-1)!, edited);
    this.edited.delete(entry);
  }

  append(topic: GivenTopic, given: object): void {
    const name = nameOf(topic, 'append', 'events');
    const records = [given]
      .flat()
      .map((each: RecordToAppend) => (typeof topic === 'string' ? each : encodeRecord(topic, each)));
    this.add('append', name, records.map(recordInput));
  }

  command<Result>(
    topic: string,
    key: KeyInput,
    name: string,
    args: readonly ArgumentInput[] = [],
  ): PendingCommand<Result> {
    if (isReadCommand(name)) throw refused(`${name} only reads: a transaction reads with tx.get`);
    this.add('command', nameOf(topic, 'command', null), [recordInput({ key: keyBytes(key), op: { name, args } })]);
    const write = this.writes.at(-1)!;
    const resultOf = (): Result => {
      if (!this.results.has(write)) throw refused(`the result of ${name} is known once the transaction has committed`);
      return resultValue(this.results.get(write)?.value ?? null) as Result;
    };
    return {
      get result() {
        return resultOf();
      },
    };
  }

  /** Removes the writes of an inner transaction that has failed. */
  takeBack(failed: readonly Write[]): void {
    if (failed.length === 0) return;
    const gone = new Set(failed);
    this.writes = this.writes.filter((write) => !gone.has(write));
    for (const write of failed.toReversed()) {
      this.bytes -= recordBytes(write.record);
      const edited = this.forgotten.get(write);
      if (edited !== undefined) this.edited.set(entryName(write.topic, write.record.key!), edited);
    }
    this.written.clear();
    for (const write of this.writes) this.noteWritten(write);
  }

  /** Refuses further calls. Returns false if a read is still under way. */
  end(): boolean {
    this.isEnded = true;
    for (const condition of this.cascades?.conditions ?? []) this.ranges.set(JSON.stringify(condition), condition);
    return this.pendingReads === 0;
  }

  /**
   * Takes the results of the committed writes.
   * @throws TidelineError of the first command that had no effect, which only a cluster below LEVEL_OF.allOrNothing commits
   */
  committed(results: readonly (ApplyResultMessage | null)[]): void {
    for (const [i, write] of this.writes.entries()) this.results.set(write, results[i]);
    const index = results.findIndex((result) => result?.ok === false);
    if (index < 0) return;
    const { topic, record } = this.writes[index];
    const { code, message } = commandError(results[index]!);
    const what = `its write to ${describeEntry(topic, record.key!)} had no effect`;
    // The outcome `rejected` would tell the caller that nothing was written.
    throw new TidelineError(code, `the transaction is committed, but ${what}: ${message}`, {
      outcome: 'unknown',
      details: { committed: true, topic, key: toBuffer(record.key!).toString() },
    });
  }

  /** Returns an entry as the run's deletions of other entries leave it. */
  private entryBehindDeletions(topic: string, key: Buffer): Promise<ViewEntry | null> {
    const { cascades } = this;
    const found = this.entry(topic, key);
    const own = this.written.get(entryName(topic, key));
    if (cascades === null || (own !== undefined && !own.value)) return found;
    const scope = { prefix: '', keys: isUtf8(key) ? [key.toString()] : null };
    const behind = async ([entry, { deleted, nulled }]: readonly [
      ViewEntry | null,
      Cascaded,
    ]): Promise<ViewEntry | null> => {
      const text = key.toString('latin1');
      if (entry === null || deleted.has(text)) return null;
      return nulled.has(text) ? (await cascades.withNulls(topic, [entry], nulled))[0].entry : entry;
    };
    return Promise.all([found, cascades.of(topic, [...this.writes], scope)])
      .then(behind)
      .catch(this.failed);
  }

  private entry(topic: string, key: Buffer): Promise<ViewEntry | null> {
    const name = entryName(topic, key);
    const own = this.written.get(name);
    if (own?.op) throw followsCommand('get', topic, key);
    if (own !== undefined) return Promise.resolve(entryOf(own));
    const found =
      this.entries.get(name) ??
      this.reader.read(topic, key).then(
        (entry) => {
          const condition: EntryCondition =
            entry === null ? { kind: 'absent' } : { kind: 'offset', offset: entry.offset };
          if (!this.isEnded) this.reads.set(name, { topic, key, condition });
          return entry;
        },
        (error: unknown) => {
          this.entries.delete(name);
          this.readErrors.add(error);
          throw error;
        },
      );
    this.entries.set(name, found);
    return found;
  }

  /** Adds all records or none. They are copied, because they are sent after the call. */
  private add(method: string, topic: string, records: readonly RecordInput[]): void {
    this.checkOpen(method);
    const bytes = records.reduce((sum, record) => sum + recordBytes(record), this.bytes);
    if (bytes > REQUEST_BYTES_MAX)
      throw new TidelineError('request-too-large', `a transaction writes at most ${REQUEST_BYTES_MAX} bytes`, {
        details: { limit: REQUEST_BYTES_MAX },
      });
    this.bytes = bytes;
    for (const given of records) {
      const record = { ...given, key: copyOf(given.key), value: copyOf(given.value) };
      this.writes.push({ topic, record });
      this.noteWritten({ topic, record });
    }
  }

  private noteWritten({ topic, record }: Write): void {
    if (!record.key) return;
    if (isDeletion(record)) this.cascades ??= new OwnCascades(this.reader);
    const op = record.op && decodeOp(record.op);
    for (const key of [record.key, ...(op ? otherKeysOf(op.name, op.args) : [])])
      this.written.set(entryName(topic, key), record);
  }

  private checkOpen(method: string): void {
    if (this.isEnded) throw calledAfterEnd(method);
  }
}
