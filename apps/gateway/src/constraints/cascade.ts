import { isUtf8 } from 'node:buffer';
import { COMMANDS_MAX, TidelineError } from '#kernel';
import { parentKeyIn, type ConstrainedTopics, type Reference } from '#views';
import type { User } from '../access/user.js';
import type { Change, Changes } from './end-state.js';
import type { GuardedReads } from './guarded-reads.js';
import { entryName } from '../transactions/request-names.js';

/** A request while its constraints are checked. */
export interface Judged {
  readonly user: User;
  readonly topics: ConstrainedTopics;
  readonly reads: GuardedReads;
  readonly changes: Changes;
}

/** A field may hold a key as a number. */
const valuesOfKey = (key: string): (string | number)[] =>
  Number.isFinite(Number(key)) && String(Number(key)) === key ? [key, Number(key)] : [key];

const tooLarge = (user: User, { child, parent }: Reference): TidelineError => {
  const isKnown = user.mayKnow(child) && user.mayKnow(parent);
  const rows = isKnown
    ? `the rows of topic ${child} that belong to ${parent}`
    : 'the rows that belong to it, in a topic that this user may not see,';
  return new TidelineError(
    'request-too-large',
    `nothing is deleted, because a transaction has at most ${COMMANDS_MAX} writes: delete ${rows} first`,
    { details: { limit: COMMANDS_MAX, ...(isKnown && { topic: child }) } },
  );
};

/** Returns the entries that belong to these deleted ones, each with the index of the write that causes its deletion. */
const rowsOf = async (
  { user, reads, changes }: Judged,
  reference: Reference,
  deleted: readonly Change[],
  room: number,
): Promise<Change[]> => {
  const { child: topic, field } = reference;
  const causes = new Map(
    deleted.filter(({ key }) => isUtf8(key)).map(({ key, deletedAt }) => [key.toString(), deletedAt!]),
  );
  const own = [...changes.values()].filter((change) => change.topic === topic);
  const where = { [field]: [...causes.keys()].flatMap(valuesOfKey) };
  const { keys, areAll } = await reads.matches(topic, where, room + own.length);
  if (!areAll) throw tooLarge(user, reference);
  const deletion = (key: Buffer, index: number): Change => ({
    topic,
    key,
    index,
    exists: false,
    row: undefined,
    deletedAt: index,
  });
  const first = Math.min(...causes.values());
  // A row that the request writes behind its parent's deletion stays, and so needs the parent to be written again.
  const written = own.flatMap(({ key, index, row }) => {
    const parent = parentKeyIn(row, field);
    const cause = parent === null ? -1 : (causes.get(parent) ?? -1);
    return index < cause ? deletion(key, cause) : [];
  });
  return [...written, ...keys.filter((key) => !changes.has(entryName(topic, key))).map((key) => deletion(key, first))];
};

/**
 * Adds to `changes` the deletions of all rows that belong to the deleted entries, level by level, and returns those. The right to delete a
 * parent is enough, as in SQL.
 * @throws (rejects) TidelineError `request-too-large` if there are more than `room` · errors of a read
 */
export const cascade = async (judged: Judged, deleted: readonly Change[], room: number): Promise<Change[]> => {
  const { user, topics, changes } = judged;
  const all: Change[] = [];
  for (let level = deleted; level.length > 0;) {
    const start = all.length;
    const references = [...new Set(level.map(({ topic }) => topic))].flatMap((topic) => topics.get(topic)!.children);
    const found = await Promise.all(
      references.map((reference) =>
        rowsOf(
          judged,
          reference,
          level.filter(({ topic }) => topic === reference.parent),
          room,
        ),
      ),
    );
    for (const [i, rows] of found.entries()) {
      for (const row of rows) {
        const name = entryName(row.topic, row.key);
        if (changes.get(name)?.exists !== false) all.push(row);
        changes.set(name, row);
      }
      if (all.length > room) throw tooLarge(user, references[i]);
    }
    level = all.slice(start);
  }
  return all;
};
