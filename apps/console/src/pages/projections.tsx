import type { JSX } from 'preact';
import type { View } from '#api';
import { problems, views } from '../cluster-state';
import { countText } from '../display';
import { Command, State, ErrorNotice, Table } from '../parts/basics';
import { link } from '../route';
import { DeadLetterCount, DeadLetters } from './dead-letters';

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
        <Table
          label="Projections"
          columns={[
            'Projection',
            'Of topic',
            { number: 'Version' },
            { number: 'Entries' },
            { number: 'Lag' },
            { number: 'Dead letters' },
            'State',
          ]}
        >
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
              <td class="number">
                <DeadLetterCount of={view} />
              </td>
              <td class="wraps">
                <ProjectionState of={view} />
              </td>
            </tr>
          ))}
        </Table>
      )}
      {list
        .filter(({ deadLetters = 0 }) => deadLetters > 0)
        .map((view) => (
          <section key={view.view}>
            <h2>
              <a href={link(['views', view.view])}>{view.view}</a>: dead letters
            </h2>
            <DeadLetters view={view} />
          </section>
        ))}
    </>
  );
};
