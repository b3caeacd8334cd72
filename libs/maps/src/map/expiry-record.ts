import type { EntryToArchive, RecordHeader, RecordInput } from '#wire';
import { jsonOfCollection } from '../types/collection-commands.js';

/** A longer value is left out, since a log would refuse it forever. With the default of `--record-bytes-max`, only collections grow this large. */
const VALUE_BYTES_MAX = 8 * 1024 * 1024;
export const COLLECTION_TYPE_PREFIX = 'application/vnd.tideline.';

const header = (name: string, value: string | number): RecordHeader => ({ name, value: Buffer.from(String(value)) });

/** Returns the value as consumers get it: a collection as JSON where that is possible, and anything else as it is stored. */
export const consumedValueOf = ({
  value,
  contentType,
}: Pick<EntryToArchive, 'value' | 'contentType'>): Pick<EntryToArchive, 'value' | 'contentType'> => {
  if (contentType?.startsWith(COLLECTION_TYPE_PREFIX) !== true || value.length > VALUE_BYTES_MAX)
    return { value, contentType };
  try {
    const json = jsonOfCollection(contentType.slice(COLLECTION_TYPE_PREFIX.length), value);
    return json === null ? { value, contentType } : { value: Buffer.from(json), contentType: 'application/json' };
  } catch {
    // A user may store any bytes under a collection's content type.
    return { value, contentType };
  }
};

/** Returns the record that reports an expired or evicted entry of `topic` in the topic of `expiredTo`. */
export const expiryRecordOf = (entry: EntryToArchive, topic: string): RecordInput & { readonly value: Buffer } => {
  const { value, contentType } = consumedValueOf(entry);
  const cause = entry.evicted ? 'evicted' : 'expired';
  const headers = [
    header('tideline-cause', cause),
    header('tideline-topic', topic),
    header('tideline-offset', entry.offset),
  ];
  const record = { key: entry.key, type: cause, timestamp: entry.expiresAt!, headers };
  if (value.length > VALUE_BYTES_MAX) {
    headers.push(header('tideline-omitted-bytes', value.length));
    return { ...record, value: Buffer.alloc(0) };
  }
  if (contentType !== null) headers.push(header('content-type', contentType));
  return { ...record, value };
};
