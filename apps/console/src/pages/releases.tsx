import type { JSX } from 'preact';
import type { Release, ReleaseList } from '#api';
import { getJson } from '../api';
import { dateText } from '../display';
import { useLoaded } from '../loaded';
import { Command, ErrorNotice, State, Table } from '../parts/basics';
import { progressOf, type Report } from '../release-progress';

const POLL_MS = 2000;
const DEPLOY = 'npx tideline deploy src/views.ts';

const STATES = { staged: 'busy', serving: 'good', abandoned: 'bad' } as const;

const Progress = ({ of: { by, step, text } }: { of: Report }): JSX.Element => (
  <div>
    {by}:{' '}
    <State is={step === 'serving' ? 'good' : step === 'failing' ? 'bad' : 'busy'}>
      {/* A steady node still builds. That the next node may begin is of no use to the reader. */}
      {step === 'steady' ? 'building' : step}
    </State>{' '}
    <span class="muted">{text}</span>
  </div>
);

const ReleaseRow = ({ of: release, hosts }: { of: Release; hosts: readonly string[] }): JSX.Element => {
  const { number, state, time, user, message, changes, why } = release;
  return (
    <tr>
      <th class="number">{number}</th>
      <td>{state === 'replaced' ? <span class="muted">{state}</span> : <State is={STATES[state]}>{state}</State>}</td>
      <td>{dateText(Date.parse(time)).slice(0, 19)}</td>
      <td>{user}</td>
      <td class="wraps">{message}</td>
      <td class="wraps">
        {changes.map((change) => (
          <div key={change}>{change}</div>
        ))}
      </td>
      <td class="wraps">
        {why}
        {progressOf(release, hosts).map((report) => (
          <Progress key={report.by} of={report} />
        ))}
      </td>
    </tr>
  );
};

const TurnedOff = (): JSX.Element => (
  <>
    <p class="lead">
      This node takes no releases. To change views without a restart, start all nodes with <code>--deploys</code>.
      Whoever may deploy can then run any code on them.
    </p>
    <Command text="npx tideline start --deploys" name="Command that starts a node" />
    <Command text={DEPLOY} name="Command that deploys" />
  </>
);

/** Lists the releases of `tideline deploy`, the newest first. */
export const Releases = (): JSX.Element => {
  const { data, problem } = useLoaded(
    'releases',
    async (signal) => (await getJson<ReleaseList>('/v1/releases', signal)).data,
    POLL_MS,
  );
  if (problem?.code === 'method-not-allowed')
    return (
      <>
        <h1>Releases</h1>
        <TurnedOff />
      </>
    );
  return (
    <>
      <h1>Releases</h1>
      <ErrorNotice problem={problem}>
        {problem?.code === 'forbidden' && <p>Only those who may deploy see the releases.</p>}
      </ErrorNotice>
      {data?.releases.length === 0 && (
        <>
          <p class="lead">Nothing has been deployed yet.</p>
          <Command text={DEPLOY} name="Command that deploys" />
        </>
      )}
      {data && data.releases.length > 0 && (
        <Table
          label="Releases"
          columns={[{ number: 'Release' }, 'State', 'Time', 'User', 'Message', 'Changes', 'Progress or reason']}
        >
          {data.releases.toReversed().map((release) => (
            <ReleaseRow key={release.number} of={release} hosts={data.hosts} />
          ))}
        </Table>
      )}
    </>
  );
};
