import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { DeadLetterPage, View } from '#api';
import { getJson, send } from '../api';
import { keyOf, keyText } from '../bytes';
import { problems, refresh, views } from '../cluster-state';
import { countText, valueLine } from '../display';
import { useLoaded } from '../loaded';
import { Command, State, ErrorNotice } from '../parts/basics';
import { useWrite } from '../parts/write';
import { link } from '../route';

export const VIEW_STATES = { live: 'good', building: 'busy', halted: 'bad', rejected: 'bad' } as const;

const ProjectionState = ({ of: { state = 'live', building, halted = [], rejection } }: { of: View }): JSX.Element => (
  <>
    <State is={VIEW_STATES[state]}>{state}</State>{' '}
    {building && (
      <>
        version {building.version}: <progress max="100" value={building.percent} aria-label="Built" />{' '}
        {Math.round(building.percent)} %{building.etaSeconds !== null && `, ${building.etaSeconds} s left`}
      </>
    )}
    {halted.map(({ partition, offset, reason }) => (
      <span key={partition}>{`halted at ${partition}:${offset}: ${reason}`}</span>
    ))}
    {rejection}
  </>
);

const DeadLetters = ({ view }: { view: View }): JSX.Element => {
  const [turn, setTurn] = useState(0);
  const write = useWrite();
  const path = `/v1/views/${encodeURIComponent(view.view)}/dead-letters`;
  const { data, problem } = useLoaded(
    `${path} ${turn}`,
    async (signal) => (await getJson<DeadLetterPage>(path, signal)).data.events,
  );
  const replay = (position: string | null) => async (): Promise<void> => {
    const what = position === null ? 'all were replayed' : `${position} was replayed`;
    await write.run(what, () =>
      send('POST', `${path}${position === null ? '' : `/${position}`}/replay`).then(() => null),
    );
    setTurn((old) => old + 1);
    await refresh();
  };
  return (
    <section>
      <h2>
        <a href={link(['views', view.view])}>{view.view}</a>: dead letters
      </h2>
      <ErrorNotice problem={problem} />
      {data?.length === 0 && <p class="muted">None.</p>}
      {data && data.length > 0 && (
        <>
          <p class="actions">
            <button type="button" disabled={write.busy} onClick={replay(null)}>
              Replay all
            </button>
          </p>
          <div class="scroll" tabIndex={0} role="region" aria-label="Dead letters">
            <table>
              <thead>
                <tr>
                  <th>Position</th>
                  <th>Type</th>
                  <th>Key</th>
                  <th>Error</th>
                  <th>Value</th>
                  <th class="number">Attempts</th>
                  <th>
                    <span class="unseen">Replay</span>
                  </th>
                </tr>
              </thead>
              <tbody>
                {data.map((letter) => {
                  const key = keyOf(letter);
                  return (
                    <tr key={letter.position}>
                      <th>
                        <a data-row href={link(['topics', view.topic], { open: letter.position })}>
                          {letter.position}
                        </a>
                      </th>
                      <td>{letter.type ?? '–'}</td>
                      <td>{key === null ? '–' : keyText(key)}</td>
                      <td class="bad wraps">{letter.error}</td>
                      <td class="cut">{valueLine(letter)}</td>
                      <td class="number">{letter.attempts}</td>
                      <td>
                        <button type="button" disabled={write.busy} onClick={replay(letter.position)}>
                          Replay
                        </button>
                      </td>
                    </tr>
                  );
                })}
              </tbody>
            </table>
          </div>
        </>
      )}
      {write.outcome}
    </section>
  );
};

export const Projections = (): JSX.Element => {
  const list = (views.value ?? []).filter(({ kind }) => kind === 'projection');
  return (
    <>
      <h1>Projections</h1>
      <p class="lead">Views that your own code computes from topics and from other views.</p>
      <ErrorNotice problem={problems.value.views ?? null} />
      {views.value !== null && list.length === 0 && (
        <div class="empty">
          <p>
            This node runs none. They are classes that <code>tideline start --views FOLDER</code> loads; one that counts
            the steps of orders is a few lines:
          </p>
          <Command
            text={`@View({ topic: 'orders', name: 'order-steps', version: 1 })\nclass OrderSteps {\n  @Apply()\n  step(order: { steps: number } | null) {\n    return { steps: (order?.steps ?? 0) + 1 };\n  }\n}`}
          />
        </div>
      )}
      {list.length > 0 && (
        <div class="scroll" tabIndex={0} role="region" aria-label="Projections">
          <table>
            <thead>
              <tr>
                <th>Projection</th>
                <th>Of topic</th>
                <th class="number">Version</th>
                <th class="number">Entries</th>
                <th class="number">Lag</th>
                <th class="number">Dead letters</th>
                <th>State</th>
              </tr>
            </thead>
            <tbody>
              {list.map((view) => (
                <tr key={view.view}>
                  <th>
                    <a data-row href={link(['views', view.view])}>
                      {view.view}
                    </a>
                  </th>
                  <td>
                    <a href={link(['topics', view.topic])}>{view.topic}</a>
                  </td>
                  <td class="number">{view.version}</td>
                  <td class="number">{countText(view.entries ?? 0)}</td>
                  <td class="number">{countText(view.lag ?? 0)}</td>
                  <td class="number">{countText(view.deadLetters ?? 0)}</td>
                  <td class="wraps">
                    <ProjectionState of={view} />
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
      {list
        .filter(({ deadLetters = 0 }) => deadLetters > 0)
        .map((view) => (
          <DeadLetters key={view.view} view={view} />
        ))}
    </>
  );
};
