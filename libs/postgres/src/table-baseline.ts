/**
 * PostgreSQL streams rows, but no migrations. A *baseline* is what the catalog said of a table when its topic was last known to agree with
 * it. Each inspection compares the catalog with the baseline. If the stream tells everything that has happened to the rows since then, the
 * fingerprint stays. Otherwise it changes, so that a table is copied again, and an outbox has a gap.
 *
 * The intake stores the baseline as JSON in its state. Release 0.5.0 keeps that member as it is, and reads only the fingerprint.
 */
import { createHash } from 'node:crypto';
import { zoneOf } from './local-times.js';
import type { CatalogTable, Column, TablePart } from './table-catalog.js';
import { usedColumnsOf } from './table-rows.js';
import type { DatabaseProblem } from './database-problem.js';
import type { TableShape } from './table-shapes.js';

/** The things that must not change at all, each with the reason that people are given. */
const CHANGES = {
  table: 'its table was replaced',
  publication: 'the publication was altered, or lacked its table for a while',
  logging: 'a partition of its table was unlogged',
  columns: 'its fields or their columns have changed',
  key: 'its key has changed',
} as const;

interface FormerColumns {
  readonly places: readonly (readonly number[])[];
  readonly layouts?: readonly (string | undefined)[];
  readonly until: number;
}

export interface Baseline {
  readonly fingerprint: string;
  readonly digests: Readonly<Record<keyof typeof CHANGES, string>>;
  /** The digest of the versions of the used columns. A new default changes it, and so does `ALTER COLUMN … TYPE … USING`. */
  readonly columnVersions: string;
  /** The `streamPlaceOf` each used column. */
  readonly places: readonly number[];
  /** The `layoutOf` the table's columns. */
  readonly layout?: string;
  /** The places and layouts from before other columns were dropped. Rows from before the position `until` may still have those. */
  readonly former?: FormerColumns | undefined;
  /** Before this position, a used column was altered, and so another column may have had its name for a while. */
  readonly alteredUntil?: number | undefined;
  readonly labelVersions: readonly string[];
  /** The parts by their oids. A part was empty at the position `since`, so the stream can have no earlier row of it. */
  readonly parts: Readonly<Record<number, readonly [link: string, file: number, since: number, toast: number]>>;
  readonly key: { readonly origin: string; readonly names: string; readonly numbers: string };
}

/** These facts can show that a difference from the baseline is harmless. */
export interface Evidence {
  /** The end of the log. After a restore, a stored `since` may be beyond it. */
  readonly position: number;
  /** The `since` of each new partition whose rows are all in the stream, by its oid. */
  readonly newParts: ReadonlyMap<number, number>;
  /** The id of the last streamed transaction that has truncated the table and left it empty. */
  readonly emptiedBy: string | undefined;
}

const hashOf = (value: unknown): string => createHash('sha256').update(JSON.stringify(value)).digest('base64url');
const digestOf = (value: unknown): string => hashOf(value).slice(0, 16);

/** Returns the number of columns before this one in a streamed row. Generated ones do not count, since not all streams have them. */
const streamPlaceOf = ({ columns }: CatalogTable, column: Column): number =>
  columns.filter(({ number, isGenerated }) => number < column.number && !isGenerated).length;

/** Returns what the topic's zone adds to a hash. A topic in UTC adds nothing, so it has the hashes that earlier releases have stored. */
const zonePartOf = ({ topic }: TableShape): string[] => (zoneOf(topic) === null ? [] : [topic.timeZone!]);

/** Returns the digest of these columns' names, in their order. The table's generated ones do not count here either. */
export const layoutOf = (table: CatalogTable, columns: readonly { readonly name: string }[]): string => {
  const generated = new Set(table.columns.filter(({ isGenerated }) => isGenerated).map(({ name }) => name));
  return digestOf(columns.map(({ name }) => name).filter((name) => !generated.has(name)));
};

/** The first fingerprint is the one that 0.5.0 computes, so that an upgrade neither copies a table nor reports a gap. */
const firstFingerprintOf = (shape: TableShape, table: CatalogTable): string => {
  const { kind, fields, keys } = shape.topic;
  const columns = usedColumnsOf(shape).map(({ number, name, type, labels }) => [number, name, type, labels]);
  const ofRows = [table.files, fields, columns, ...(keys === undefined ? [] : [keys]), ...zonePartOf(shape)];
  return hashOf([table.oid, table.membership, table.isFiltered, kind === 'table' ? ofRows : null]);
};

/** Returns the baseline of a topic that has none. Only the inserts of an outbox count, so its columns do not matter here. */
export const firstBaselineOf = (shape: TableShape, table: CatalogTable): Baseline => {
  const { topic, keys, keyIndex } = shape;
  const isTable = topic.kind === 'table';
  const used = isTable ? usedColumnsOf(shape) : [];
  return {
    fingerprint: firstFingerprintOf(shape, table),
    digests: {
      table: digestOf(table.oid),
      publication: digestOf([table.membership, table.publicationVersion]),
      logging: digestOf(table.parts.filter(({ isLogged }) => !isLogged).map(({ oid }) => oid)),
      columns: digestOf(
        isTable && [
          topic.fields,
          used.map(({ number, name, type, structure }) => [number, name, type, structure]),
          ...zonePartOf(shape),
        ],
      ),
      key: digestOf([keyIndex?.id, topic.keys]),
    },
    columnVersions: digestOf(used.map(({ version }) => version)),
    places: used.map((column) => streamPlaceOf(table, column)),
    layout: layoutOf(table, table.columns),
    labelVersions: [...new Set(used.flatMap(({ labelVersions }) => labelVersions))],
    parts: Object.fromEntries(table.parts.map(({ oid, link, file, toast }) => [oid, [link, file, 0, toast] as const])),
    key: {
      origin: topic.origin,
      names: keys.map(({ name }) => name).join(', '),
      numbers: keys.map(({ number }) => number).join(),
    },
  };
};

type Comparison = Readonly<Record<'before' | 'now', Baseline>>;

/** Whether a new file can mean that rows have come or gone unseen. Only a table that the publication names cannot be made unlogged. */
export const hasDoubtfulFiles = ({ kind, membership }: CatalogTable): boolean =>
  kind === 'p' || membership === 'implied';

/** Returns why a table's rows may have changed without a trace in the stream, or null. */
const changeOfRows = ({ before, now }: Comparison, table: CatalogTable, evidence: Evidence): string | null => {
  const labels = new Set(now.labelVersions);
  if (!before.labelVersions.every((each) => labels.has(each))) return 'a label of an enum was renamed';
  if (Object.entries(before.parts).some(([oid, [link]]) => now.parts[Number(oid)]?.[0] !== link))
    return 'a partition was dropped or detached';
  const changeOfPart = ({ oid, quoted, file, version, toast }: TablePart): string | null => {
    if (!(oid in before.parts))
      return evidence.newParts.has(oid) ? null : `the partition ${quoted} may have been attached with rows`;
    const [, formerFile, , formerToast] = before.parts[oid];
    if (formerFile === file || (version === evidence.emptiedBy && toast === formerToast)) return null;
    // The stream has no truncation of a single partition.
    const wasNeverUnlogged = toast !== 0 && toast === formerToast;
    if (table.kind === 'p' || (hasDoubtfulFiles(table) && !wasNeverUnlogged))
      return `${quoted} was truncated or rewritten`;
    return before.columnVersions === now.columnVersions ? null : 'a declared column was rewritten';
  };
  return table.parts.map(changeOfPart).find((change) => change !== null) ?? null;
};

/** Returns why the stream may lack inserts of an outbox, or null. To truncate or drop a partition is routine there. */
const changeOfInserts = ({ before }: Comparison, table: CatalogTable, { emptiedBy }: Evidence): string | null => {
  const doubtful = table.parts.find(({ oid, link, file, version, toast }) => {
    if (!(oid in before.parts)) return false;
    const [formerLink, formerFile, , formerToast] = before.parts[oid];
    const isRewritten = file !== formerFile && (toast === 0 ? version !== emptiedBy : toast !== formerToast);
    return link !== formerLink || (isRewritten && hasDoubtfulFiles(table));
  });
  return doubtful === undefined
    ? null
    : `${doubtful.quoted} was rewritten or attached again, so it may have been unlogged or detached for a while`;
};

/** The inspection that finds new places may have begun before their migration, so only the next one tells `until`. */
const formerOf = ({ before, now }: Comparison, position: number): Baseline['former'] =>
  before.places.join() === now.places.join()
    ? before.former && { ...before.former, until: Math.min(before.former.until, position) }
    : {
        places: [before.places, ...(before.former?.places ?? [])],
        layouts: [before.layout, ...(before.former?.layouts ?? [])],
        until: Number.MAX_SAFE_INTEGER,
      };

const alteredUntilOf = ({ before, now }: Comparison, position: number): number | undefined =>
  before.columnVersions === now.columnVersions
    ? before.alteredUntil && Math.min(before.alteredUntil, position)
    : Number.MAX_SAFE_INTEGER;

/** Returns the baseline that follows `before`, and the change that has given it a new fingerprint. `now` is the table's `firstBaselineOf`. */
export const nextBaselineOf = (
  { topic, table }: TableShape,
  comparison: Comparison,
  evidence: Evidence,
): { readonly baseline: Baseline; readonly change: string | null } => {
  const { before, now } = comparison;
  const changed = (Object.keys(CHANGES) as (keyof typeof CHANGES)[]).find(
    (each) => before.digests[each] !== now.digests[each],
  );
  const change = changed
    ? CHANGES[changed]
    : (topic.kind === 'table' ? changeOfRows : changeOfInserts)(comparison, table!, evidence);
  if (change !== null) return { baseline: { ...now, fingerprint: hashOf(before.fingerprint) }, change };
  const sinceOf = (oid: number): number =>
    oid in before.parts ? Math.min(before.parts[oid][2], evidence.position) : (evidence.newParts.get(oid) ?? 0);
  const parts = Object.fromEntries(
    table!.parts.map(({ oid, link, file, toast }) => [oid, [link, file, sinceOf(oid), toast] as const]),
  );
  return {
    baseline: {
      ...now,
      fingerprint: before.fingerprint,
      parts,
      former: formerOf(comparison, evidence.position),
      alteredUntil: alteredUntilOf(comparison, evidence.position),
    },
    change,
  };
};

/** A table that loses its key, perhaps only during a migration, must not silently give its entries the keys of some other unique index. */
export const rekeyingProblemOf = (
  { topic, keyIndex }: TableShape,
  { before, now }: Comparison,
): DatabaseProblem | null => {
  const [was, is] = [before.key, now.key];
  if (keyIndex?.isPrimary !== false || was.origin !== is.origin || was.names === is.names || was.numbers === is.numbers)
    return null;
  const detail = `table ${topic.origin} had the key (${was.names}), and its entries would now get the key (${is.names}). Give it a primary key, name a unique index of the former columns with REPLICA IDENTITY USING INDEX, or declare a topic of another name`;
  return { detail, sql: null };
};
