import type { JSX } from 'preact';
import type { View } from '#api';
import { problems, views } from '../cluster-state';
import { countText } from '../display';
import { Command, State, ErrorNotice, Table } from '../parts/basics';
import { link } from '../route';
import { kindOf } from '../view-kind';
import { DeadLetterCount, DeadLetters } from './dead-letters';
import { Sources } from './view-sources';

const VIEW_STATES = {
  live: 'good',
  building: 'busy',
  handover: 'busy',
  waiting: 'busy',
  halted: 'bad',
  rejected: 'bad',
} as const;

export const ViewState = ({ of: { state = 'live', stream } }: { of: View }): JSX.Element => {
  const ofStream = stream?.handover ? 'handover' : stream?.waitsFor ? 'waiting' : state;
  const shown = VIEW_STATES[state] === 'bad' ? state : ofStream;
  return <State is={VIEW_STATES[shown]}>{shown}</State>;
};

const ProjectionState = ({
  of: view,
  of: { derived, building, halted = [], rejection },
}: {
  of: View;
}): JSX.Element => (
  <>
    <ViewState of={view} />{' '}
    {building && (
      <>
        version {building.version}: <progress max="100" value={building.percent} aria-label="Built" />{' '}
        {Math.round(building.percent)} %{building.etaSeconds !== null && `, ${building.etaSeconds} s left`}
      </>
    )}
    {halted.map(({ partition, offset, reason }) => (
      <div key={`${partition} ${reason}`}>{derived ? reason : `at ${partition}:${offset}: ${reason}`}</div>
    ))}
    {rejection}
  </>
);

const EXAMPLE = `export const steps = fold(orders, {
  name: 'order-steps',
  version: 1,
  initial: { steps: 0 },
  on: { placed: ({ steps }) => ({ steps: steps + 1 }) },
});`;

/** Lists the views that an application's code computes, and what they have failed on. */
export const Projections = (): JSX.Element => {
  const list = (views.value ?? []).filter((view) => kindOf(view) !== 'map');
  return (
    <>
      <h1>Computed views</h1>
      <p class="lead">
        A projection folds a topic’s events by key. A derived view filters, joins and aggregates other views or events.
        A stream turns events into records of another topic.
      </p>
      <ErrorNotice problem={problems.value.views ?? null} />
      {views.value !== null && list.length === 0 && (
        <div class="empty">
          <p>
            This node runs none. <code>npx tideline start --views FILE</code> loads them. This projection counts events
            of the declared topic <code>orders</code>:
          </p>
          <Command text={EXAMPLE} name="Example" />
        </div>
      )}
      {list.length > 0 && (
        <Table
          label="Computed views"
          columns={[
            'View',
            'Kind',
            'Made from',
            { number: 'Version' },
            { number: 'Entries' },
            { number: 'Lag' },
            { number: 'Left out' },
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
              <td>{kindOf(view)}</td>
              <td class="wraps">
                <Sources view={view} />
              </td>
              <td class="number">{view.version}</td>
              <td class="number">{view.isWithheld ? '–' : countText(view.entries ?? 0)}</td>
              <td class="number">{countText(view.lag ?? 0)}</td>
              <td class="number">
                <DeadLetterCount of={view} />
              </td>
              <td class={view.state === 'live' ? '' : 'wraps'}>
                <ProjectionState of={view} />
              </td>
            </tr>
          ))}
        </Table>
      )}
      <DeadLetters of={list.filter(({ deadLetters = 0 }) => deadLetters > 0)} />
    </>
  );
};
