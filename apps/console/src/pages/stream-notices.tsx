import type { JSX } from 'preact';
import type { Cluster, View } from '#api';
import { link } from '../route';
import { handoverText } from '../stream-texts';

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
export const StreamNotices = ({ of: { stream } }: { of: View }): JSX.Element => (
  <>
    {stream?.handover && (
      <p class="notice busy">
        <b>Handover</b>: {handoverText(stream.handover)}
      </p>
    )}
  </>
);
