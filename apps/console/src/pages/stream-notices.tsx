import type { JSX } from 'preact';
import type { Cluster, View } from '#api';
import { countOf } from '../counts';
import { dateText } from '../display';
import { link } from '../route';
import { handoverText, inputText, lateText, waitText } from '../stream-texts';

/** Lists the streams of the cluster that are between two versions. */
export const Handovers = ({ of: handovers = [] }: { of: Cluster['handovers'] }): JSX.Element => (
  <>
    {handovers.map(({ view, from, to, nodes }) => (
      <p class="notice busy" key={`${view} ${from} ${to}`}>
        <b>Handover</b> of <a href={link(['views', view])}>{view}</a> to version {to}: version {from} is still on{' '}
        {nodes.length === 1 ? 'node' : 'nodes'} {nodes.join(', ')}
      </p>
    ))}
  </>
);

/** Says on a stream's own pages how it stands. */
export const StreamNotices = ({ of: { view, stream, topic } }: { of: View }): JSX.Element | null => {
  if (stream === undefined) return null;
  const { clock, handover, waitsFor, lastLate, lateEvents, lateTo, delayMs } = stream;
  return (
    <>
      {clock && (
        <p class="muted">
          Stream time {clock.time === null ? 'none yet' : dateText(clock.time)}
          {clock.isHistory && ', reads history'} · {countOf(clock.waitingEvents, 'waiting event')}
          {delayMs !== undefined && ` · delayMs ${delayMs}`}
        </p>
      )}
      {handover && (
        <p class="notice busy">
          <b>Handover</b>: {handoverText(handover)}
        </p>
      )}
      {waitsFor && (
        <p class="notice busy">
          <b>Waits</b> for{' '}
          {waitsFor.stream === null ? (
            inputText(waitsFor)
          ) : (
            <a href={link(['views', waitsFor.stream])}>{waitsFor.stream}</a>
          )}
          , {waitText(waitsFor)}
        </p>
      )}
      {lastLate && (
        <p class={lastLate.isRecent && lateTo === undefined ? 'notice bad' : 'notice'}>
          <b>{countOf(lateEvents, 'late event')}</b>: {lateText(lastLate, topic)}, counted at{' '}
          {dateText(lastLate.countedAt)}. {lateTo !== undefined && `They go to topic ${lateTo}. `}
          <code>npx tideline view late-events {view}</code> lists them.
        </p>
      )}
    </>
  );
};
