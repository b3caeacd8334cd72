/*
 * A row's *place* in the order of a query. A byte is one character (latin1).
 *
 *     place   the form of each sort key's field (fields.ts) · the key
 *
 * Places are read in the direction of the first sort key. A sort key of the other direction has the bits of its form inverted, and so
 * has the key if it goes the other way. Where `nulls` puts null behind all values, its form is 07. So places compare as their rows do,
 * in any partition and whichever index has found them, and they serve as cursors.
 */
import { NULL_FORM, formEndIn, formOfKey } from './fields.js';
import type { Query } from './query.js';
import { KEY_FIELD } from './where.js';

const GREATEST_NULL = '\x07';

export interface SortKey {
  readonly field: string;
  readonly descending: boolean;
  /** Whether null sorts above all values. An index has it below them. */
  readonly isNullGreatest: boolean;
}

const inverted = (text: string): string => {
  const bytes = Buffer.from(text, 'latin1');
  for (let i = 0; i < bytes.length; i++) bytes[i] ^= 0xff;
  return bytes.toString('latin1');
};

export class SortOrder {
  /** The fields that decide before the key does. */
  readonly keys: readonly SortKey[];
  /** The direction in which places are read. */
  readonly descending: boolean;
  /** The direction of the keys among rows whose fields are equal. */
  readonly tiesDescending: boolean;

  constructor({ orderBy, order, nulls }: Query) {
    const given = typeof orderBy === 'string' ? [[orderBy, order]] : orderBy;
    const all = given.map(([field, direction]): SortKey => {
      const descending = direction === 'desc';
      return { field, descending, isNullGreatest: nulls === (descending ? 'first' : 'last') };
    });
    this.keys = all.filter(({ field }) => field !== KEY_FIELD);
    this.descending = order === 'desc';
    this.tiesDescending = all.find(({ field }) => field === KEY_FIELD)?.descending ?? this.descending;
  }

  /** Returns the beginning of the places of all rows that have these forms in the first `count` sort keys. */
  headOf(formOf: (field: string) => string, count: number): string {
    let head = '';
    for (let i = 0; i < count; i++) {
      const { field, descending, isNullGreatest } = this.keys[i];
      const own = formOf(field);
      const form = isNullGreatest && own === NULL_FORM ? GREATEST_NULL : own;
      head += descending === this.descending ? form : inverted(form);
    }
    return head;
  }

  placeOf(formOf: (field: string) => string, key: string): string {
    const head = this.headOf(formOf, this.keys.length);
    return head + (this.tiesDescending === this.descending ? key : inverted(formOfKey(key)) + key);
  }

  /** Takes a place apart, into the forms as an index has them, and the key. */
  partsOf(place: string): { forms: string[]; key: string } {
    let rest = place;
    const take = (descending: boolean): string => {
      const text = descending === this.descending ? rest : inverted(rest);
      const form = text.slice(0, formEndIn(text, 0));
      rest = rest.slice(form.length);
      return form === GREATEST_NULL ? NULL_FORM : form;
    };
    const forms = this.keys.map(({ descending }) => take(descending));
    if (this.tiesDescending !== this.descending) take(this.tiesDescending);
    return { forms, key: rest };
  }
}
