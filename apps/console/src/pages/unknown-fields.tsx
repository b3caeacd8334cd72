import type { JSX } from 'preact';
import { getJson } from '../api';
import { entriesPath, type Entry } from '../entry-list';
import { fieldNames } from '../fields';
import { unknownFields } from '../filter';
import { useLoaded } from '../loaded';

/** The number of entries whose fields count as known. */
const SAMPLE_ENTRIES = 100;
const NAMES_SHOWN = 30;

/** Points out a mistyped field of a filter that has found nothing. Such a filter leaves no rows to learn the fields from, so some are read. */
export const UnknownFields = ({
  view,
  prefix,
  where,
  declared,
}: {
  view: string;
  /** Confines the sample, for a user who may not read all keys. */
  prefix: string | null;
  where: string;
  declared: readonly string[];
}): JSX.Element | null => {
  const path = entriesPath(view, { prefix }, { limit: String(SAMPLE_ENTRIES) });
  const { data } = useLoaded(path, async (signal) => (await getJson<{ entries: Entry[] }>(path, signal)).data.entries);
  const known = [...fieldNames(data ?? [], declared).keys()];
  const unknown = unknownFields(where, known);
  if (data === null || known.length === 0 || unknown.length === 0) return null;
  return (
    <p class="notice busy">
      No known column is named <bdi>{unknown.join(' or ')}</bdi>. Known columns:{' '}
      <bdi>{known.slice(0, NAMES_SHOWN).join(', ')}</bdi>
      {known.length > NAMES_SHOWN ? ', …' : '.'}
    </p>
  );
};
