import type { RecordHeader } from './record-batch-v1.js';
import { USER_HEADER } from './record-user.js';

/**
 * A header of Kafka may have no value. It is stored with an empty one, and a later header of this name lists the positions of such
 * headers, such as `0,2`. The header that names the writer does not count.
 */
export const NULLS_HEADER = 'tideline-null-headers';

interface NullableHeader {
  readonly name: string;
  readonly value: Buffer | null;
}

const NO_BYTES = Buffer.alloc(0);

/** Converts Kafka's headers to those of a stored record. */
export const storedHeaders = (headers: readonly NullableHeader[]): RecordHeader[] => {
  const stored = headers.map(({ name, value }) => ({ name, value: value ?? NO_BYTES }));
  const nulls = headers.flatMap(({ value }, position) => (value === null ? [position] : []));
  return nulls.length === 0 ? stored : [...stored, { name: NULLS_HEADER, value: Buffer.from(nulls.join(',')) }];
};

/** Returns a stored record's headers without the unwanted ones. The null headers among the others get their new positions. */
export const headersWithout = (
  headers: readonly RecordHeader[],
  isUnwanted: (header: { readonly name: string }) => boolean,
): RecordHeader[] => {
  const isKept = (header: { readonly name: string }): boolean => !isUnwanted(header);
  if (headers.every(isKept) || !headers.some(({ name }) => name === NULLS_HEADER)) return headers.filter(isKept);
  return [
    ...storedHeaders(nullableHeaders(headers).filter(isKept)),
    ...headers.filter(({ name }) => name === USER_HEADER),
  ];
};

/** Converts the headers of a decoded record to Kafka's, which do not name the writer. */
export const nullableHeaders = (headers: readonly RecordHeader[]): NullableHeader[] => {
  const shown = headers.filter(({ name }) => name !== USER_HEADER && name !== NULLS_HEADER) as NullableHeader[];
  const nulls = headers.find(({ name }) => name === NULLS_HEADER);
  if (nulls === undefined) return shown;
  const positions = new Set(Buffer.from(nulls.value).toString().split(',').map(Number));
  return shown.map((header, i) =>
    positions.has(i) && header.value!.length === 0 ? { ...header, value: null } : header,
  );
};
