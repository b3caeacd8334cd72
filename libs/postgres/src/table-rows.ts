import { exactJson, exactText, type PartialRow } from '#kernel';
import type { ToJson } from './column-json.js';

/** The texts of a row's columns. Undefined stands for a large value that an update has not changed. */
export type Tuple = readonly (string | null | undefined)[];

export interface RowField {
  readonly name: string;
  readonly toJson: ToJson;
}

/** Makes the keys and values of a table's entries from tuples that have its columns at these places. */
export class TableRows {
  /** The text before each field's value. */
  private readonly labels: readonly string[];

  constructor(
    private readonly fields: readonly RowField[],
    private readonly places: { readonly fields: readonly number[]; readonly keys: readonly number[] },
  ) {
    this.labels = fields.map(({ name }, i) => `${i === 0 ? '{' : ','}${JSON.stringify(name)}:`);
  }

  /** Returns null if the tuple lacks a part of the key. */
  keyOf(tuple: Tuple): string | null {
    const { keys } = this.places;
    if (keys.length === 1) return tuple[keys[0]] ?? null;
    const parts = keys.map((place) => tuple[place]?.replaceAll('%', '%25').replaceAll('/', '%2F'));
    return parts.includes(undefined) ? null : parts.join('/');
  }

  /** The tuple must have every field, or `former` those that it lacks. */
  valueOf(tuple: Tuple, former?: Readonly<Record<string, unknown>>): string {
    const { fields, labels, places } = this;
    let json = '';
    for (let i = 0; i < fields.length; i++) {
      const text = tuple[places.fields[i]];
      const field = fields[i];
      json +=
        labels[i] +
        (text === null ? 'null' : text === undefined ? exactText(former![field.name] ?? null) : field.toJson(text));
    }
    return `${json}}`;
  }

  updateOf(tuple: Tuple, formerKey: string): string | PartialRow {
    if (this.places.fields.every((place) => tuple[place] !== undefined)) return this.valueOf(tuple);
    return {
      formerKey,
      length: tuple.reduce((sum, text) => sum + (text?.length ?? 0), 0),
      complete: (former) => this.valueOf(tuple, exactJson(former) as Record<string, unknown>),
    };
  }
}
