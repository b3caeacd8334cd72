import type { JSX } from 'preact';
import { useLoaded } from '../loaded';
import { ErrorNotice } from '../parts/basics';

/** Only this page loads the chart and its layout library. */
export const Flow = (): JSX.Element => {
  const { data: loaded, problem } = useLoaded('flow', () => import('../flow/flow-chart'));
  return (
    <>
      <h1>Flow</h1>
      <p class="lead">
        How data move from topics to views and consumers. Rates and lags count offsets, which include a few internal
        records.
      </p>
      <ErrorNotice problem={problem} />
      {loaded && <loaded.FlowChart />}
    </>
  );
};
