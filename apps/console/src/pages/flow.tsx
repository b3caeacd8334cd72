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
        Rates and lags count offsets. Internal records have offsets too, such as the conditions of a transaction.
      </p>
      <ErrorNotice problem={problem} />
      {loaded && <loaded.FlowChart />}
    </>
  );
};
