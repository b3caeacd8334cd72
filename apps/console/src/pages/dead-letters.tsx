import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { DeadLetterPage, View } from '#api';
import { getJson, send } from '../api';
import { keyOf, keyText } from '../bytes';
import { refresh, views } from '../cluster-state';
import { countText, valueLine } from '../display';
import { joinedLists, type LeftOut } from '../left-out';
import { useLoaded } from '../loaded';
import { Confirm, ErrorNotice, State, Table } from '../parts/basics';
import { useWrite } from '../parts/write';
import { link } from '../route';
import { ViewTabs } from './view-tabs';

export const deadLettersLink = (view: string): string => link(['views', view, 'dead-letters']);

/** Shows how many rows and events a view leaves out, as a link to their list. */
export const DeadLetterCount = ({ of: { view, kind, deadLetters = 0 } }: { of: View }): JSX.Element =>
  deadLetters === 0 ? (
    <>{kind === 'map' ? '–' : 0}</>
  ) : (
    <a href={deadLettersLink(view)}>
      <State is="bad">{countText(deadLetters)}</State>
    </a>
  );

const pathOf = (view: string): string => `/v1/views/${encodeURIComponent(view)}/dead-letters`;

const placeOf = ({ first: { topicPartition, offset, position } }: LeftOut): string =>
  topicPartition === undefined ? position : `${topicPartition}:${offset}`;

/** Shows the key, the value and each distinct error of an item. */
const Cells = ({ of: { first, failures }, hasViews }: { of: LeftOut; hasViews: boolean }): JSX.Element => {
  const key = keyOf(first);
  const errors = [...new Set(failures.map(({ letter }) => letter.error))];
  const viewsWith = (error: string): string[] => [
    ...new Set(failures.flatMap(({ view, letter }) => (letter.error === error ? view : []))),
  ];
  const placesOf = (error: string): string[] => [
    ...new Set(failures.flatMap(({ letter }) => (letter.error === error ? (letter.place ?? []) : []))),
  ];
  return (
    <>
      <td class="cut">{key === null ? '–' : keyText(key)}</td>
      <td class="wraps">
        {errors.map((error) => (
          <div key={error}>
            <span class="error">{error}</span>
            {hasViews &&
              viewsWith(error).map((view, i) => (
                <span key={view}>
                  {i === 0 ? ' in ' : ', '}
                  <a href={deadLettersLink(view)}>{view}</a>
                </span>
              ))}
            {placesOf(error).length > 0 && `, at ${placesOf(error).join(' and ')}`}
          </div>
        ))}
        {!first.isWithheld && <code class="line">{valueLine(first)}</code>}
      </td>
    </>
  );
};

/** Lists the skipped events and left-out rows of these views, each once. `only` is the view whose page this is. */
export const DeadLetters = ({ of, only }: { of: readonly View[]; only?: string }): JSX.Element => {
  const [turn, setTurn] = useState(0);
  /** The discard that waits for confirmation. */
  const [asked, setAsked] = useState<LeftOut | 'all' | null>(null);
  const write = useWrite();
  const { data, problem } = useLoaded(
    `${of.map(({ view, version, deadLetters }) => [view, version, deadLetters]).join()} ${turn}`,
    (signal) =>
      Promise.all(
        of.map(async ({ view }) => ({ view, ...(await getJson<DeadLetterPage>(pathOf(view), signal)).data })),
      ),
  );
  const items = joinedLists(data?.map(({ view, events }) => [view, events]) ?? []);
  const [events, rows] = [items.filter(({ first }) => !first.isRow), items.filter(({ first }) => first.isRow)];
  const cut = data?.filter(({ cursor }) => cursor !== null) ?? [];
  const act = (action: 'replay' | 'discard', item: LeftOut | 'all') => async (): Promise<void> => {
    setAsked(null);
    const paths =
      item === 'all' ? [pathOf(only!)] : item.failures.map(({ view, letter }) => `${pathOf(view)}/${letter.position}`);
    const what = `${item === 'all' ? 'all were' : `${placeOf(item)} was`} ${action}ed`;
    await write.run(action === 'replay' ? `${what}; an event that has failed again stays listed` : what, async () => {
      // A path that is done is dropped, so that another attempt goes on with the rest.
      for (; paths.length > 0; paths.shift()) await send('POST', `${paths[0]}/${action}`);
      return null;
    });
    setTurn((old) => old + 1);
    await refresh();
  };
  const buttons = (item: LeftOut | 'all'): JSX.Element => (
    <>
      <button type="button" disabled={write.busy} onClick={act('replay', item)}>
        {item === 'all' ? 'Replay all' : 'Replay'}
      </button>{' '}
      <button type="button" disabled={write.busy} onClick={() => setAsked(item)}>
        {item === 'all' ? 'Discard all' : 'Discard'}
      </button>
    </>
  );
  const title = (text: string, { length }: readonly LeftOut[]): JSX.Element => (
    <h2>
      {text} ({countText(length)}
      {cut.length > 0 && ' or more'})
    </h2>
  );
  return (
    <>
      <ErrorNotice problem={problem} />
      {write.outcome}
      {only !== undefined && data && items.length === 0 && <p class="muted">None.</p>}
      {events.length > 0 && (
        <section>
          {title('Skipped events', events)}
          {only !== undefined && <p class="actions">{buttons('all')}</p>}
          <Table
            label="Skipped events"
            columns={['Record', 'Type', 'Key', 'Error and value', { number: 'Attempts' }, { unseen: 'Actions' }]}
          >
            {events.map((item) => {
              const { topic, type } = item.first;
              return (
                <tr key={item.id}>
                  <th>
                    {topic === undefined ? (
                      placeOf(item)
                    ) : (
                      <a data-row href={link(['topics', topic], { open: placeOf(item) })}>
                        {topic} {placeOf(item)}
                      </a>
                    )}
                  </th>
                  <td>{type ?? '–'}</td>
                  <Cells of={item} hasViews={only === undefined} />
                  <td class="number">{Math.max(...item.failures.map(({ letter }) => letter.attempts))}</td>
                  <td>{buttons(item)}</td>
                </tr>
              );
            })}
          </Table>
        </section>
      )}
      {rows.length > 0 && (
        <section>
          {title('Left-out rows', rows)}
          <p class="muted">A row stays listed until it is corrected or deleted, or the view’s code changes.</p>
          <Table label="Left-out rows" columns={['Step', 'Key', 'Error and value']}>
            {rows.map((item) => (
              <tr key={item.id}>
                <td>{[...new Set(item.failures.map(({ letter }) => letter.type))].join(', ')}</td>
                <Cells of={item} hasViews={only === undefined} />
              </tr>
            ))}
          </Table>
        </section>
      )}
      {cut.map(({ view, events: { length } }) => (
        <p class="muted" key={view}>
          The first {countText(length)} of {view} are shown.{' '}
          <code>npx tideline view dead-letters {view} --limit 10000</code> lists more.
        </p>
      ))}
      {asked && (
        <Confirm
          title={asked === 'all' ? `Discard all skipped events of ${only}?` : `Discard ${placeOf(asked)}?`}
          yes="Discard for good"
          onYes={act('discard', asked)}
          onClose={() => setAsked(null)}
        >
          <p>
            {asked === 'all' ? 'Every event that has failed so far, listed or not,' : 'The event'} stays left out of{' '}
            {asked === 'all' ? only : [...new Set(asked.failures.map(({ view }) => view))].join(', ')}, and can no
            longer be replayed. Its record stays in the log.
          </p>
        </Confirm>
      )}
    </>
  );
};

export const DeadLettersPage = ({ name }: { name: string }): JSX.Element => {
  const view = views.value?.find((each) => each.view === name);
  return (
    <>
      <ViewTabs name={name} shown="dead-letters" />
      <p class="lead">The view’s results lack what its code has failed on.</p>
      {view && <DeadLetters of={[view]} only={name} />}
    </>
  );
};
