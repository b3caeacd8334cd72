import { CONTENT_TYPE_HEADER } from '#kernel';
import { parseJson } from '#maps';
import { textOfKey } from '../projection/key-text.js';
import type { ViewEvent } from '../projection/view-event.js';
import { unrounded } from './rows.js';

/** Returns an event that has a value, with the key and the value that `table` has for its record. A value that is not JSON stays bytes. */
export const asInTable = (event: ViewEvent): ViewEvent => {
  const { bytes, keyBytes, headers } = event;
  let { key, value } = event;
  if (key?.includes('\ufffd') === true) key = textOfKey(keyBytes!);
  if (value === bytes && !Object.keys(headers).some((name) => name.toLowerCase() === CONTENT_TYPE_HEADER)) {
    const json = parseJson(bytes!);
    if ('value' in json) ({ value } = json);
  }
  if (value !== bytes) value = unrounded(value, bytes!);
  return key === event.key && value === event.value ? event : { ...event, key, value };
};
