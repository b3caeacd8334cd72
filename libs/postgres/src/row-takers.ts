import { parse as parseArray } from 'postgres-array';
import { exactJson, type ChangeSink, type FlawedRow, type FollowedTopic, type PartialRow } from '#kernel';
import { OID } from './column-json.js';
import type { Relation, StreamedTuple } from './pgoutput.js';
import { layoutOf } from './table-baseline.js';
import type { InspectedTable } from './table-inspector.js';
import { TableRows, isUnreadable, usedColumnsOf, whyUnreadable, type Tuple } from './table-rows.js';
import { columnOf, type TableShape } from './table-shapes.js';

/** An insert, an update or a deletion, as the stream gives it. */
export interface StreamedRow {
  readonly row: StreamedTuple | null;
  readonly former: StreamedTuple | null;
  readonly isInsert: boolean;
  /** The partition that has the row. The stream names it only with its first row, and again after it was altered. */
  readonly partition: Relation | null;
  readonly transaction: { readonly position: number; readonly xid: number };
}

/** Takes the rows of one relation for one topic. */
export interface RowTaker {
  readonly topic: string;
  /** False if only a new inspection can tell whether the relation's columns are those of the topic. */
  readonly isLayoutInspected: boolean;
  /** Returns what the last inspection does not explain about the row, or null. Such a row is not taken. */
  doubtOf(streamed: StreamedRow): string | null;
  take(streamed: StreamedRow): void;
}

export interface CurrentRow {
  readonly value: string;
  /** The texts of the `usedColumnsOf` its table. */
  readonly used: Tuple;
  /** The end of the log after the row was read. */
  readonly position: number;
}

export interface RowReader {
  /** Reads the row with this key, once queries see the transaction `xid`. Resolves with null if there is no such row. */
  currentRow(shape: TableShape, key: Tuple, xid: number): Promise<CurrentRow | FlawedRow | null>;
}

const logsKeys = ({ keys }: TableShape, { columns }: Relation): boolean =>
  keys.every((key) => columns.some(({ name, isIdentity }) => isIdentity && name === key.name));

/** The stream names its columns, but does not number them. So only its place shows that another column has had the name for a while. */
const hasColumns = (shape: TableShape, { columns }: Relation, allowed: readonly (readonly number[])[]): boolean => {
  const generated = new Set(shape.table!.columns.filter(({ isGenerated }) => isGenerated).map(({ name }) => name));
  return usedColumnsOf(shape).every((used, i) => {
    const index = columns.findIndex(({ name, type }) => name === used.name && type === used.type);
    const place = columns.slice(0, index).filter(({ name }) => !generated.has(name)).length;
    const known = allowed.map((places) => places[i]);
    return index >= 0 && place >= Math.min(...known) && place <= Math.max(...known);
  });
};

export class TableTaker implements RowTaker {
  readonly topic: string;
  readonly isLayoutInspected: boolean;
  private readonly rows: TableRows;
  private readonly hasKeys: boolean;
  /** The relation's columns are those of the topic in the transactions before this position. */
  private readonly hasColumnsUntil: number;
  /** Before this position, a dropped column and a borrowed name can make up for each other's effect on a place. */
  private readonly isAmbiguousUntil: number;
  private readonly enums: readonly {
    readonly place: number;
    readonly isArray: boolean;
    readonly labels: ReadonlySet<unknown>;
  }[];

  constructor(
    private readonly table: InspectedTable,
    relation: Relation,
    private readonly sink: ChangeSink,
    private readonly reader: RowReader,
  ) {
    const { shape } = table;
    this.topic = shape.topic.name;
    this.rows = new TableRows(
      shape,
      relation.columns.map(({ name }) => name),
    );
    const { places, layout, alteredUntil = 0, former = { places: [], until: 0 } } = table.baseline!;
    const streamedLayout = layoutOf(shape.table!, relation.columns);
    this.isLayoutInspected = streamedLayout === layout || former.layouts?.includes(streamedLayout) === true;
    this.isAmbiguousUntil = this.isLayoutInspected ? 0 : Math.min(former.until, alteredUntil);
    const formerUntil = hasColumns(shape, relation, [places, ...former.places]) ? former.until : 0;
    this.hasColumnsUntil = hasColumns(shape, relation, [places]) ? Infinity : formerUntil;
    this.hasKeys = shape.table!.kind === 'p' || logsKeys(shape, relation);
    this.enums = usedColumnsOf(shape).flatMap(({ labels, base }, i) =>
      labels === '' || base.element?.element
        ? []
        : {
            place: this.rows.places.used[i],
            isArray: base.element !== null,
            labels: new Set([null, ...(JSON.parse(labels) as string[])]),
          },
    );
  }

  /** A partition or a label can come and go between two inspections, and then only the stream shows that it has existed. */
  doubtOf({ row, partition, transaction }: StreamedRow): string | null {
    if (transaction.position >= this.hasColumnsUntil || transaction.position < this.isAmbiguousUntil)
      return 'its columns have changed';
    if (!this.hasKeys) return 'its replica identity has changed';
    if (partition !== null) {
      const since = this.table.baseline!.parts[partition.oid]?.[2] ?? Infinity;
      if (transaction.position < since) return `the partition ${partition.name} was dropped, detached or emptied`;
      if (!logsKeys(this.table.shape, partition))
        return `the replica identity of the partition ${partition.name} has changed`;
    }
    for (const { place, isArray, labels } of this.enums) {
      const text = row?.[place] ?? null;
      const isKnown =
        isArray && text !== null
          ? (parseArray(text) as unknown[]).flat(Infinity).every((each) => labels.has(each as string | null))
          : labels.has(text);
      if (!isKnown) return 'a label of an enum was renamed';
    }
    return null;
  }

  take({ row, former, transaction }: StreamedRow): void {
    const { topic, rows, sink } = this;
    // A former row has every large value, and a former key those of the key. Its other columns are null, which no large value is.
    if (row !== null && former !== null)
      for (let i = 0; i < row.length; i++) if (row[i] === undefined) row[i] = former[i] ?? undefined;
    const key = row && rows.keyOf(row);
    const formerKey = former === null ? key : rows.keyOf(former);
    if (formerKey === null || (row !== null && key === null)) return sink.miss(topic, 'its key has changed');
    // The new row comes first, since it may be completed from the former one.
    if (row !== null)
      sink.change({ topic, key, value: rows.flawOf(row) ?? this.valueOf(row, formerKey, transaction.xid) });
    if (formerKey !== key) sink.change({ topic, key: formerKey, value: null });
  }

  private valueOf(row: Tuple, formerKey: string, xid: number): string | PartialRow {
    const { rows } = this;
    if (rows.places.fields.every((place) => row[place] !== undefined)) return rows.valueOf(row);
    return {
      formerKey,
      length: row.reduce((sum, text) => sum + (text?.length ?? 0), 0),
      complete: (former) => rows.valueOf(row, exactJson(former) as Record<string, unknown>),
      readCurrent: async () => {
        const { shape } = this.table;
        const current = await this.reader.currentRow(
          shape,
          rows.places.keys.map((place) => row[place]),
          xid,
        );
        if (current === null || 'flaw' in current) return current;
        const isLater = rows.places.used.some((place, i) => row[place] !== undefined && row[place] !== current.used[i]);
        return { value: current.value, isLater, position: current.position };
      },
    };
  }
}

export const outboxTakerOf = (
  { name: topic, fields, origin }: FollowedTopic,
  { columns }: Relation,
  sink: ChangeSink,
): RowTaker => {
  const [key, type, value] = fields.map((field) => columns.indexOf(columnOf(field, columns)!));
  const take = ({ row, isInsert }: StreamedRow): void => {
    if (!isInsert) return;
    if ([key, type, value].includes(-1))
      return sink.miss(topic, `table ${origin} lacked a column when a row was inserted`);
    const text = row![value] ?? 'null';
    const unreadable = [row![key], row![type], text].find(isUnreadable);
    if (unreadable) return sink.miss(topic, `a row of table ${origin} had ${whyUnreadable(unreadable)}`);
    const isBytes = columns[value].type === OID.bytea && text !== 'null';
    const json = isBytes ? Buffer.from(text.slice('\\x'.length), 'hex').toString() : text;
    sink.change({ topic, key: row![key] || null, type: row![type] ?? undefined, value: json });
  };
  return { topic, isLayoutInspected: true, doubtOf: () => null, take };
};
