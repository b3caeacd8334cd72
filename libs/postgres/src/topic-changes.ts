import { exactJson, exactText, scalarText, type ChangeSink, type FollowedTopic, type SourceChange } from '#kernel';
import { OID } from './column-json.js';
import { tableNameOf } from './connection.js';
import type { PgoutputListener, Relation, StreamedTuple } from './pgoutput.js';
import { TableRows } from './table-rows.js';
import { columnOf, type TableShape } from './table-shapes.js';

/** Takes the rows of one relation for one topic. */
type RowTaker = (row: StreamedTuple | null, former: StreamedTuple | null, isInsert: boolean) => void;

const tableTakerOf = (
  { topic: { name: topic }, fields, keys }: TableShape,
  { columns }: Relation,
  sink: ChangeSink,
): RowTaker => {
  const placeOf = (wanted: { readonly name: string; readonly type: number }): number =>
    columns.findIndex(({ name, type }) => name === wanted.name && type === wanted.type);
  const places = { fields: fields.map(({ column }) => placeOf(column)), keys: keys.map(placeOf) };
  if ([...places.fields, ...places.keys].includes(-1)) return () => sink.miss(topic, 'its columns have changed');
  const rows = new TableRows(fields, places);
  return (row, former) => {
    // A former row has every large value, and a former key those of the key. Its other columns are null, which no large value is.
    if (row !== null && former !== null)
      for (let i = 0; i < row.length; i++) if (row[i] === undefined) row[i] = former[i] ?? undefined;
    const key = row && rows.keyOf(row);
    const formerKey = former === null ? key : rows.keyOf(former);
    if (formerKey === null || (row !== null && key === null)) return sink.miss(topic, 'its key has changed');
    // The new row comes first, since it may be completed from the former one.
    if (row !== null) sink.change({ topic, key, value: rows.updateOf(row, formerKey) });
    if (formerKey !== key) sink.change({ topic, key: formerKey, value: null });
  };
};

const outboxTakerOf = (
  { name: topic, fields, origin }: FollowedTopic,
  { columns }: Relation,
  sink: ChangeSink,
): RowTaker => {
  const [key, type, value] = fields.map((field) => columns.indexOf(columnOf(field, columns)!));
  return (row, _former, isInsert) => {
    if (!isInsert) return;
    if ([key, type, value].includes(-1))
      return sink.miss(topic, `table ${origin} lacked a column when a row was inserted`);
    const text = row![value] ?? 'null';
    const isBytes = columns[value].type === OID.bytea && text !== 'null';
    const json = isBytes ? Buffer.from(text.slice('\\x'.length), 'hex').toString() : text;
    sink.change({ topic, key: row![key] || null, type: row![type] ?? undefined, value: json });
  };
};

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

/** Turns the messages of a replication stream into the changes of topics. */
export class TopicChanges implements PgoutputListener {
  /** The stream has given all transactions before this position. */
  reached = 0;
  private isOpen = false;
  private readonly takers = new Map<number, RowTaker[]>();

  constructor(
    private readonly followed: { readonly topics: readonly FollowedTopic[]; readonly shapes: readonly TableShape[] },
    private readonly sink: ChangeSink,
    private readonly answerKeepalive: () => void,
  ) {}

  keepalive(end: number, wantsAnswer: boolean): void {
    if (!this.isOpen) this.commit(end);
    if (wantsAnswer) this.answerKeepalive();
  }

  begin(position: number, time: number): void {
    this.isOpen = true;
    this.sink.begin(position, time);
  }

  commit(end: number): void {
    this.isOpen = false;
    this.reached = Math.max(this.reached, end);
    this.sink.reach(end);
  }

  relation(relation: Relation): void {
    const takers = this.followed.shapes.flatMap((shape) => {
      const { topic, table, fingerprint } = shape;
      const isSame = table?.oid === relation.oid;
      if (topic.kind === 'table') return isSame && fingerprint !== null ? tableTakerOf(shape, relation, this.sink) : [];
      // The events of an outbox that was dropped since then still count.
      const { schema, name } = tableNameOf(topic.origin);
      return isSame || (schema === relation.schema && name === relation.name)
        ? outboxTakerOf(topic, relation, this.sink)
        : [];
    });
    this.takers.set(relation.oid, takers);
  }

  follows(oid: number): boolean {
    return (this.takers.get(oid)?.length ?? 0) > 0;
  }

  row(oid: number, row: StreamedTuple | null, former: StreamedTuple | null, isInsert: boolean): void {
    for (const take of this.takers.get(oid)!) take(row, former, isInsert);
  }

  truncate(oid: number): void {
    for (const { topic, table } of this.followed.shapes)
      if (topic.kind === 'table' && table?.oid === oid) this.sink.miss(topic.name, 'its table was truncated');
  }

  message(prefix: string, content: string, position: number | null): void {
    const topics = this.followed.topics.filter(({ kind, origin }) => kind === 'messages' && origin === prefix);
    // A message outside of a transaction counts as one. Its position is the end of its record, at which a commit may begin.
    if (position !== null) this.begin(position - 1, 0);
    if (content !== '') for (const { name } of topics) this.sink.change(eventOf(name, content));
    if (position !== null) this.commit(position);
  }
}
