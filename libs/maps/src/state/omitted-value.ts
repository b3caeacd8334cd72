import { TidelineError } from '#kernel';
import { COLLECTION_BYTES_MAX, isHuge } from '../memory/blocked-value.js';
import type { Entry } from './entries.js';

/* A huge collection fits in no response. Pages and watches list it with an empty value of this content type, and a get is refused. */
const OMITTED_CONTENT_TYPE = 'application/vnd.tideline.omitted';

export const OMITTED_VALUE = { value: Buffer.alloc(0), contentType: OMITTED_CONTENT_TYPE };

/** Returns an entry that has left its view in the form for readers. */
export const withoutHugeValue = <Removed extends Pick<Entry, 'value' | 'contentType'>>(entry: Removed): Removed =>
  isHuge(entry.value.length) ? { ...entry, ...OMITTED_VALUE } : entry;

/** @throws TidelineError `record-too-large` */
export const assertHasValue = (entry: Entry | null): void => {
  if (entry?.contentType !== OMITTED_CONTENT_TYPE || entry.value.length > 0) return;
  throw new TidelineError(
    'record-too-large',
    `the collection has more than ${COLLECTION_BYTES_MAX} bytes; read it in parts, with the commands of its type`,
  );
};
