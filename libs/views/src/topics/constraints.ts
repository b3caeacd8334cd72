import { TRANSACTION_PARTITIONS_MAX } from '#kernel';
import { fieldIn, formOf, type FieldValue } from '../queries/fields.js';
import { followsPostgres } from './followed-topics.js';
import type { DeclaredTopic, OnDelete, ValueTopic } from './topic.js';
import { concernsRow, nameOfUnique, uniquesOf, type Unique } from './unique.js';

/** A field of a child topic that holds the key of an entry in a parent topic. */
export interface Reference {
  readonly child: string;
  readonly field: string;
  readonly parent: string;
  readonly onDelete: OnDelete;
  /** The declaration names only the parent, as `{ author: users }`, and so deletes without saying so. */
  readonly isShortForm: boolean;
}

/** The constraints that concern the writes of one topic. */
export interface Constraints {
  readonly declared: ValueTopic;
  readonly unique: readonly Unique[];
  /** The topic's own `belongsTo`. */
  readonly parents: readonly Reference[];
  /** The `belongsTo` of any topics that name this one. */
  readonly children: readonly Reference[];
}

/** The topics that have constraints or are parents, by name. */
export type ConstrainedTopics = ReadonlyMap<string, Constraints>;

/** Returns a topic's own `belongsTo`. */
export const referencesOf = ({ name: child, belongsTo = {}, onDelete = {} }: ValueTopic): Reference[] =>
  Object.entries(belongsTo).map(([field, to]) => {
    const isShortForm = !Object.hasOwn(onDelete, field);
    const parent = typeof to === 'string' ? to : to.name;
    return { child, field, parent, onDelete: isShortForm ? 'delete' : onDelete[field], isShortForm };
  });

/** Returns a topic with its parents, and theirs. A declaration can name only earlier ones, so there is no circle. */
export const withParents = (declared: DeclaredTopic): DeclaredTopic[] => {
  const found = new Set([declared]);
  for (const each of found)
    for (const parent of Object.values((each.kind === 'values' && each.belongsTo) || {}))
      if (typeof parent !== 'string') found.add(parent);
  return [...found];
};

const ofValuesAmong = (topics: ReadonlyMap<string, DeclaredTopic>): ValueTopic[] =>
  [...topics.values()].filter((declared) => declared.kind === 'values');

/** Says why a `belongsTo` between a followed topic and another one cannot hold, or returns null. */
export const mixedParentProblem = (topics: ReadonlyMap<string, DeclaredTopic>): string | null => {
  for (const { child, field, parent } of ofValuesAmong(topics).flatMap(referencesOf)) {
    const isFollowed = followsPostgres(topics.get(child));
    if (isFollowed === followsPostgres(topics.get(parent))) continue;
    const reason = isFollowed
      ? `${child} follows PostgreSQL, which does not know the entries of ${parent}`
      : `${parent} follows PostgreSQL, which deletes rows without regard to ${child}`;
    return `topic ${child}: belongsTo { ${field}: ${parent} } cannot hold, since ${reason}. To find entries by that field, use by`;
  }
  return null;
};

/** A followed topic leaves its constraints to the database, whether or not this process has one. */
export const constraintsOf = (topics: ReadonlyMap<string, DeclaredTopic>): ConstrainedTopics => {
  const ofValues = ofValuesAmong(topics).filter((declared) => !followsPostgres(declared));
  const references = ofValues.flatMap(referencesOf);
  const all = ofValues.map((declared): Constraints => ({
    declared,
    unique: uniquesOf(declared),
    parents: references.filter(({ child }) => child === declared.name),
    children: references.filter(({ parent }) => parent === declared.name),
  }));
  const concerned = all.filter(({ unique, parents, children }) => unique.length + parents.length + children.length > 0);
  return new Map(concerned.map((each) => [each.declared.name, each]));
};

/** Returns the references that a deletion in this topic follows: those to the topic, and those to each topic whose rows it may delete. */
export const referencesBelow = (topics: ConstrainedTopics, name: string): Reference[] => {
  const childrenOf = (parent: string): readonly Reference[] => topics.get(parent)?.children ?? [];
  const found = new Set(childrenOf(name));
  for (const { child, onDelete } of found)
    if (onDelete === 'delete') for (const reference of childrenOf(child)) found.add(reference);
  return [...found];
};

/** Returns the topics in which a deletion in this one looks for rows, to delete them, to set their field to null or to be refused. */
export const descendantsOf = (topics: ConstrainedTopics, name: string): Set<string> =>
  new Set(referencesBelow(topics, name).map(({ child }) => child));

/** Says why one write would need more partitions than a transaction has, or returns null. */
export const widthProblem = (topics: ConstrainedTopics, partitionsOf: (topic: string) => number): string | null => {
  for (const [name, { unique, parents }] of topics) {
    const below = descendantsOf(topics, name);
    const ofPut = (unique.length > 0 ? partitionsOf(name) : 1) + parents.length;
    const ofDeletion = [...below].reduce((sum, each) => sum + partitionsOf(each), below.has(name) ? 0 : 1);
    const limit = `and a transaction has at most ${TRANSACTION_PARTITIONS_MAX}`;
    if (ofPut > TRANSACTION_PARTITIONS_MAX)
      return `a write to topic ${name} would check its constraints in ${ofPut} partitions, ${limit}: give ${name} fewer partitions`;
    if (ofDeletion > TRANSACTION_PARTITIONS_MAX)
      return `a deletion in topic ${name} would look for its rows in ${ofDeletion} partitions, ${limit}: give ${[...below].join(', ')} fewer partitions`;
  }
  return null;
};

/** Says why a stream, `publishTo` or `expiredTo` cannot have this target. */
export const ownWriterProblem = (writer: string, target: string): string =>
  `${writer} writes to topic ${target}, whose constraints it cannot obey: give it another target, and copy from there with a consumer's transaction`;

const comparedIn = (row: unknown, field: string): unknown => {
  const value = fieldIn(row, field) ?? null;
  return value instanceof Date ? value.toJSON() : value;
};

const isComparable = (value: unknown): value is FieldValue =>
  typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value);
const isKey = (value: unknown): value is string | number => typeof value === 'string' || Number.isFinite(value);

/** Returns a row's values in the fields of one `unique`. Returns null if the row is exempt, because it lacks a value or fails the condition. */
export const valuesIn = (row: unknown, unique: Unique, key: Buffer): FieldValue[] | null => {
  const values = unique.fields.map((field) => comparedIn(row, field));
  return values.every(isComparable) && concernsRow(unique, key, row) ? values : null;
};

/** Returns a text that is equal for equal values, as the indexes compare them. */
export const formOfValues = (values: readonly FieldValue[]): string => values.map(formOf).join('');

/** Returns a text that two rows share if they break this `unique` together, or null if the row is exempt. */
export const heldFormIn = (row: unknown, unique: Unique, key: Buffer): string | null => {
  const values = valuesIn(row, unique, key);
  return values && formOfValues(values);
};

/** Returns the key that a field of `belongsTo` names, or null if the row is exempt. */
export const parentKeyIn = (row: unknown, field: string): string | null => {
  const value = comparedIn(row, field);
  return isKey(value) ? String(value) : null;
};

/** Returns a field whose value no constraint could compare, such as a list or an object, or undefined. */
export const incomparableIn = ({ unique = [], belongsTo = {} }: ValueTopic, row: unknown): string | undefined => {
  const fails = (fits: (value: unknown) => boolean) => (field: string) => {
    const value = comparedIn(row, field);
    return value !== null && !fits(value);
  };
  return unique.flat().find(fails(isComparable)) ?? Object.keys(belongsTo).find(fails(isKey));
};

/** Names each constraint, so that nodes can compare their declarations. */
export const namesOfConstraints = (topics: ConstrainedTopics): string[] =>
  [...topics].flatMap(([name, { unique, parents }]) => [
    ...unique.map((each) => `${nameOfUnique({ ...each, fields: each.fields.toSorted() })} of topic ${name}`),
    ...parents.map(({ field, parent, onDelete }) => {
      const to = onDelete === 'delete' ? parent : `{ topic: ${parent}, onDelete: '${onDelete}' }`;
      return `belongsTo { ${field}: ${to} } of topic ${name}`;
    }),
  ]);
