import { createHash } from 'node:crypto';
import { confidential, type FollowedTopic } from '#kernel';
import { FILTER_THROWS, ROW_IS_UNFIT } from '#views';

/** The state names this many rows of a topic. Further ones are found by a copy, once those are mended. */
const LISTED_MAX = 100;
const SHOWN_MAX = 3;

/** The rows of a table that its topic lacks, as the intake's state has them. */
export interface LeftOut {
  /** The limits and the schema under which they were left out. Under others, a copy tries them again. */
  readonly basis: string;
  /** Each row's partition and reason, by the hash of its key, since a key may be too long to store. */
  readonly rows: Record<string, readonly [partition: number, reason: string]>;
  hasMore: boolean;
}

const idOf = (key: string): string => createHash('sha256').update(key).digest('base64url').slice(0, 22);

const remedyOf = (reason: string): string => {
  if (reason.startsWith(ROW_IS_UNFIT))
    return "Mend the topic's schema so that it takes such a row, unless the row is wrong";
  if (reason.startsWith(FILTER_THROWS))
    return 'Mend postgres.where so that it returns for such a row, unless the row is wrong';
  return 'Update or delete such a row in PostgreSQL';
};

/** Keeps the list of a topic's left-out rows, so that the status reports them until they are mended, also after a restart. */
export class LeftOutRows {
  /** Whether the list has changed since `takeChange`. */
  private hasChanged = false;
  /** The value of `listedLack` at the end of the last round of appends. */
  private appendedLack: string | null = null;

  constructor(
    private readonly stored: { readonly follows: FollowedTopic; leftOut?: LeftOut | undefined },
    private readonly basis: string,
  ) {}

  get isEmpty(): boolean {
    return this.stored.leftOut === undefined;
  }

  /** Whether only a copy can tell which rows are still left out. */
  get needsCopy(): boolean {
    const { leftOut } = this.stored;
    return leftOut !== undefined && (leftOut.basis !== this.basis || Object.keys(leftOut.rows).length === 0);
  }

  /** The text for the status, which names the first rows with their remedies; null if no row is left out. */
  get report(): string | null {
    return this.textOf((rows) => rows);
  }

  /** The text for a reader of the topic. A mended row leaves the list before the topic's log has it, and counts until then. */
  get lack(): string | null {
    return this.listedLack ?? this.appendedLack;
  }

  /** The reasons name columns, and the reader may have the right to a derived view alone. */
  private get listedLack(): string | null {
    return this.textOf((rows) => confidential([this.stored.follows.name], rows));
  }

  private textOf(marked: (rows: string) => string): string | null {
    if (this.stored.leftOut === undefined) return null;
    const { rows, hasMore } = this.stored.leftOut;
    const reasons = Object.values(rows).map(([, reason]) => reason);
    if (reasons.length === 0) return null;
    const { name, origin } = this.stored.follows;
    const count = `${hasMore ? 'at least ' : ''}${reasons.length} ${reasons.length === 1 ? 'row' : 'rows'}`;
    const shown = reasons.slice(0, SHOWN_MAX);
    const remedies = [...new Set(shown.map(remedyOf))].join('. ');
    return `topic ${name} leaves out ${count} of its table ${marked(`${origin}: ${shown.join('; ')}`)}. ${remedies}`;
  }

  /** Notes that the topic's log has all records so far. */
  appended(): void {
    this.appendedLack = this.listedLack;
  }

  add(key: string, partition: number, reason: string): void {
    const leftOut = (this.stored.leftOut ??= { basis: this.basis, rows: {}, hasMore: false });
    const id = idOf(key);
    const isListed = id in leftOut.rows || Object.keys(leftOut.rows).length < LISTED_MAX;
    this.hasChanged ||= isListed || !leftOut.hasMore;
    if (isListed) leftOut.rows[id] = [partition, reason];
    else leftOut.hasMore = true;
  }

  delete(key: string): void {
    if (!this.isEmpty) this.deleteId(idOf(key));
  }

  /** Forgets the rows of these partitions, or all rows. */
  clear(partitions?: readonly number[]): void {
    for (const [id, [partition]] of Object.entries(this.stored.leftOut?.rows ?? {}))
      if (partitions?.includes(partition) ?? true) this.deleteId(id);
    if (partitions === undefined) this.stored.leftOut = undefined;
  }

  /** Returns whether the state has to be saved. */
  takeChange(): boolean {
    const { hasChanged } = this;
    this.hasChanged = false;
    return hasChanged;
  }

  private deleteId(id: string): void {
    const { rows, hasMore } = this.stored.leftOut!;
    if (!(id in rows)) return;
    delete rows[id];
    this.hasChanged = true;
    if (!hasMore && Object.keys(rows).length === 0) this.stored.leftOut = undefined;
  }
}
