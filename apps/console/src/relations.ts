import type { ChildField, KeyAndValue, OnDelete, TopicConstraints } from '#api';
import { keyOfText } from './bytes';
import { ExactNumber } from './exact-json';
import { fieldAt } from './fields';
import { nameOf } from './filter';

/** Says what becomes of a row when its parent is deleted. */
export const ON_DELETE_TEXTS: Readonly<Record<OnDelete, string>> = {
  delete: 'deleted with the parent',
  null: 'set to null without the parent',
  refuse: 'keeps the parent from being deleted',
};

/** A parent that a row names. `key` is in base64url. */
export interface ParentKey {
  readonly field: string;
  readonly topic: string;
  readonly key: string;
}

/** Returns the parents that a row names, without those that the user may not know. A field may hold a key as a number. */
export const parentsOf = (row: KeyAndValue, constraints: TopicConstraints | undefined): ParentKey[] =>
  (constraints?.belongsTo ?? []).flatMap(({ field, topic }) => {
    const stored = fieldAt(row, [field]) ?? fieldAt(row, field.split('.'));
    const value = stored instanceof ExactNumber ? Number(stored.source) : stored;
    const isKey = typeof value === 'number' || (typeof value === 'string' && value !== '');
    return topic !== null && isKey ? { field, topic, key: keyOfText(String(value)) } : [];
  });

/** Returns the filter line that finds the rows whose field names this key. Without quotes, a number also finds its text. */
export const childFilterOf = ({ field }: Pick<ChildField, 'field'>, key: string): string => {
  const isPlain = /^[\w.:/@+-]+$/.test(key) && !/^(true|false|null)$/.test(key);
  return `${field.split('.').map(nameOf).join('.')}=${isPlain ? key : JSON.stringify(key)}`;
};

/** The index of a `unique` with a condition may end in a field that the node computes from that condition. This leaves it out. */
export const storedFieldsOf = (index: readonly string[]): string[] =>
  index.filter((field) => !field.startsWith('$exempt-'));

/** Names the constraints that an index serves. The fields of a constraint are the first ones of its index, in any order. */
export const constraintsServedBy = (index: readonly string[], constraints: TopicConstraints | undefined): string[] => [
  ...(constraints?.unique ?? [])
    .filter(({ fields }) => fields.every((field) => index.slice(0, fields.length).includes(field)))
    .map(({ fields, where }) => `unique ${fields.join(', ')}${where ? ` where ${JSON.stringify(where)}` : ''}`),
  ...(constraints?.belongsTo ?? []).filter(({ field }) => field === index[0]).map(({ field }) => `belongsTo ${field}`),
];
