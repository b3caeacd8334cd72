import type { JSX } from 'preact';
import { lags, problems, views } from '../cluster-state';
import { countText, sizeText } from '../display';
import { Sparkline, State, ErrorNotice, Table } from '../parts/basics';
import { link } from '../route';
import { kindOf } from '../view-kind';
import { DeadLetterCount } from './dead-letters';
import { ViewState } from './projections';
import { Sources } from './view-sources';

const LINE_VALUES_MIN = 15;
const MEMORY_PARTS = ['entries', 'indexes', 'workingState'] as const;

/** The line of a view that has not lagged, or that has few samples, would look like a minus sign before the number. */
const RecentLags = ({ of: values }: { of: readonly number[] }): JSX.Element | null =>
  values.length >= LINE_VALUES_MIN && values.some((lag) => lag > 0) ? <Sparkline values={values} /> : null;

export const Views = (): JSX.Element => (
  <>
    <h1>Views</h1>
    <p class="lead">
      The current value of every key, made from a topic’s log or from other views. Reads see every write that was
      acknowledged before them.
    </p>
    <ErrorNotice problem={problems.value.views ?? null} />
    <Table
      label="Views"
      columns={[
        'View',
        'Kind',
        'Made from',
        { number: 'Entries' },
        { number: 'Memory' },
        { number: 'In entries' },
        { number: 'In indexes' },
        { number: 'Working state' },
        { number: 'Lag' },
        { number: 'Left out' },
        'State',
      ]}
    >
      {(views.value ?? []).map((view) => (
        <tr key={`${view.kind} ${view.view}`}>
          <th>
            <a data-row href={link(['views', view.view])}>
              {view.view}
            </a>
          </th>
          <td>{kindOf(view)}</td>
          <td class="wraps">
            <Sources view={view} />
          </td>
          <td class="number">{view.isWithheld ? '–' : countText(view.entries ?? 0)}</td>
          <td class="number">{view.isWithheld ? '–' : sizeText(view.bytes ?? 0)}</td>
          {MEMORY_PARTS.map((part) => (
            <td key={part} class="number muted">
              {view.memory ? sizeText(view.memory[part]) : '–'}
            </td>
          ))}
          <td class="number">
            <RecentLags of={lags.value.get(view.view) ?? []} /> {countText(view.lag ?? 0)}
          </td>
          <td class="number">
            <DeadLetterCount of={view} />
          </td>
          <td>{(view.restoring ?? []).length > 0 ? <State is="busy">being built</State> : <ViewState of={view} />}</td>
        </tr>
      ))}
    </Table>
  </>
);
