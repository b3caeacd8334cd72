import { exactJson, exactText, scalarText, type ChangeSink, type SourceChange } from '#kernel';
import { tableNameOf } from './connection.js';
import type { PgoutputListener, Relation, StreamedTuple, Taken } from './pgoutput.js';
import { TableTaker, outboxTakerOf, type RowTaker, type StreamedRow } from './row-takers.js';
import type { StreamLookups } from './stream-lookups.js';
import type { Inspected, TableInspector } from './table-inspector.js';

export interface TopicChangesParts {
  readonly inspector: Pick<TableInspector, 'topics' | 'last' | 'emptiedBy'>;
  readonly lookups: Pick<StreamLookups, 'untilVisible' | 'currentRow' | 'textOfMessage'>;
  readonly sink: ChangeSink;
  answerKeepalive(): void;
}

/** Content of another form is stored as it is, without a type, so that views list it among their skipped events. */
const eventOf = (topic: string, content: string): SourceChange => {
  try {
    const { key = null, type, value = null } = exactJson(content) as Record<string, unknown>;
    if (typeof type === 'string' && (key === null || typeof key === 'string' || typeof key === 'number'))
      return { topic, key: key === null ? null : scalarText(key) || null, type, value: exactText(value) };
  } catch {
    // It is no JSON object.
  }
  return { topic, key: null, value: content };
};

/**
 * Turns the messages of a replication stream into the changes of topics.
 *
 * A row may be newer than the last inspection, like the first row of a new partition. The stream then waits for another inspection. If that
 * does not explain the row either, the topic has missed a migration.
 */
export class TopicChanges implements PgoutputListener {
  /** The stream has given all transactions before this position. */
  reached = 0;
  private transaction: StreamedRow['transaction'] | null = null;
  private readonly relations = new Map<number, Relation>();
  /** The relations that an inspection has come after. With a list of columns in the publication, their layouts never are the table's. */
  private readonly inspected = new WeakSet<Relation>();
  /** The relation that was described after the last change. Before a partition's row, that is the partition. */
  private described: Relation | null = null;
  private readonly takers = new Map<number, { readonly basis: Inspected; readonly all: readonly RowTaker[] }>();
  /** The tables that the open transaction has truncated, and not written since. */
  private readonly emptied = new Set<number>();

  constructor(private readonly parts: TopicChangesParts) {}

  keepalive(end: number, wantsAnswer: boolean): void {
    if (this.transaction === null) this.commit(end);
    if (wantsAnswer) this.parts.answerKeepalive();
  }

  begin(position: number, time: number, xid: number): void {
    this.transaction = { position, xid };
    this.parts.sink.begin(position, time);
  }

  commit(end: number): void {
    for (const oid of this.emptied) {
      this.parts.inspector.emptiedBy.set(oid, String(this.transaction!.xid));
      this.emptied.delete(oid);
    }
    this.transaction = null;
    this.reached = Math.max(this.reached, end);
    this.parts.sink.reach(end);
  }

  relation(relation: Relation): void {
    this.relations.set(relation.oid, (this.described = relation));
    this.takers.delete(relation.oid);
  }

  follows(oid: number): boolean {
    return this.described !== null || this.takersOf(oid).length > 0;
  }

  row(oid: number, row: StreamedTuple | null, former: StreamedTuple | null, isInsert: boolean): Taken {
    const { inspector, lookups, sink } = this.parts;
    const transaction = this.transaction!;
    const partition = this.described?.oid === oid ? null : this.described;
    const streamed = { row, former, isInsert, partition, transaction };
    this.described = null;
    this.emptied.delete(oid);
    if (partition !== null)
      for (const { topic } of this.takersOf(partition.oid))
        sink.miss(topic, 'its table was a partition of another one');
    const takers = this.takersOf(oid);
    const relation = this.relations.get(oid)!;
    const isKnown = takers.every(({ isLayoutInspected }) => isLayoutInspected) || this.inspected.has(relation);
    if (isKnown && takers.every((taker) => taker.doubtOf(streamed) === null)) {
      for (const taker of takers) taker.take(streamed);
      return;
    }
    if (transaction.position < inspector.last.position) return this.takeOrMiss(oid, streamed);
    this.inspected.add(relation);
    return lookups
      .untilVisible([transaction.xid])
      .then(() => sink.inspect())
      .then(() => this.takeOrMiss(oid, streamed));
  }

  truncate(oid: number): void {
    const { inspector, sink } = this.parts;
    this.described = null;
    for (const { topic, table } of inspector.last.tables.map(({ shape }) => shape)) {
      if (table?.oid !== oid) continue;
      this.emptied.add(oid);
      if (topic.kind === 'table') sink.truncate(topic.name);
    }
  }

  message(prefix: string, content: Buffer, position: number | null): Taken {
    const { inspector, lookups, sink } = this.parts;
    const topics = inspector.topics.filter(({ kind, origin }) => kind === 'messages' && origin === prefix);
    const bytes = Buffer.from(topics.length === 0 ? [] : content);
    const give = (text: string | null): void => {
      // A message outside of a transaction counts as one. Its position is the end of its record, at which a commit may begin.
      if (position !== null) this.begin(position - 1, 0, 0);
      for (const { name } of text === '' ? [] : topics)
        sink.change(text === null ? { topic: name, key: null, value: bytes.toString() } : eventOf(name, text));
      if (position !== null) this.commit(position);
    };
    const text = lookups.textOfMessage(bytes);
    return text instanceof Promise ? text.then(give) : give(text);
  }

  private takeOrMiss(oid: number, streamed: StreamedRow): void {
    for (const taker of this.takersOf(oid)) {
      const doubt = taker.doubtOf(streamed);
      if (doubt === null) taker.take(streamed);
      else this.parts.sink.miss(taker.topic, doubt);
    }
  }

  private takersOf(oid: number): readonly RowTaker[] {
    const { inspector, lookups, sink } = this.parts;
    const known = this.takers.get(oid);
    if (known?.basis === inspector.last) return known.all;
    const relation = this.relations.get(oid)!;
    const all = inspector.last.tables.flatMap((inspected): RowTaker | [] => {
      const { topic, table } = inspected.shape;
      const isSame = table?.oid === oid;
      if (topic.kind === 'table')
        return isSame && inspected.baseline !== null ? new TableTaker(inspected, relation, sink, lookups) : [];
      // The events of an outbox that was dropped since then still count.
      const { schema, name } = tableNameOf(topic.origin);
      return isSame || (schema === relation.schema && name === relation.name)
        ? outboxTakerOf(topic, relation, sink)
        : [];
    });
    this.takers.set(oid, { basis: inspector.last, all });
    return all;
  }
}
