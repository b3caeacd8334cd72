import { CONTENT_TYPE_HEADER, exactJson, exactText, isTidelineError } from '#kernel';
import { parentKeyIn, parsedValue, readJsonRow, rowReaderOf, upgraded, withinSchemas, type ValueTopic } from '#views';
import { encodeOp, type RecordInput } from '#wire';
import { effectOf } from '../service/writes/constrained-records.js';
import { entryName } from '../transactions/request-names.js';
import type { TopicWrite } from '../transactions/transaction-request.js';
import type { Judged } from './cascade.js';
import { withNullAt } from './null-member.js';

/** A value whose parents are gone, as it is stored and as its readers get it. */
export interface NulledValue {
  readonly value: Buffer;
  readonly row: unknown;
}

const fits = (declared: ValueTopic, key: Buffer, text: string): boolean => {
  try {
    withinSchemas(declared, { key }, () => parsedValue(declared, { key, type: null }, Buffer.from(text)));
    return true;
  } catch (error) {
    if (isTidelineError(error, 'invalid-value')) return false;
    throw error;
  }
};

/** Returns the text of a stored value after `upgrade`, or null if there is no such function or the text would lose digits. */
const upgradedText = (declared: ValueTopic, key: Buffer, text: string): string | null => {
  const stored = readJsonRow(key, text);
  if (declared.upgrade === undefined || stored === undefined) return null;
  if (exactText(exactJson(text)) !== JSON.stringify(stored)) return null;
  const present = withinSchemas(declared, { key }, () => upgraded(declared, null, stored));
  return 'problem' in present ? null : JSON.stringify(present.value);
};

/**
 * Sets fields of a stored value to null. Returns null if the schema refuses the result, or if readers would still get a key there. `upgrade`
 * may compute a field from an earlier form of the value, and such a value is stored in its present form.
 */
export const nulledValueOf = (
  declared: ValueTopic,
  { key, value }: { readonly key: Buffer; readonly value: Buffer },
  fields: readonly string[],
): NulledValue | null => {
  const stored = value.toString();
  const from = (former: string | null): NulledValue | null => {
    if (former === null) return null;
    const text = fields.reduce(withNullAt, former);
    // A value that has not fitted before must not keep its parent from being deleted.
    if (!fits(declared, key, text) && fits(declared, key, stored)) return null;
    const row = rowReaderOf(declared)(key, text);
    return fields.every((field) => parentKeyIn(row, field) === null) ? { value: Buffer.from(text), row } : null;
  };
  return from(stored) ?? from(upgradedText(declared, key, stored));
};

/** The record that has given a row its value, and the commands that then give it its expiry. */
type RowRecords = readonly [put: RecordInput, ...expiries: RecordInput[]];

/** Returns the commands of a request that change the expiry of an entry, with their indexes, by the entries' names. */
const expiriesIn = (writes: readonly TopicWrite[]): Map<string, (readonly [number, RecordInput])[]> => {
  const all = new Map<string, (readonly [number, RecordInput])[]>();
  for (const [index, { topic, record }] of writes.entries()) {
    if (effectOf(record) !== 'expiry') continue;
    const name = entryName(topic, record.key!);
    all.set(name, [...(all.get(name) ?? []), [index, record]]);
  }
  return all;
};

/** Makes the records that write rows again as a request leaves them. A put ends an entry's expiry, so commands behind it restore that. */
export class RowRewrites {
  private readonly expiries: ReturnType<typeof expiriesIn>;

  constructor(
    private readonly judged: Judged,
    private readonly writes: readonly TopicWrite[],
    private readonly hasDefaultTtl: (topic: string) => boolean,
  ) {
    this.expiries = expiriesIn(writes);
  }

  /** Guards a stored row against any change. Resolves with null if the row is gone. */
  async recordsOf(topic: string, key: Buffer): Promise<RowRecords | null> {
    const name = entryName(topic, key);
    const own = this.judged.changes.get(name);
    const later = (this.expiries.get(name) ?? []).filter(([index]) => index > (own?.index ?? -1));
    const expiries = later.map(([, record]) => record);
    if (own !== undefined) {
      const { op: _condition, ...put } = this.writes[own.index].record;
      return [put, ...expiries];
    }
    const entry = await this.judged.reads.guardedEntry(topic, key);
    if (entry === null) return null;
    const { value, contentType, expiresAt } = entry;
    const headers = contentType === null ? [] : [{ name: CONTENT_TYPE_HEADER, value: Buffer.from(contentType) }];
    if (expiresAt !== null) expiries.unshift({ key, op: encodeOp('pexpireat', [Buffer.from(String(expiresAt))]) });
    else if (this.hasDefaultTtl(topic)) expiries.unshift({ key, op: encodeOp('persist', []) });
    return [{ key, value, headers }, ...expiries];
  }
}
