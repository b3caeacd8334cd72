import type { Offset } from '#kernel';
import type { RecordCursor } from '#wire';

/** Where a record's key and headers lie in its batch. */
export type RecordPlace = Pick<
  RecordCursor,
  'bytes' | 'keyStart' | 'keyEnd' | 'headerCount' | 'headersStart' | 'offset'
>;

/** Returns the place of the cursor's record, which stays valid after the cursor has moved. */
export const placeOf = ({
  bytes,
  keyStart,
  keyEnd,
  offset,
}: RecordCursor): RecordPlace & { readonly offset: Offset } => ({
  bytes,
  keyStart,
  keyEnd,
  offset,
  headerCount: 0,
  headersStart: 0,
});

export const isAt = ({ bytes, keyStart, keyEnd }: RecordPlace, key: Buffer): boolean =>
  bytes.compare(key, 0, key.length, keyStart, keyEnd) === 0;
