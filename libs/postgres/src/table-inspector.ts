import { isDeepStrictEqual } from 'node:util';
import type { FollowedTopic, Inspection, SessionTopic } from '#kernel';
import { STAMP, watchedOf } from './catalog-stamp.js';
import type { PostgresConnection } from './connection.js';
import { textOfProblems } from './database-problem.js';
import { lsnOf } from './pgoutput.js';
import type { Publication } from './publication.js';
import {
  firstBaselineOf,
  hasDoubtfulFiles,
  nextBaselineOf,
  rekeyingProblemOf,
  type Baseline,
} from './table-baseline.js';
import type { TablePart } from './table-catalog.js';
import type { TableShape } from './table-shapes.js';

const NOW = `select pg_current_wal_insert_lsn() as position, ${STAMP} stamp`;

/**
 * The tables that were created as partitions, and have never been detached, truncated or rewritten. Attaching and detaching write the
 * catalog's row of every column. So such a table has a column whose row is still from its creation: from the command that made the system
 * columns, or from the one that stored the column's default before the link to the parent existed.
 */
const BORN_AS_PARTITIONS = `
  select c.oid from pg_class c join pg_inherits link on inhrelid = c.oid where c.oid = any($1) and relfilenode in (0, c.oid) and exists (
    select from pg_attribute own join pg_attribute sys using (attrelid) left join pg_attrdef d on (adrelid, adnum) = (attrelid, own.attnum)
    where attrelid = c.oid and own.attinhcount > 0 and sys.attname = 'ctid' and own.xmin = sys.xmin and own.xmin = link.xmin
      and (own.cmin = sys.cmin or own.cmin = d.cmin and own.cmin::text::int8 < link.cmin::text::int8))`;

const EMPTY = 'select oid from unnest($1::oid[]) oid where pg_relation_size(oid) = 0';

const OF_MESSAGES: Inspection = { fingerprint: 'messages', problem: null, rowsEstimate: null };

export interface InspectedTable {
  readonly shape: TableShape;
  /** Null if the table is not published, or if its rows cannot be followed. */
  readonly baseline: Baseline | null;
}

/** The result of one look at the catalog. */
export interface Inspected {
  readonly tables: readonly InspectedTable[];
  /** The end of the log before that look. */
  readonly position: number;
  /** The values of the stamp's query, and its result before that look; null if it was asked with other values. */
  readonly watched: readonly unknown[];
  readonly stamp: string | null;
}

/** Inspects the tables of a session, and carries each topic's baseline from one inspection to the next. */
export class TableInspector {
  last: Inspected = { tables: [], position: 0, watched: [], stamp: null };
  /** The `emptiedBy` of each table by its oid, which the stream keeps up to date. */
  readonly emptiedBy = new Map<number, string>();
  readonly topics: readonly FollowedTopic[];
  /** Waits for the session's stream, once there is one. */
  untilStreamed: (() => Promise<void>) | null = null;

  constructor(
    private readonly connection: PostgresConnection,
    private readonly publication: Publication,
    private readonly stored: readonly SessionTopic[],
  ) {
    this.topics = stored.map(({ follows }) => follows);
  }

  tableOf(topic: string): InspectedTable | undefined {
    return this.last.tables.find(({ shape }) => shape.topic.name === topic);
  }

  async inspect(): Promise<ReadonlyMap<string, Inspection>> {
    const { connection, publication, topics, last } = this;
    const asked = watchedOf(
      publication.name,
      topics,
      last.tables.map(({ shape }) => shape),
    );
    // The stamp is older than the shapes, so the next default read finds a change between the two.
    const [now] = await connection.rows(NOW, asked, 'now');
    const position = lsnOf(now['position']!);
    const shapes = await publication.follow(topics);
    const compared = await Promise.all(shapes.map((shape) => this.compare(shape, position)));
    const watched = watchedOf(publication.name, topics, shapes);
    this.last = { tables: compared, position, watched, stamp: isDeepStrictEqual(asked, watched) ? now['stamp'] : null };
    const inspections = new Map(topics.map(({ name }) => [name, OF_MESSAGES]));
    for (const { shape, baseline, change } of compared)
      inspections.set(shape.topic.name, {
        fingerprint: baseline?.fingerprint ?? null,
        baseline,
        change,
        problem: textOfProblems(shape.problems) || null,
        rowsEstimate: shape.topic.kind === 'table' ? (shape.table?.rowsEstimate ?? null) : null,
      });
    return inspections;
  }

  /** Compares a shape, which was read after this position, with its topic's baseline. It changes nothing. */
  async compare(shape: TableShape, position: number): Promise<InspectedTable & { readonly change: string | null }> {
    const { topic, table, problems } = shape;
    const unfollowed = { shape, baseline: null, change: null };
    if (table === null || table.membership === null || (topic.kind === 'table' && problems.length > 0))
      return unfollowed;
    const [last, stored] = [this.tableOf(topic.name), this.stored.find(({ follows }) => follows === topic)!];
    const before = last?.baseline ?? (stored.baseline as Baseline | undefined);
    const now = firstBaselineOf(shape, table);
    const problem = before && rekeyingProblemOf(shape, { before, now });
    if (problem) return { ...unfollowed, shape: { ...shape, problems: [problem] } };
    // A stored baseline with another fingerprint is outdated: the topic awaits a copy, or a node of 0.5.0 has made one.
    if (!before || (!last?.baseline && before.fingerprint !== stored.fingerprint))
      return { shape, baseline: now, change: null };
    // A new file may come from a truncation that the stream is about to give.
    const isUnexplained = ({ oid, file, version }: TablePart): boolean =>
      file !== (before.parts[oid]?.[1] ?? file) && version !== this.emptiedBy.get(table.oid);
    if (hasDoubtfulFiles(table) && table.parts.some(isUnexplained)) await this.untilStreamed?.();
    const added = table.parts.filter(({ oid }) => topic.kind === 'table' && !(oid in before.parts));
    const evidence = {
      position,
      newParts: await this.streamedAmong(added),
      emptiedBy: this.emptiedBy.get(table.oid),
    };
    return { shape, ...nextBaselineOf(shape, { before, now }, evidence) };
  }

  /** Returns `Evidence.newParts`. All rows of a partition are in the stream if it is still empty, or has never been a table of its own. */
  private async streamedAmong(added: readonly TablePart[]): Promise<Map<number, number>> {
    if (added.length === 0) return new Map();
    const oidsOf = async (sql: string): Promise<number[]> =>
      (await this.connection.rows(sql, [added.map(({ oid }) => oid)])).map(({ oid }) => Number(oid));
    const born = await oidsOf(BORN_AS_PARTITIONS);
    // The inspection may have begun before the commit that has created, filled and truncated a partition. This position is after it.
    const [now] = await this.connection.rows('select pg_current_wal_insert_lsn() as position');
    const position = lsnOf(now['position']!);
    // The size needs a lock. If a migration holds that, the partition may have rows.
    const empty = await oidsOf(EMPTY).catch(() => []);
    const hasAttachedParent = added.some(({ oid, isLeaf }) => !isLeaf && !born.includes(oid));
    return new Map([
      ...(hasAttachedParent ? [] : born).map((oid) => [oid, 0] as const),
      ...empty.map((oid) => [oid, position] as const),
    ]);
  }
}
