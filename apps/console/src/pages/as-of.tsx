import type { JSX } from 'preact';
import type { LogRecord, View } from '#api';
import { clockSkewMs, getJson } from '../api';
import { dateText } from '../display';
import { useLoaded } from '../loaded';
import { go, linkWith } from '../route';

const SLIDER_STEPS = 1000;

/** Shows a slider that selects any time that the log still covers. */
export const AsOf = ({ view, at }: { view: View; at: string | null }): JSX.Element => {
  const { data: startMs } = useLoaded(`start of ${view.topic}`, async (signal) => {
    const { data } = await getJson<{ records: LogRecord[] }>(
      `/v1/topics/${encodeURIComponent(view.topic)}/records?limit=1`,
      signal,
    );
    return data.records[0]?.logTime ?? Date.now() + clockSkewMs.value - 3_600_000;
  });
  const nowMs = Date.now() + clockSkewMs.value;
  const atMs = at === null ? null : Date.parse(at);
  const start = startMs ?? nowMs - 1;
  const step = atMs === null ? SLIDER_STEPS : Math.round(((atMs - start) / Math.max(1, nowMs - start)) * SLIDER_STEPS);
  return (
    <label class="as-of">
      as of{' '}
      <input
        type="range"
        min="0"
        max={SLIDER_STEPS}
        value={step}
        aria-valuetext={atMs === null ? 'now' : dateText(atMs)}
        onChange={({ currentTarget }) => {
          const to = Number(currentTarget.value);
          const moment = start + ((Date.now() + clockSkewMs.value - start) * to) / SLIDER_STEPS;
          go(linkWith({ version: null, at: to === SLIDER_STEPS ? null : new Date(moment).toISOString() }), {
            replace: true,
          });
        }}
      />{' '}
      <output>{atMs === null ? 'now' : dateText(atMs)}</output>
    </label>
  );
};
