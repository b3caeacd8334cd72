import { KEY_BYTES_MAX, TidelineError, isHiddenKey, type ErrorCode } from '#kernel';
import type { Entry } from '#maps';
import {
  concernedValuesOf,
  formOfValues,
  heldFormIn,
  parentKeyIn,
  rowReaderOf,
  valuesIn,
  type FieldValue,
  type Query,
  type Reference,
  type Unique,
} from '#views';
import type { Judged } from './cascade.js';
import type { Change } from './end-state.js';
import { isMissingTopic } from './guarded-reads.js';
import { entryName } from '../transactions/request-names.js';

/** The most other holders of a request's values that one attempt reads. */
export const HOLDERS_MAX = 100;
const SHOWN_CHARS_MAX = 128;
const DETAIL_CHARS_MAX = 1024;

/** A write that breaks a constraint. */
export interface Violation {
  readonly index: number;
  readonly error: TidelineError;
  /** True if only another write of the request stands in the way. That one may be refused itself. */
  readonly isWithinRequest?: boolean;
}

/** A row's values in the fields of one `unique`. */
interface Claim {
  readonly change: Change;
  readonly values: readonly FieldValue[];
  readonly form: string;
  readonly isNew: boolean;
}

/** A row's field that names a key of a parent topic. */
interface Naming extends Reference {
  readonly change: Change;
  readonly key: string;
}

const shown = (key: Buffer | string): string => JSON.stringify(key.toString().slice(0, SHOWN_CHARS_MAX));
const detailOf = (key: Buffer): string => key.toString().slice(0, DETAIL_CHARS_MAX);

const violationOf = (
  code: ErrorCode,
  { topic, key, index }: Change,
  { field, problem, ...details }: { readonly field: string; readonly problem: string; readonly [more: string]: string },
): Violation => ({
  index,
  error: new TidelineError(code, `topic ${topic}, key ${shown(key)}, field ${field}: ${problem}`, {
    details: { topic, key: detailOf(key), field, ...details },
  }),
});

const hasParent = async ({ reads, changes }: Judged, topic: string, key: Buffer): Promise<boolean> => {
  if (key.length > KEY_BYTES_MAX || isHiddenKey(key)) return false;
  const own = changes.get(entryName(topic, key));
  if (own !== undefined) return own.exists;
  try {
    const { entry } = await reads.get(topic, key);
    reads.guardPresence(topic, key, entry);
    return entry !== null;
  } catch (error) {
    if (isMissingTopic(error)) return false;
    throw error;
  }
};

export const missingParent = async (judged: Judged, { change, field, parent, key }: Naming): Promise<Violation[]> => {
  if (await hasParent(judged, parent, Buffer.from(key))) return [];
  const problem = `${judged.user.mayKnow(parent) ? `topic ${parent}` : 'the parent topic'} has no key ${shown(key)}`;
  return [violationOf('missing-parent', change, { field, problem })];
};

/**
 * Judges a row that names a parent beyond its writer's rights. It never reads that parent, so no answer tells whether the key exists.
 * The row may only keep the parent that it has already. A deletion of that parent would change the row, so a guard on the row is enough.
 */
export const foreignParent = async (judged: Judged, { change, field, parent, key }: Naming): Promise<Violation[]> => {
  const { user, topics, reads, changes } = judged;
  const { topic } = change;
  // A writer that may not read the row could otherwise guess its parent.
  const { entry } = user.mayReadKey(topic, change.key) ? await reads.get(topic, change.key) : { entry: null };
  const stored = entry && rowReaderOf(topics.get(topic)!.declared)(change.key, entry.value.toString());
  if (parentKeyIn(stored, field) === key && changes.get(entryName(parent, Buffer.from(key)))?.exists !== false) {
    reads.guardOffset(topic, change.key, entry);
    return [];
  }
  const problem = `user ${user.name} may name only those keys of topic ${parent} that it may read or write, and not ${shown(key)}`;
  return [violationOf('missing-parent', change, { field, problem })];
};

/** Returns conditions that select the holders of these values. They are few, since the field with the most different values is a list. */
export const conditionsOf = (unique: Unique, claims: readonly Pick<Claim, 'values'>[]): Query['where'][] => {
  const { fields } = unique;
  const concerned = Object.entries(concernedValuesOf(unique)).map(([field, value]) => [field, [value]]);
  const counts = fields.map((_, i) => new Set(claims.map(({ values }) => values[i])).size);
  const listed = counts.indexOf(Math.max(...counts));
  const groups = new Map<string, Record<string, FieldValue[]>>();
  for (const { values } of claims) {
    const group = formOfValues(values.toSpliced(listed, 1));
    if (groups.has(group)) groups.get(group)![fields[listed]].push(values[listed]);
    else groups.set(group, Object.fromEntries([...concerned, ...fields.map((field, i) => [field, [values[i]]])]));
  }
  return [...groups.values()];
};

/** Checks one `unique` for the rows that a request leaves in its topic. */
const duplicates = async (judged: Judged, rows: readonly Change[], unique: Unique): Promise<Violation[]> => {
  const { fields } = unique;
  const { user, topics, reads, changes } = judged;
  const [{ topic }] = rows;
  const readRow = rowReaderOf(topics.get(topic)!.declared);
  const formIn = (entry: Entry | null, key: Buffer): string | null =>
    entry && heldFormIn(readRow(key, entry.value.toString()), unique, key);
  const claimOf = async (change: Change): Promise<Claim[]> => {
    const values = valuesIn(change.row, unique, change.key);
    if (values === null) return [];
    const { entry } = await reads.get(topic, change.key);
    const form = formOfValues(values);
    const isNew = form !== formIn(entry, change.key);
    // An unchanged value needs no search for other holders: a guard on the entry's offset shows that the entry still has the value.
    if (!isNew) reads.guardOffset(topic, change.key, entry);
    return [{ change, values, form, isNew }];
  };
  const claims = (await Promise.all(rows.map(claimOf))).flat();
  const fresh = claims.filter(({ isNew }) => isNew);
  const found = await Promise.all(
    conditionsOf(unique, fresh).map((where) => reads.matches(topic, where, changes.size + HOLDERS_MAX)),
  );
  const others = found.flatMap(({ keys }) => keys).filter((key) => !changes.has(entryName(topic, key)));
  const holders = new Map<string | null, Buffer>(
    await Promise.all(others.map(async (key) => [formIn((await reads.get(topic, key)).entry, key), key] as const)),
  );
  for (const { change, form, isNew } of claims) if (!isNew) holders.set(form, change.key);
  const rivals = new Set<string>();
  const violations = fresh.flatMap(({ change, form }): Violation[] => {
    const other = holders.get(form);
    if (other === undefined) {
      holders.set(form, change.key);
      rivals.add(form);
      return [];
    }
    const isShown = user.mayReadKey(topic, other);
    // A rival in the same request may be refused itself, so it is no entry that the caller could look up.
    const isRival = rivals.has(form);
    const name = isShown ? `key ${shown(other)}` : 'another entry';
    const problem = `${name} ${isRival ? 'is given this value at the same time' : 'has this value already'}`;
    const details = { field: fields.join(', '), problem, ...(isShown && !isRival && { otherKey: detailOf(other) }) };
    return [{ ...violationOf('not-unique', change, details), isWithinRequest: changes.has(entryName(topic, other)) }];
  });
  if (violations.length > 0 || found.every(({ areAll }) => areAll)) return violations;
  throw new TidelineError(
    'not-ready',
    `too many entries of topic ${topic} share values of ${fields.join(', ')} to check this write`,
  );
};

/** Returns the writes whose rows break a constraint when the request has taken effect, in their order. */
export const violationsOf = async (judged: Judged): Promise<Violation[]> => {
  const rows = [...judged.changes.values()].filter(({ exists }) => exists).sort((a, b) => a.index - b.index);
  const namings = rows.flatMap((change) =>
    judged.topics.get(change.topic)!.parents.flatMap((reference): Naming[] => {
      const key = parentKeyIn(change.row, reference.field);
      return key === null || change.isOnlyNulled ? [] : [{ ...reference, change, key }];
    }),
  );
  const foreign = new Set(namings.filter(({ parent, key }) => !judged.user.mayNameKey(parent, Buffer.from(key))));
  // These refusals come first, since `not-unique` in the same field would tell that another row has this parent.
  const refused = (await Promise.all([...foreign].map((naming) => foreignParent(judged, naming)))).flat();
  if (refused.length > 0) return refused;
  const checks = [
    ...[...new Set(rows.map(({ topic }) => topic))].flatMap((name) => {
      const own = rows.filter(({ topic }) => topic === name);
      return judged.topics.get(name)!.unique.map((unique) => duplicates(judged, own, unique));
    }),
    ...namings.filter((naming) => !foreign.has(naming)).map((naming) => missingParent(judged, naming)),
  ];
  const all = (await Promise.all(checks)).flat().sort((a, b) => a.index - b.index);
  const sure = all.filter(({ isWithinRequest }) => !isWithinRequest);
  return sure.length > 0 ? sure : all;
};
