import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Cluster, ClusterNode } from '#api';
import { send } from '../api';
import { cluster, problems, refresh, topics } from '../cluster-state';
import { NODE_CHARTS } from '../charts-of-pages';
import { numberText } from '../counts';
import { countText, dateText, sizeText } from '../display';
import { Command, Confirm, Problems, State, ErrorNotice } from '../parts/basics';
import { Charts } from '../parts/charts';
import { useWrite, type Write } from '../parts/write';
import { Intakes } from './intakes';
import { go, linkWith, route } from '../route';
import { Handovers } from './stream-notices';

const STATES: Readonly<Record<string, 'good' | 'bad'>> = { up: 'good', away: 'bad' };
/** Partitions shown per topic until the user expands it. */
const PARTITIONS_SHOWN = 16;
const MOVES_SHOWN = 8;

interface Action {
  readonly name: string;
  /** Describes the consequences for a confirmation dialog; null if the action is reversible and needs none. */
  what(node: ClusterNode): string | null;
  readonly done: string;
  send(path: string): Promise<unknown>;
}

const copiesText = ({ copies }: ClusterNode): string =>
  copies === 1 ? 'Its one replica moves' : `Its ${countText(copies)} replicas move`;

const DRAIN: Action = {
  name: 'Drain',
  what: (node) =>
    `${copiesText(node)} to other nodes, one after the other, and it leads nothing any more. Reads and writes go on. It stays a member: stop it when it has no replicas left, or use it again.`,
  done: 'hands over its replicas',
  send: (path) => send('PUT', path, { state: 'draining' }),
};
const UNDRAIN: Action = {
  name: 'Use again',
  what: () => null,
  done: 'may have replicas again',
  send: (path) => send('PUT', path, { state: 'up' }),
};
const REMOVE: Action = {
  name: 'Remove',
  what: (node) =>
    `${copiesText(node)} to other nodes, one after the other. Reads and writes go on. Then the cluster forgets it for good: its number is never used again, and its data directory is of no use any more.`,
  done: 'hands over its replicas, and is then removed',
  send: (path) => send('DELETE', path),
};
const REPLACE: Action = {
  name: 'Replace',
  what: ({ id }) =>
    `Only if the disk of node ${id} is lost; if it is merely off, start it again. Other nodes rebuild its replicas from those that are left, and node ${id} can never come back.`,
  done: 'is given up, other nodes rebuild its replicas',
  send: (path) => send('POST', `${path}/replace`),
};

const actionsFor = (state: string): readonly Action[] => {
  if (state === 'away') return [REPLACE];
  return state === 'draining' ? [UNDRAIN, REMOVE] : [DRAIN, REMOVE];
};

const NodeActions = ({ node, write }: { node: ClusterNode; write: Write }): JSX.Element => {
  const [asked, setAsked] = useState<Action | null>(null);
  const act = async ({ done, send }: Action): Promise<void> => {
    setAsked(null);
    await write.run(`node ${node.id} ${done}`, () => send(`/v1/cluster/members/${node.id}`).then(() => null));
    await refresh();
  };
  return (
    <span class="actions">
      {actionsFor(node.state).map((action) => (
        <button
          type="button"
          key={action.name}
          onClick={() => (action.what(node) === null ? void act(action) : setAsked(action))}
        >
          {action.name}
        </button>
      ))}
      {asked && (
        <Confirm
          title={`${asked.name} node ${node.id}?`}
          yes={`${asked.name} node ${node.id}`}
          onYes={() => void act(asked)}
          onClose={() => setAsked(null)}
        >
          <p>{asked.what(node)}</p>
        </Confirm>
      )}
    </span>
  );
};

const NodeState = ({ of: { state, since, copies } }: { of: ClusterNode }): JSX.Element => (
  <>
    <State is={STATES[state] ?? 'busy'}>{state}</State>
    <small>
      {state === 'draining' &&
        (copies === 0 ? ' no replicas left, it can be stopped' : ` ${countText(copies)} replicas left`)}
      {state !== 'draining' && since && ` since ${dateText(Date.parse(since)).slice(0, 19)}`}
    </small>
  </>
);

const Disk = ({ of: { disk, fullInDays } }: { of: ClusterNode }): JSX.Element => (
  <>
    {disk === null ? '–' : `${sizeText(disk.free)} of ${sizeText(disk.size)}`}
    {fullInDays !== null && (
      <small>{fullInDays < 1 ? ', full within a day' : `, full in about ${countText(fullInDays)} days`}</small>
    )}
  </>
);

/** Lists the copies that are moving to other nodes. */
const Moves = ({ of: moves }: { of: Cluster['moves'] }): JSX.Element => (
  <div class="notice busy" role="status">
    {moves.slice(0, MOVES_SHOWN).map(({ topic, partition, from, to, percent }) => (
      <div key={`${topic}/${partition}/${to}`}>
        <b>Moving</b> a replica of {topic}/{partition}
        {from !== null && ` from node ${from}`}
        {to !== null && ` to node ${to}`}, {percent} %
      </div>
    ))}
    {moves.length > MOVES_SHOWN && `${countText(moves.length - MOVES_SHOWN)} more are moving.`}
  </div>
);

/** Describes a follower. Reports are seconds old, so a follower that keeps up may seem to lag by the latest writes. */
const followsText = (last: number, copy: { readonly offset: number } | undefined): string => {
  const behind = copy === undefined ? 0 : Math.max(0, last - copy.offset);
  return behind === 0 ? 'follows' : `follows, ${countText(behind)} behind`;
};

const Copies = ({
  topic,
  nodes,
  write,
}: {
  topic: Cluster['topics'][number];
  nodes: readonly ClusterNode[];
  write: Write;
}): JSX.Element => {
  const [isExpanded, setExpanded] = useState(false);
  const ends = topics.value?.find(({ name }) => name === topic.name)?.partitions;
  const lead = (partition: number, node: number) => async (): Promise<void> => {
    const path = `/v1/cluster/partitions/${encodeURIComponent(topic.name)}/${partition}/leader`;
    await write.run(`node ${node} leads ${topic.name}/${partition}`, () =>
      send('POST', path, { node }).then(() => null),
    );
    await refresh();
  };
  const shown = isExpanded ? topic.partitions : topic.partitions.slice(0, PARTITIONS_SHOWN);
  return (
    <>
      {shown.map(({ partition, leader, replicas, learners, hosts, ends: copies }) => (
        <tr key={partition}>
          <th>
            {topic.name}/{partition}
          </th>
          <td class="number">{numberText(ends?.[partition]?.commitOffset)}</td>
          {nodes.map(({ id, state }) => (
            <td key={id}>
              {leader === id ? (
                <State is="good">leads</State>
              ) : replicas.includes(id) || learners.includes(id) ? (
                <>
                  {state === 'away' ? (
                    <State is="bad">away</State>
                  ) : (
                    followsText(
                      ends?.[partition]?.commitOffset ?? 0,
                      copies.find(({ node }) => node === id),
                    )
                  )}{' '}
                  {state === 'up' && (
                    <button type="button" class="quiet" disabled={write.busy} onClick={lead(partition, id)}>
                      Make leader
                    </button>
                  )}
                </>
              ) : (
                '–'
              )}
              {hosts.includes(id) && <small> view</small>}
            </td>
          ))}
        </tr>
      ))}
      {shown.length < topic.partitions.length && (
        <tr>
          <td colSpan={nodes.length + 2}>
            <button type="button" class="quiet" onClick={() => setExpanded(true)}>
              {topic.partitions.length - shown.length} more of {topic.name}
            </button>
          </td>
        </tr>
      )}
    </>
  );
};

const Events = ({ of: events }: { of: Cluster['events'] }): JSX.Element => (
  <section>
    <h2>Recent events</h2>
    <div class="scroll" tabIndex={0} role="region" aria-label="Recent events">
      <ol class="history">
        {events.map(({ at, detail }) => (
          <li key={at + detail}>
            <small>{dateText(Date.parse(at)).slice(0, 19)}</small> {detail}
          </li>
        ))}
      </ol>
    </div>
  </section>
);

/** Shows the last hour of the cluster, or of the node that the URL names. */
const ClusterCharts = ({ nodes }: { nodes: readonly ClusterNode[] }): JSX.Element => {
  const node = route.value.query.get('node');
  return (
    <Charts of={NODE_CHARTS} node={node === null ? null : Number(node)}>
      {nodes.length > 1 && (
        <select
          aria-label="Charts of"
          value={node ?? ''}
          onChange={({ currentTarget }) => go(linkWith({ node: currentTarget.value }), { replace: true })}
        >
          <option value="">the whole cluster</option>
          {nodes.map(({ id }) => (
            <option key={id} value={id}>
              node {id}
            </option>
          ))}
        </select>
      )}
    </Charts>
  );
};

export const ClusterPage = (): JSX.Element => {
  const write = useWrite();
  const status = cluster.value;
  const title = (
    <>
      <h1>Cluster</h1>
      <ErrorNotice problem={problems.value.cluster ?? null} />
    </>
  );
  if (status === null) return title;
  const { nodes } = status;
  return (
    <>
      {title}
      {status.problems.length === 0 && (
        <p>
          <State is="good">No problems</State>
        </p>
      )}
      <Problems of={status.problems} />
      <Handovers of={status.handovers} />
      <Intakes of={status.intakes} />
      <h2>Nodes</h2>
      <div class="scroll" tabIndex={0} role="region" aria-label="Nodes">
        <table>
          <thead>
            <tr>
              <th>Node</th>
              <th>State</th>
              <th>Version</th>
              <th>Region, zone</th>
              <th class="number">Leads</th>
              <th class="number">Replicas</th>
              <th class="number">Views</th>
              <th class="number">Memory free</th>
              <th class="number">Disk free</th>
              <th>Address</th>
              {nodes.length > 1 && (
                <th>
                  <span class="unseen">Actions</span>
                </th>
              )}
            </tr>
          </thead>
          <tbody>
            {nodes.map((node) => (
              <tr key={node.id}>
                <th>{node.id}</th>
                <td>
                  <NodeState of={node} />
                </td>
                <td>{node.version}</td>
                <td>{[node.region, node.zone].filter(Boolean).join(', ')}</td>
                <td class="number">{node.leads}</td>
                <td class="number">{node.copies}</td>
                <td class="number">{node.viewBytes === null ? '–' : sizeText(node.viewBytes)}</td>
                <td class="number">{node.memory === null ? '–' : sizeText(node.memory.free)}</td>
                <td class="number">
                  <Disk of={node} />
                </td>
                <td>{node.addresses['http'] ?? '–'}</td>
                {nodes.length > 1 && (
                  <td>
                    <NodeActions node={node} write={write} />
                  </td>
                )}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {new Set(nodes.map(({ version }) => version)).size > 1 && (
        <p>
          The cluster has level {status.level}: what a later version brought can be used when the last node runs it.
        </p>
      )}
      {write.outcome}
      {status.moves.length > 0 && <Moves of={status.moves} />}
      {nodes.length === 1 && (
        <>
          <p>
            One node keeps everything. Three go on when one of them fails. Once this node listens beyond its machine (
            <code>--bind</code>), another one joins it with the same options for security:
          </p>
          <Command text="npx tideline start --bind ITS-ADDRESS --join THIS-ADDRESS" />
        </>
      )}
      <ClusterCharts nodes={nodes} />
      <div class="beside">
        <section>
          <h2>Partitions</h2>
          <div class="scroll" tabIndex={0} role="region" aria-label="Partitions by node">
            <table>
              <thead>
                <tr>
                  <th>Partition</th>
                  <th class="number">Last offset</th>
                  {nodes.map(({ id }) => (
                    <th key={id}>Node {id}</th>
                  ))}
                </tr>
              </thead>
              <tbody>
                {status.topics.map((topic) => (
                  <Copies key={topic.name} topic={topic} nodes={nodes} write={write} />
                ))}
              </tbody>
            </table>
          </div>
        </section>
        {status.events.length > 0 && <Events of={status.events} />}
      </div>
    </>
  );
};
