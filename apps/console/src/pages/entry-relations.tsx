import type { JSX } from 'preact';
import type { ChildField, EntryPage, KeyAndValue, TopicConstraints } from '#api';
import { getJson } from '../api';
import { keyText, plainKey } from '../bytes';
import { views } from '../cluster-state';
import { countOf } from '../counts';
import { entriesPath } from '../entry-list';
import { findQueryOf } from '../find-query';
import { useLoaded } from '../loaded';
import { childFilterOf, parentsOf } from '../relations';
import { link } from '../route';
import { ownKeysOf } from './own-keys';

const COUNT_EVERY_MS = 5000;

/** Links to the rows of one topic that name a key, and counts them. The link's page says why, if they cannot be counted. */
const ChildRows = ({ of: child, parentKey }: { of: ChildField; parentKey: string }): JSX.Element => {
  const q = childFilterOf(child, parentKey);
  // A user with several prefixes gets no number, since one query could count only a part of that user's rows.
  const readableKeys = views.value?.find(({ view }) => view === child.topic)?.readableKeys;
  const prefix = readableKeys?.length === 1 ? ownKeysOf(readableKeys)?.keyPrefix : null;
  const find = findQueryOf(q, prefix ?? '', { keys: [], hasNullsLast: false });
  const { data, problem } = useLoaded(
    `rows of ${child.topic} with ${q}`,
    async (signal) =>
      find && (await getJson<EntryPage>(entriesPath(child.topic, { find }), signal, { ...find, limit: 0 })).data,
    COUNT_EVERY_MS,
  );
  const total = problem === null ? data?.total : undefined;
  return (
    <li>
      <a href={link(['views', child.topic], { q })}>
        {total === undefined ? 'rows' : countOf(total, 'row')} of {child.topic}
      </a>{' '}
      <span class="muted">as {child.field}</span>
    </li>
  );
};

/** Links an entry to its parents, and to the rows that belong to it. */
export const EntryRelations = ({
  entry,
  entryKey,
  constraints,
}: {
  entry: KeyAndValue;
  /** Null for a past version, since the rows that belonged to it then are not known. */
  entryKey: string | null;
  constraints: TopicConstraints;
}): JSX.Element => {
  const parents = parentsOf(entry, constraints);
  const ownKey = entryKey && plainKey(entryKey);
  return (
    <>
      {parents.length > 0 && (
        <section aria-label="Belongs to" class="relations">
          <h3>Belongs to</h3>
          <ul>
            {parents.map(({ field, topic, key }) => (
              <li key={field}>
                <a href={link(['views', topic], { key })}>
                  <bdi>{keyText(key)}</bdi> in {topic}
                </a>{' '}
                <span class="muted">as {field}</span>
              </li>
            ))}
          </ul>
        </section>
      )}
      {ownKey !== null && constraints.referencedBy.length > 0 && (
        <section aria-label="Named by" class="relations">
          <h3>Named by</h3>
          <ul>
            {constraints.referencedBy.map((child) => (
              <ChildRows key={`${child.topic} ${child.field}`} of={child} parentKey={ownKey} />
            ))}
          </ul>
        </section>
      )}
    </>
  );
};
