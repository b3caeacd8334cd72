import { isDeepStrictEqual } from 'node:util';
import { COMMANDS_MAX, TidelineError } from '#kernel';
import { findSelectionOf } from '#view-reads';
import { KEY_FIELD, namingWhere, parentKeyIn, queryOf, rowReaderOf } from '#views';
import type { ConstrainedTopics, RangeCondition, Reference } from '#views';
import type { NamingRowsAnswer, NamingRowsRequest, ReadValuesAnswer, ReadValuesRequest } from '#wire';
import type { User } from '../access/user.js';
import { allowSelection } from '../service/reads/read-path.js';
import type { DeletionWalkParts } from './deletion-walk.js';
import { refusalFor } from './dependents.js';
import { matchingPages } from './matching-pages.js';
import { nulledValueOf } from './nulled-rows.js';

/** A user with a right to a parent may learn whether rows of a topic that it knows name that parent. */
const mayAskFor = (user: User, { child, parent }: Reference, keys: readonly unknown[]): boolean =>
  user.mayKnow(child) && keys.every((key) => user.mayUseKey(parent, Buffer.from(String(key))));

/**
 * Whether a transaction's condition only says which rows name parents of this user. It then needs no right to all rows of their topic.
 * Any further condition or bound could be used to search the keys of those rows.
 */
export const isOfOwnParents = (topics: ConstrainedTopics, user: User, range: RangeCondition): boolean =>
  (range.after ?? range.through ?? range.total) === null &&
  (topics.get(range.topic)?.parents ?? []).some((reference) => {
    const keys: unknown = range.query.where[reference.field];
    if (!Array.isArray(keys) || keys.some((key) => typeof key !== 'string' && typeof key !== 'number')) return false;
    return (
      isDeepStrictEqual(range.query, queryOf({ where: { [reference.field]: keys } })) &&
      mayAskFor(user, reference, keys)
    );
  });

/**
 * Tells a client what the deletions of its running transaction will do, so that the transaction's reads can show that. Only the node can
 * tell, since the client may lack the declarations. The client follows the references level by level; see its `OwnCascades`.
 */
export class CascadeReads {
  constructor(private readonly parts: DeletionWalkParts) {}

  /** Returns the references through which a deletion can delete or change a row of this topic. A topic that the user may not know has a number. */
  referencesAbove(user: User, topic: string): Pick<Reference, 'child' | 'field' | 'parent' | 'onDelete'>[] {
    const parentsOf = (name: string): readonly Reference[] => this.parts.declared.constrained.get(name)?.parents ?? [];
    user.know(topic);
    const found = new Set(parentsOf(topic).filter(({ onDelete }) => onDelete !== 'refuse'));
    for (const { parent } of found)
      for (const each of parentsOf(parent)) if (each.onDelete === 'delete') found.add(each);
    const parents = [...found].map(({ parent }) => parent);
    const shown = (name: string): string => (user.mayKnow(name) ? name : `#${parents.indexOf(name)}`);
    return Array.from(found, ({ child, field, parent, onDelete }) => ({
      child: shown(child),
      field: user.mayKnow(child) ? field : '',
      parent: shown(parent),
      onDelete,
    }));
  }

  /** Returns the stored rows that name these parents, or null if the user may not read them all. @throws (rejects) `request-too-large` … */
  async namingRows(user: User, { topic, field, parents, prefix, keys }: NamingRowsRequest): Promise<NamingRowsAnswer> {
    const query = queryOf({ where: { ...namingWhere(field, parents), ...(keys && { [KEY_FIELD]: keys }) }, prefix });
    const isConfined = keys !== null || prefix !== '';
    if (isConfined)
      allowSelection(user, topic, findSelectionOf({ query, counts: false, offset: 0, limit: 0, after: null }));
    if (!user.mayKnow(topic)) return null;
    const reference = this.referenceOf(topic, field);
    if (!isConfined && !user.may('read', topic) && !mayAskFor(user, reference, parents)) return null;
    const readRow = rowReaderOf(this.parts.declared.byName.get(topic));
    const rows: NonNullable<NamingRowsAnswer>[number][] = [];
    for await (const page of matchingPages(this.parts, { topic, query }, parents.length > 1)) {
      if (page.some(({ key }) => !user.mayReadKey(topic, key))) return null;
      for (const { key, offset, value } of page) {
        const named = parents.length > 1 ? parentKeyIn(readRow(key, value.toString()), field) : null;
        rows.push({ key: Buffer.from(key), offset, parent: named ?? parents[0] });
      }
      if (rows.length <= COMMANDS_MAX) continue;
      const message = `a transaction has at most ${COMMANDS_MAX} writes, and its deletions reach more rows of topic ${topic}: call deleteMany, which works in steps`;
      throw new TidelineError('request-too-large', message, { details: { limit: COMMANDS_MAX, topic } });
    }
    return rows;
  }

  /** Returns values with null in the given fields, as the commit will store them and as the node's queries see them. It reads nothing. */
  readValues(user: User, { topic, values }: ReadValuesRequest): ReadValuesAnswer {
    user.know(topic);
    const declared = this.parts.declared.constrained.get(topic)?.declared;
    if (declared === undefined) throw changedDeclaration(topic);
    return values.map(({ key, value, nulled }) => {
      if (nulled.length === 0) return { value: null, row: rowText(rowReaderOf(declared)(key, value.toString())) };
      const [reference] = nulled.map((field) => this.referenceOf(topic, field));
      const result = nulledValueOf(declared, { key, value }, nulled);
      if (result === null) throw refusalFor(user, { reference, key });
      return { value: result.value, row: rowText(result.row) };
    });
  }

  private referenceOf(topic: string, field: string): Reference {
    const reference = this.parts.declared.constrained.get(topic)?.parents.find((each) => each.field === field);
    if (reference === undefined) throw changedDeclaration(topic);
    return reference;
  }
}

/** No query compares a bigint, so any object can stand for one. */
const rowText = (row: unknown): string =>
  JSON.stringify(row ?? null, (_name, value: unknown) => (typeof value === 'bigint' ? {} : value));

const changedDeclaration = (topic: string): TidelineError =>
  new TidelineError('not-ready', `the nodes differ in belongsTo of topic ${topic}: give all nodes the same --views`);
