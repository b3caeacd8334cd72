import { isUtf8 } from 'node:buffer';
import { TidelineError } from '#kernel';
import type { PagedEntry } from '#maps';
import {
  QueryMatcher,
  namingWhere,
  parentKeyIn,
  queryOf,
  rowReaderOf,
  type DeclaredTopics,
  type Reference,
} from '#views';
import type { ReadPath } from '../service/reads/read-path.js';
import { ROWS_MAX, tooDeep, DoomedRows, nameOfRow, type DeletionTarget, type RowName } from './doomed-rows.js';
import { isMissingTopic } from './guarded-reads.js';
import { matchingPages } from './matching-pages.js';

/** The most rows that wait for the rows below them, and the most finished rows that are remembered. */
export const WALKED_ROWS_MAX = 250_000;

export interface DeletionWalkParts {
  readonly reads: Pick<ReadPath, 'get' | 'scan'>;
  readonly declared: DeclaredTopics;
}

/** A row that a deletion reaches. `reference` tells how and with which action, and is null for a match of the query. */
export interface WalkedRow extends RowName {
  readonly reference: Reference | null;
  /** Present if the action is `null`. */
  readonly value?: Buffer;
}

/** A row that is deleted, while it waits for the rows below it. The edges are those within its own topic. */
interface Waiting {
  readonly row: WalkedRow;
  /** The rows of its topic that a step must read to see that the row is doomed: itself and those above it, up to a match of the query. */
  readonly chainRows: number;
  isExplored: boolean;
  readonly children: Set<Waiting>;
  readonly parents: Waiting[];
}

/** A row as a page has it. */
interface Met extends WalkedRow {
  /** The key that the row names, if that is of its own topic. */
  readonly parent?: string | null;
  /** Whether the row is deleted only because that parent is. */
  readonly followsParent?: boolean;
}

/**
 * Goes through all rows that a deletion reaches, and gives them in an order in which they can be deleted: each row comes before the
 * entries that it names. The walk goes depth first, by pages, and so holds only the pages on its way down.
 *
 * A topic can name only earlier topics and itself, so only the rows of one topic can meet again on that way. Among those, a row waits
 * until its children are given. Rows that name each other in a circle are given as one group.
 *
 * The walk reads at many moments and guards nothing, so a caller that writes has to check each row again.
 */
export class DeletionWalk {
  private readonly waiting = new Map<string, Waiting>();
  private readonly finished = new Set<string>();

  constructor(
    private readonly parts: DeletionWalkParts,
    /** `check` is called for each page, and ends the walk if it throws. */
    private readonly target: DeletionTarget & { check?(): void },
    /** Takes rows that must be deleted together, or one row with another action. The walk ends if it throws. */
    private readonly take: (group: readonly WalkedRow[]) => void | Promise<void>,
  ) {}

  /** @throws (rejects) what `take` throws · TidelineError `request-too-large` · errors of a read */
  async run(): Promise<void> {
    const { topic } = this.target;
    for await (const page of matchingPages(this.parts, this.target, false))
      await this.enter(
        topic,
        page.map(({ key }) => ({ topic, key, reference: null })),
      );
  }

  /** Walks rows of a topic in which no row is waiting, and leaves none waiting there. */
  private async enter(topic: string, rows: readonly Met[]): Promise<void> {
    await this.descend(topic, rows);
    const left = [...this.waiting.values()].filter(({ row }) => row.topic === topic);
    for (const each of left.toReversed()) {
      if (!this.waiting.has(nameOfRow(each.row))) continue;
      const group = new Set([each]);
      for (const { children } of group) for (const child of children) group.add(child);
      await this.give([...group]);
    }
  }

  private async descend(topic: string, rows: readonly Met[]): Promise<void> {
    this.target.check?.();
    const fresh = rows.flatMap((row) => this.meet(row));
    if (this.waiting.size > WALKED_ROWS_MAX) throw tooEntangled();
    const keys = fresh.flatMap(({ row: { key } }) => (isUtf8(key) ? key.toString() : []));
    if (keys.length > 0) for (const reference of this.referencesTo(topic)) await this.follow(reference, keys);
    for (const each of fresh) each.isExplored = true;
    const ready = fresh.filter(({ children }) => children.size === 0);
    for (const each of ready) ready.push(...(await this.give([each])));
  }

  /** Returns the row if it is new. */
  private meet({ parent: parentKey = null, followsParent = false, ...row }: Met): Waiting[] {
    const name = nameOfRow(row);
    if (this.finished.has(name)) return [];
    const known = this.waiting.get(name);
    const parent =
      parentKey === null ? undefined : this.waiting.get(nameOfRow({ topic: row.topic, key: Buffer.from(parentKey) }));
    const chainRows = 1 + (followsParent ? (parent?.chainRows ?? 0) : 0);
    const own = known ?? { row, chainRows, isExplored: false, children: new Set<Waiting>(), parents: [] };
    // No step could take this row, and each attempt would read the whole chain again.
    if (own.chainRows > ROWS_MAX) throw tooDeep();
    this.waiting.set(name, own);
    if (parent !== undefined && parent !== own && !parent.children.has(own)) {
      parent.children.add(own);
      own.parents.push(parent);
    }
    return known === undefined ? [own] : [];
  }

  /** Returns the rows that have waited only for these. */
  private async give(group: readonly Waiting[]): Promise<Waiting[]> {
    if (this.finished.size > WALKED_ROWS_MAX) this.finished.clear();
    for (const { row } of group) {
      this.waiting.delete(nameOfRow(row));
      this.finished.add(nameOfRow(row));
    }
    await this.take(group.map(({ row }) => row));
    return group.flatMap((each) =>
      each.parents.filter(({ children, isExplored }) => children.delete(each) && children.size === 0 && isExplored),
    );
  }

  private async follow(reference: Reference, parents: readonly string[]): Promise<void> {
    const { child: topic, field, onDelete } = reference;
    const isOwn = topic === reference.parent;
    const readRow = rowReaderOf(this.parts.declared.byName.get(topic));
    for await (const page of this.pagesOf(reference, parents)) {
      const doomed = onDelete === 'delete' ? null : await this.doomedIn(topic, page);
      const below: Met[] = [];
      for (const { key, value } of page) {
        const through = doomed === null ? reference : doomed.get(nameOfRow({ topic, key }))?.reference;
        if (through === undefined) await this.take([{ topic, key, reference, value }]);
        // A doomed row with `null` may outlast its parent, and the walk comes to it on another way.
        else if (onDelete !== 'null') {
          const row = isOwn ? readRow(key, value.toString()) : undefined;
          const followsParent = isOwn && onDelete === 'delete' && !this.isMatch({ topic, key }, row);
          below.push({ topic, key, reference: through, parent: isOwn ? parentKeyIn(row, field) : null, followsParent });
        }
      }
      await (isOwn ? this.descend(topic, below) : this.enter(topic, below));
    }
  }

  private isMatch({ topic, key }: RowName, row: unknown): boolean {
    const { target } = this;
    return topic === target.topic && QueryMatcher.of(target.query).placeOf(key.toString('latin1'), row) !== null;
  }

  private async *pagesOf(reference: Reference, parents: readonly string[]): AsyncGenerator<readonly PagedEntry[]> {
    const { child: topic, field, parent, onDelete } = reference;
    const query = queryOf({ where: namingWhere(field, parents) });
    try {
      yield* matchingPages(this.parts, { topic, query }, topic === parent || onDelete === 'null');
    } catch (error) {
      if (!isMissingTopic(error)) throw error;
    }
  }

  private async doomedIn(topic: string, page: readonly PagedEntry[]): ReturnType<DoomedRows['among']> {
    const { parents } = this.parts.declared.constrained.get(topic)!;
    if (topic !== this.target.topic && parents.every(({ onDelete }) => onDelete !== 'delete')) return new Map();
    const rows = page.map(({ key }) => ({ topic, key }));
    return await new DoomedRows(this.parts, this.target).among(rows, this.waiting);
  }

  /** The lowest topics come first. Their rows are then gone before a step could set their fields to null in vain. */
  private referencesTo(name: string): Reference[] {
    const childrenOf = (topic: string): readonly Reference[] =>
      this.parts.declared.constrained.get(topic)?.children ?? [];
    const topicsFrom = (topic: string): number => {
      const found = new Set([topic]);
      for (const each of found) for (const { child } of childrenOf(each)) found.add(child);
      return found.size;
    };
    return childrenOf(name).toSorted((a, b) => topicsFrom(a.child) - topicsFrom(b.child));
  }
}

const tooEntangled = (): TidelineError =>
  new TidelineError(
    'request-too-large',
    `more than ${WALKED_ROWS_MAX} rows of one topic name each other in chains: delete the far ends of those chains first`,
    { details: { limit: WALKED_ROWS_MAX } },
  );
