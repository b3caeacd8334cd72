import { ConcurrencyLimit, TidelineError } from '#kernel';
import type { Entry } from '#maps';
import { LINEARIZABLE } from '#view-reads';
import { QueryMatcher, parentKeyIn, referencesBelow, rowReaderOf } from '#views';
import type { DeclaredTopics, Query, Reference } from '#views';
import { SYSTEM_USER } from '../access/user.js';
import type { ReadPath } from '../service/reads/read-path.js';
import { entryName } from '../transactions/request-names.js';

const READS_AT_ONCE = 256;
/** The most rows that one decision reads. A round can check about as many. */
export const ROWS_MAX = 20_000;

/** The entries that a deletion begins with. */
export interface DeletionTarget {
  readonly topic: string;
  readonly query: Query;
}

export interface RowName {
  readonly topic: string;
  readonly key: Buffer;
}

/** A stored row, with what a deletion needs to know of it. */
export interface ReadRow extends RowName, Pick<Entry, 'offset'> {
  readonly isMatch: boolean;
  /** The entry that each of its fields names, for the references that the deletion follows. */
  readonly parents: ReadonlyMap<Reference, RowName>;
}

export interface DoomedRow extends ReadRow {
  /** The reference through which the row is deleted, or null if it matches the query itself. */
  readonly reference: Reference | null;
}

export const nameOfRow = ({ topic, key }: RowName): string => entryName(topic, key);

/**
 * Decides whether a deletion takes given rows along. A row is *doomed* if it matches the query, or if it names a doomed row in a field with
 * `onDelete: 'delete'`. The decision goes from the rows up to their parents, so it needs no list of all that is deleted. Each row is read once.
 */
export class DoomedRows {
  private readonly rows = new Map<string, Promise<ReadRow | null>>();
  private readonly limit = new ConcurrencyLimit(READS_AT_ONCE);
  private readonly references: readonly Reference[];
  private readonly matcher: QueryMatcher;

  constructor(
    private readonly parts: { readonly reads: Pick<ReadPath, 'get'>; readonly declared: DeclaredTopics },
    private readonly target: DeletionTarget,
  ) {
    this.references = referencesBelow(parts.declared.constrained, target.topic);
    this.matcher = QueryMatcher.of(target.query);
  }

  /** Resolves with null if there is no such entry. @throws (rejects) errors of a read */
  read(name: RowName): Promise<ReadRow | null> {
    const row = this.rows.get(nameOfRow(name)) ?? this.limit.take(() => this.stored(name));
    this.rows.set(nameOfRow(name), row);
    return row;
  }

  /** Takes these rows as they were read earlier, unless they have been read here. The caller must check that they are unchanged. */
  assume(rows: Iterable<ReadRow>): void {
    for (const row of rows) if (!this.rows.has(nameOfRow(row))) this.rows.set(nameOfRow(row), Promise.resolve(row));
  }

  /**
   * Returns the doomed ones among these rows and all rows above them, by their names. The answer stays true while none of those changes.
   * The search ends below the names that are `known` to be doomed.
   * @throws (rejects) TidelineError `request-too-large` · errors of a read
   */
  async among(given: readonly RowName[], known?: { has(name: string): boolean }): Promise<Map<string, DoomedRow>> {
    const doomed = new Map<string, DoomedRow>();
    const children = new Map<string, DoomedRow[]>();
    const seen = new Set<string>();
    for (let level = given; level.length > 0;) {
      const unseen = level.filter((name) => seen.size < seen.add(nameOfRow(name)).size);
      if (seen.size > ROWS_MAX) throw tooDeep();
      const above: RowName[] = [];
      for (const row of await Promise.all(unseen.map((name) => this.read(name)))) {
        if (row?.isMatch) doomed.set(nameOfRow(row), { ...row, reference: null });
        if (row === null || row.isMatch) continue;
        for (const [reference, parent] of row.parents) {
          if (reference.onDelete !== 'delete') continue;
          const child = { ...row, reference };
          if (known?.has(nameOfRow(parent)) === true) {
            doomed.set(nameOfRow(row), child);
            break;
          }
          if (!children.get(nameOfRow(parent))?.push(child)) children.set(nameOfRow(parent), [child]);
          above.push(parent);
        }
      }
      level = above;
    }
    for (const name of doomed.keys())
      for (const child of children.get(name) ?? [])
        if (!doomed.has(nameOfRow(child))) doomed.set(nameOfRow(child), child);
    return doomed;
  }

  private async stored({ topic, key }: RowName): Promise<ReadRow | null> {
    const { reads, declared } = this.parts;
    const { entry } = await reads.get(SYSTEM_USER, topic, key, LINEARIZABLE);
    if (entry === null) return null;
    const row = rowReaderOf(declared.byName.get(topic))(key, entry.value.toString());
    const parents = new Map<Reference, RowName>();
    for (const reference of this.references) {
      const parent = reference.child === topic ? parentKeyIn(row, reference.field) : null;
      if (parent !== null) parents.set(reference, { topic: reference.parent, key: Buffer.from(parent) });
    }
    const isMatch = topic === this.target.topic && this.matcher.placeOf(key.toString('latin1'), row) !== null;
    return { topic, key, offset: entry.offset, isMatch, parents };
  }
}

export const tooDeep = (): TidelineError =>
  new TidelineError(
    'request-too-large',
    `a row is more than ${ROWS_MAX} parents away from the entry that is deleted: delete the far end of that chain first`,
    { details: { limit: ROWS_MAX } },
  );
