import type { DependentRows } from '#api';
import { TidelineError } from '#kernel';
import type { OnDelete, Reference } from '#views';
import type { User } from '../access/user.js';

const SHOWN_CHARS_MAX = 128;
const DETAIL_CHARS_MAX = 1024;

/** A row that a deletion reaches. It is an entry of `reference.child`, and names a deleted entry in `reference.field`. */
export interface Dependent {
  readonly reference: Reference;
  readonly key: Buffer;
}

/**
 * Returns the error of a deletion that a row stands against, by `onDelete: 'refuse'` or because its field cannot become null. The code is
 * one that clients of 0.5.0 know: the deletion would leave the row without its parent.
 */
export const refusalFor = (
  user: User,
  { reference, key }: { readonly reference: Reference; readonly key: Buffer | null },
): TidelineError => {
  const { child: topic, field, parent, onDelete } = reference;
  const isKnown = user.mayKnow(topic);
  const isRead = key !== null && user.mayReadKey(topic, key);
  const row = isRead ? `key ${JSON.stringify(key.toString().slice(0, SHOWN_CHARS_MAX))}` : 'a row';
  const entry = `an entry${user.mayKnow(parent) ? ` of topic ${parent}` : ''} that would be deleted`;
  const naming = isKnown
    ? `${row} of topic ${topic} names ${entry}, and its field ${field}`
    : `a row of a topic that this user may not see names ${entry}, and its field`;
  const why = onDelete === 'refuse' ? "has onDelete: 'refuse'" : "cannot become null under the topic's declaration";
  const named = { ...(isKnown && { topic, field }), ...(isRead && { key: key.toString().slice(0, DETAIL_CHARS_MAX) }) };
  return new TidelineError(
    'missing-parent',
    `the deletion is refused: ${naming} ${why}. Delete or change that row first`,
    {
      details: { ...named, onDelete },
    },
  );
};

/** Counts the rows that a deletion reaches, as one user may know them. */
export class DependentCounts {
  private readonly readable = new Map<Reference, number>();
  private readonly withheld = new Set<OnDelete>();

  constructor(private readonly user: User) {}

  add({ reference, key }: Dependent): void {
    if (this.user.mayReadKey(reference.child, key))
      this.readable.set(reference, (this.readable.get(reference) ?? 0) + 1);
    else this.withheld.add(reference.onDelete);
  }

  /** All rows that the user may not read share one item for each action, which has neither names nor a number. */
  get list(): DependentRows[] {
    const named = Array.from(this.readable, ([{ child, field, onDelete }, rows]) => ({
      topic: child,
      field,
      onDelete,
      rows,
    }));
    named.sort((a, b) => (`${a.topic} ${a.field}` < `${b.topic} ${b.field}` ? -1 : 1));
    return [
      ...named,
      ...[...this.withheld].sort().map((onDelete) => ({ topic: null, field: null, onDelete, rows: null })),
    ];
  }
}
