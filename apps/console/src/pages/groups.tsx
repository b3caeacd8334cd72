import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { GroupList, GroupProgress, GroupSummary, PartitionProgress } from '#api';
import { getJson, send } from '../api';
import { groupCharts } from '../charts-of-pages';
import { countText, numberText } from '../counts';
import { STUCK_HINT, byTopic, groupLagOf, groupLagText, stuckAmong } from '../group-progress';
import { useLoaded, type Loaded } from '../loaded';
import { Confirm, State, ErrorNotice, Table } from '../parts/basics';
import { Charts } from '../parts/charts';
import { useWrite } from '../parts/write';
import { link } from '../route';
import { DeadLetters, Failures } from './group-failures';
import { OffsetDialog } from './offset-dialog';

const REFRESH_MS = 2000;
const STATES = { empty: 'busy', rebalancing: 'busy', stable: 'good' } as const;
const NAMES = { empty: 'no members', rebalancing: 'rebalancing', stable: 'stable' } as const;

type Listed = Pick<GroupSummary, 'group' | 'state' | 'partitions'>;

const isNotMoving = ({ state, partitions = [] }: Listed): boolean =>
  stuckAmong(partitions).length > 0 || (state === 'empty' && Boolean(groupLagOf(partitions).offsets));

/** Explains the lag of those groups that do not reduce it. */
const NotMoving = ({ of: groups }: { of: readonly Listed[] }): JSX.Element | null => {
  const names = groups.filter(isNotMoving).map(({ group }) => group);
  return names.length === 0 ? null : (
    <p class="notice bad">
      <b>Not moving</b> Records wait for <bdi>{names.join(', ')}</bdi>. {STUCK_HINT}
    </p>
  );
};

const GroupState = ({ of: { state, partitions = [] } }: { of: Listed }): JSX.Element =>
  stuckAmong(partitions).length > 0 ? (
    <State is="bad">{state === 'empty' ? 'stuck, no members' : 'stuck'}</State>
  ) : (
    <State is={STATES[state]}>{NAMES[state]}</State>
  );

/** Keeps the list of groups loaded, with their offsets. */
export const useGroups = (): Loaded<readonly GroupSummary[]> =>
  useLoaded(
    'groups',
    async (signal) => (await getJson<GroupList>('/v1/groups?partitions=true', signal)).data.groups,
    REFRESH_MS,
  );

/** Links to a group's topics. Several topics each have their own lag. */
const GroupTopics = ({ of: partitions }: { of: readonly PartitionProgress[] }): JSX.Element => {
  const topics = [...byTopic(partitions)];
  return (
    <>
      {topics.length === 0 && '–'}
      {topics.map(([topic, places]) => (
        <div key={topic}>
          <a href={link(['topics', topic])}>{topic}</a>
          {topics.length > 1 && <span class="muted"> lag {groupLagText(groupLagOf(places))}</span>}
        </div>
      ))}
    </>
  );
};

export const Groups = (): JSX.Element => {
  const { data, problem } = useGroups();
  return (
    <>
      <h1>Groups</h1>
      <p class="lead">The consumers of a group share a topic’s partitions, and resume at its committed offsets.</p>
      <ErrorNotice problem={problem} />
      <NotMoving of={data ?? []} />
      {data?.length === 0 && <p class="empty">There is none yet.</p>}
      {data && data.length > 0 && (
        <Table
          label="Groups"
          columns={['Group', { number: 'Lag' }, 'Topics', 'State', { number: 'Members' }, 'Assignor']}
        >
          {data.map(({ group, state, members, protocol, partitions = [] }) => (
            <tr key={group}>
              <th class="cut">
                <a data-row href={link(['groups', group])}>
                  {group}
                </a>
              </th>
              <td class="number">{groupLagText(groupLagOf(partitions))}</td>
              <td>
                <GroupTopics of={partitions} />
              </td>
              <td>
                <GroupState of={{ group, state, partitions }} />
              </td>
              <td class="number">{countText(members)}</td>
              <td>{protocol ?? '–'}</td>
            </tr>
          ))}
        </Table>
      )}
    </>
  );
};

/** Resets the offsets that a group without members has committed in a topic. */
const Reset = ({ path, topics, onDone }: { path: string; topics: readonly string[]; onDone: () => void }) => {
  const write = useWrite();
  const [asked, setAsked] = useState<{ readonly topic: string; readonly to: 'earliest' | 'latest' } | null>(null);
  const reset = async (): Promise<void> => {
    setAsked(null);
    if (await write.run('the offsets', () => send('PUT', `${path}/offsets`, asked).then(() => null))) onDone();
  };
  return (
    <>
      {topics.map((topic) => (
        <p class="actions" key={topic}>
          {topic}
          <button type="button" disabled={write.busy} onClick={() => setAsked({ topic, to: 'earliest' })}>
            Read again from the start
          </button>
          <button type="button" disabled={write.busy} onClick={() => setAsked({ topic, to: 'latest' })}>
            Skip to the end
          </button>
        </p>
      ))}
      {write.outcome}
      {asked && (
        <Confirm
          title={asked.to === 'earliest' ? 'Read again from the start?' : 'Skip to the end?'}
          yes={asked.to === 'earliest' ? 'Read again' : 'Skip'}
          onYes={() => void reset()}
          onClose={() => setAsked(null)}
        >
          <p>
            {asked.to === 'earliest'
              ? `The group gets all records of ${asked.topic} again.`
              : `The group never gets the records of ${asked.topic} that it has not read.`}
          </p>
        </Confirm>
      )}
    </>
  );
};

export const GroupPage = ({ name }: { name: string }): JSX.Element => {
  const path = `/v1/groups/${encodeURIComponent(name)}`;
  const load = async (signal: AbortSignal): Promise<GroupProgress> => (await getJson<GroupProgress>(path, signal)).data;
  const { data, problem, reload } = useLoaded(path, load, REFRESH_MS);
  const [setting, setSetting] = useState<PartitionProgress | null>(null);
  const members = new Map(data?.members.map((member) => [member.id, `${member.clientId} on ${member.clientHost}`]));
  return (
    <>
      <header class="title">
        <h1>
          <a href={link(['groups'])}>Groups</a> / {name}
        </h1>
      </header>
      <ErrorNotice problem={problem} />
      {data && (
        <>
          <p>
            <GroupState of={data} /> · current lag {groupLagText(groupLagOf(data.partitions))}
          </p>
          {!data.partitions.some(({ failure }) => failure) && <NotMoving of={[data]} />}
          <Failures of={data.partitions} />
          {data.deadLetters?.map((source) => (
            <DeadLetters key={source.topic} path={path} of={source} onDone={reload} />
          ))}
          <Charts of={groupCharts(name)} />
          {data.state !== 'empty' ? (
            <p class="muted">To set an offset or skip a record, stop the group’s consumers first.</p>
          ) : (
            <Reset path={path} topics={[...new Set(data.partitions.map(({ topic }) => topic))]} onDone={reload} />
          )}
          <Table
            label="Partitions"
            columns={[
              'Topic',
              { number: 'Partition' },
              { number: 'Committed' },
              { number: 'End' },
              { number: 'Lag' },
              'Member',
              { unseen: 'Set offset' },
            ]}
          >
            {data.partitions.map((place) => {
              const { topic, partition, committedOffset, endOffset, lag, member } = place;
              return (
                <tr key={`${topic}/${partition}`}>
                  <td>
                    <a href={link(['topics', topic])}>{topic}</a>
                  </td>
                  <td class="number">{partition}</td>
                  <td class="number">{numberText(committedOffset)}</td>
                  <td class="number">{numberText(endOffset)}</td>
                  <td class="number">{numberText(lag)}</td>
                  <td title={member ?? ''}>{member === null ? '–' : (members.get(member) ?? member)}</td>
                  <td class="number">
                    <button
                      type="button"
                      disabled={data.state !== 'empty'}
                      aria-label={`Set offset in ${topic}, partition ${partition}`}
                      onClick={() => setSetting(place)}
                    >
                      Set offset
                    </button>
                  </td>
                </tr>
              );
            })}
          </Table>
        </>
      )}
      {setting && (
        <OffsetDialog
          groupPath={path}
          of={setting}
          onDone={() => {
            setSetting(null);
            reload();
          }}
          onClose={() => setSetting(null)}
        />
      )}
    </>
  );
};
