import { useSignal, type Signal } from '@preact/signals';
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { figureText, inUtc, sizeText, timeText } from '../display';
import { mergeHistories, worstOf, type Line } from '../history';
import { useLoaded, type Loaded } from '../loaded';
import { mayMonitor, useHistories, type Histories } from '../node-histories';
import { isDark } from '../theme';
import type { Plot } from './plot';
import { ErrorNotice } from './basics';

export interface Chart {
  readonly title: string;
  readonly areBytes?: boolean;
  /** One or two lines, each with its label in the legend. */
  readonly lines: readonly (Line & { readonly label: string })[];
}

/** Time that a row of the table sums up. */
const ROW_MS = 5 * 60_000;
/** The distance from the pointer within which an event is named, as a fraction of the time shown. */
const NEAR = 0.01;

const textOf = ({ areBytes }: Chart): ((value: number) => string) => (areBytes ? sizeText : figureText);

interface Mark {
  readonly at: number;
  readonly detail: string;
}

/** The times, values and marks that the charts of a page show. */
interface Shown {
  readonly times: readonly number[];
  /** Values by chart, by line and by time; null where there is none. */
  readonly values: readonly (readonly (readonly (number | null)[])[])[];
  readonly marks: readonly Mark[];
}

const shownOf = (charts: readonly Chart[], node: number | null, { nodes, events }: Histories): Shown => {
  const { times, values } = mergeHistories(nodes.filter((each) => node === null || each.node === node));
  return {
    times,
    values: charts.map(({ lines }) => lines.map(values)),
    marks: events
      .map(({ at, detail }) => ({ at: Date.parse(at), detail }))
      .filter(({ at }) => at >= times[0] && at <= times.at(-1)!),
  };
};

const Canvas = ({
  draw,
  chart,
  shown: { times, marks },
  values,
  pointed,
}: {
  draw: typeof Plot;
  chart: Chart;
  shown: Shown;
  values: Shown['values'][number];
  pointed: Signal<number | null>;
}): JSX.Element => {
  const place = useRef<HTMLDivElement>(null);
  const plot = useRef<Plot | null>(null);
  useEffect(() => {
    const drawn = new draw(place.current!, {
      lines: chart.lines.length,
      text: textOf(chart),
      timeText: (ms) => timeText(ms).slice(0, 5),
      areBytes: chart.areBytes ?? false,
      onPoint: (index) => (pointed.value = index),
    });
    plot.current = drawn;
    return () => drawn.close();
  }, []);
  useEffect(() => plot.current?.show({ times, lines: values, marks: marks.map(({ at }) => at) }), [times, marks]);
  return <div ref={place} />;
};

/** Shows the values under the pointer, or else the newest. */
const Legend = ({
  chart,
  values,
  pointed,
}: {
  chart: Chart;
  values: Shown['values'][number] | undefined;
  pointed: Signal<number | null>;
}): JSX.Element => (
  <figcaption>
    <b>{chart.title}</b>
    {chart.lines.map(({ label }, i) => {
      const value = values?.[i].at(pointed.value ?? -1) ?? null;
      return (
        <span key={label}>
          {label} {value === null ? '–' : textOf(chart)(value)}
        </span>
      );
    })}
  </figcaption>
);

/** Shows the time under the pointer, and the events near it. */
const Moment = ({
  shown: { times, marks },
  pointed,
  hint,
}: {
  shown: Shown;
  pointed: Signal<number | null>;
  hint: string | undefined;
}): JSX.Element | null => {
  // The pointer's index may stem from other samples than these, or from a chart that had none yet.
  const at = times[pointed.value ?? -1];
  if (at === undefined) return null;
  const nearMs = NEAR * (times.at(-1)! - times[0]);
  const events = marks.filter((mark) => Math.abs(mark.at - at) <= nearMs);
  return (
    <span class="muted">
      {[timeText(at).slice(0, 8), ...events.map(({ detail }) => detail), ...(hint ? [hint] : [])].join(' · ')}
    </span>
  );
};

const Table = ({ charts, shown: { times, values, marks } }: { charts: readonly Chart[]; shown: Shown }) => {
  const rowOf = (ms: number): number => Math.floor(ms / ROW_MS);
  const rows = [...new Set(times.map(rowOf))].reverse();
  return (
    <div class="scroll" tabIndex={0} role="region" aria-label="The last hour as a table">
      <table>
        <caption>The worst or highest value of every five minutes</caption>
        <thead>
          <tr>
            <th>From</th>
            {charts.flatMap(({ title, lines }) =>
              lines.map(({ label }) => (
                <th class="number" key={title + label}>
                  {title}, {label}
                </th>
              )),
            )}
            <th>Events</th>
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={row}>
              <th>{timeText(row * ROW_MS).slice(0, 5)}</th>
              {charts.flatMap((chart, i) =>
                chart.lines.map(({ name, label }, line) => {
                  const worst = worstOf(
                    name,
                    values[i][line].filter((_, step) => rowOf(times[step]) === row),
                  );
                  return (
                    <td class="number" key={chart.title + label}>
                      {worst === null ? '–' : textOf(chart)(worst)}
                    </td>
                  );
                }),
              )}
              <td>
                {marks
                  .filter(({ at }) => rowOf(at) === row)
                  .map(({ detail }) => detail)
                  .join(' · ')}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
};

const Panel = ({ of: charts, node = null, pick, histories, children }: ChartsProps): JSX.Element | null => {
  const { of = '' } = charts[0].lines[0];
  const own = useHistories(histories ? null : `of=${encodeURIComponent(of)}`);
  const { data, problem } = histories ?? own;
  const drawing = useLoaded('plot', () => import('./plot'));
  const pointed = useSignal<number | null>(null);
  const [asTable, setAsTable] = useState(false);
  const names = charts.flatMap(({ lines }) => lines.map(({ name, of }) => `${name} ${of}`)).join();
  const shown = useMemo(() => data && shownOf(charts, node, data), [data, node, names]);
  const missing = (data?.missing ?? []).filter((id) => node === null || id === node);
  // The user has changed since the cluster was last polled.
  if (problem?.code === 'forbidden') return null;
  return (
    <section class="charts" aria-label="The last hour">
      <header>
        <h2>The last hour</h2>
        {children}
        {shown && <Moment shown={shown} pointed={pointed} hint={pick?.hint} />}
        <span class="grow" />
        <button type="button" class="quiet" aria-expanded={asTable} onClick={() => setAsTable(!asTable)}>
          As a table
        </button>
      </header>
      <ErrorNotice problem={problem ?? drawing.problem} />
      {missing.length > 0 && (
        <p class="notice busy" role="status">
          <b>Incomplete</b> {missing.length === 1 ? 'Node' : 'Nodes'} {missing.join(', ')}{' '}
          {missing.length === 1 ? 'does' : 'do'} not answer, and what happened there is not in the charts.
        </p>
      )}
      {asTable && shown && <Table charts={charts} shown={shown} />}
      <div class="plots">
        {charts.map((chart, i) => (
          <figure key={chart.title}>
            <Legend chart={chart} values={shown?.values[i]} pointed={pointed} />
            <div
              class={pick ? 'plot picks' : 'plot'}
              aria-hidden="true"
              onClick={() => {
                const at = shown?.times[pointed.value ?? -1];
                if (at !== undefined) pick?.go(at);
              }}
            >
              {shown && drawing.data && (
                <Canvas
                  // A canvas must be drawn again when the theme or the time zone changes.
                  key={`${isDark.value} ${inUtc.value}`}
                  draw={drawing.data.Plot}
                  chart={chart}
                  shown={shown}
                  values={shown.values[i]}
                  pointed={pointed}
                />
              )}
            </div>
          </figure>
        ))}
      </div>
    </section>
  );
};

interface ChartsProps {
  /** Charts that are all about the same topic, view or group, or all about the cluster. */
  readonly of: readonly Chart[];
  /** Null: the whole cluster. */
  readonly node?: number | null;
  /** The action for a click on a chart, and the hint that is shown beside the pointer's time. */
  readonly pick?: { readonly hint: string; go(ms: number): void };
  /** The samples, if the page shows figures from them too; by default the charts load their own. */
  readonly histories?: Loaded<Histories | null>;
  readonly children?: ComponentChildren;
}

/** Charts of the last hour, for users who may see the cluster. */
export const Charts = (props: ChartsProps): JSX.Element | null => (mayMonitor() ? <Panel {...props} /> : null);
