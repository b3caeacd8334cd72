import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { DeadLetter, DeadLetterPage, View } from '#api';
import { getJson, send } from '../api';
import { keyOf, keyText } from '../bytes';
import { refresh, views } from '../cluster-state';
import { countText, valueLine } from '../display';
import { useLoaded } from '../loaded';
import { Confirm, ErrorNotice, State, Table } from '../parts/basics';
import { useWrite } from '../parts/write';
import { link } from '../route';
import { ViewTabs } from './snapshots';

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

/** A derived view numbers the partitions of all its topics through, so a position is one in a log only if it reads a single topic's events. */
const logLinkOf = ({ topic, derived }: View, { position, isRow }: DeadLetter): string | null => {
  const topics = derived?.sources.filter(({ kind }) => kind === 'events').map((source) => source.topic) ?? [topic];
  return isRow || topics.length !== 1 ? null : link(['topics', topics[0]], { open: position });
};

/** Lists a view's dead letters, with buttons that replay and discard them. */
export const DeadLetters = ({ view }: { view: View }): JSX.Element => {
  const [turn, setTurn] = useState(0);
  /** The discard that waits for confirmation. A position of null stands for all. */
  const [asked, setAsked] = useState<{ readonly position: string | null } | null>(null);
  const write = useWrite();
  const path = `/v1/views/${encodeURIComponent(view.view)}/dead-letters`;
  const { data, problem } = useLoaded(
    `${path} ${turn}`,
    async (signal) => (await getJson<DeadLetterPage>(path, signal)).data.events,
  );
  const act = (action: 'replay' | 'discard', position: string | null) => async (): Promise<void> => {
    setAsked(null);
    await write.run(`${position === null ? 'all were' : `${position} was`} ${action}ed`, () =>
      send('POST', `${path}${position === null ? '' : `/${position}`}/${action}`).then(() => null),
    );
    setTurn((old) => old + 1);
    await refresh();
  };
  const buttons = (position: string | null): JSX.Element => (
    <>
      <button type="button" disabled={write.busy} onClick={act('replay', position)}>
        {position === null ? 'Replay all' : 'Replay'}
      </button>{' '}
      <button type="button" disabled={write.busy} onClick={() => setAsked({ position })}>
        {position === null ? 'Discard all' : 'Discard'}
      </button>
    </>
  );
  const { deadLetters = 0 } = view;
  return (
    <>
      <ErrorNotice problem={problem} />
      {data?.length === 0 && <p class="muted">None.</p>}
      {data?.some(({ isRow }) => !isRow) && <p class="actions">{buttons(null)}</p>}
      {data?.some(({ isRow }) => isRow) && (
        <p class="muted">A row of a table stays listed until it is corrected or deleted, or the view’s code changes.</p>
      )}
      {write.outcome}
      {data && data.length > 0 && (
        <Table
          label={`Dead letters of ${view.view}`}
          columns={['Position', 'Type', 'Key', 'Error', 'Value', { number: 'Attempts' }, { unseen: 'Actions' }]}
        >
          {data.map((letter) => {
            const key = keyOf(letter);
            const href = logLinkOf(view, letter);
            const place = letter.isRow ? 'row' : letter.position;
            return (
              <tr key={letter.position}>
                <th>
                  {href === null ? (
                    place
                  ) : (
                    <a data-row href={href}>
                      {place}
                    </a>
                  )}
                </th>
                <td>{letter.type ?? '–'}</td>
                <td>{key === null ? '–' : keyText(key)}</td>
                <td class="bad wraps">{letter.error}</td>
                <td class="cut">{valueLine(letter)}</td>
                <td class="number">{letter.attempts}</td>
                <td>{!letter.isRow && buttons(letter.position)}</td>
              </tr>
            );
          })}
        </Table>
      )}
      {data && data.length > 0 && deadLetters > data.length && (
        <p class="muted">
          The first {countText(data.length)} of {countText(deadLetters)} are shown.{' '}
          <code>
            tideline view dead-letters {view.view} --limit {deadLetters}
          </code>{' '}
          lists all.
        </p>
      )}
      {asked && (
        <Confirm
          title={asked.position === null ? `Discard all dead letters of ${view.view}?` : `Discard ${asked.position}?`}
          yes="Discard for good"
          onYes={act('discard', asked.position)}
          onClose={() => setAsked(null)}
        >
          <p>
            {asked.position === null ? 'Every event that has failed so far, listed or not,' : 'The event'} stays left
            out of the view, and can no longer be replayed. Its record stays in the log.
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
      <p class="lead">Rows and events that the view cannot compute. Its results leave them out.</p>
      {view && <DeadLetters view={view} />}
    </>
  );
};
