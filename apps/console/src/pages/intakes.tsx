import type { JSX } from 'preact';
import type { Intake } from '#api';
import { topics } from '../cluster-state';
import { sizeText } from '../display';
import { copiedText, lagText, sourceName } from '../intake-texts';
import { State, Table } from '../parts/basics';

const STATES = { following: 'good', starting: 'busy', stopped: 'bad' } as const;

/** Lists the sources that topics follow. */
export const Intakes = ({ of: intakes }: { of: readonly Intake[] | undefined }): JSX.Element | null =>
  intakes === undefined ? null : (
    <>
      <h2>Sources</h2>
      <Table
        label="Sources"
        columns={[
          'Source',
          'State',
          { number: 'On node' },
          { number: 'Lag' },
          { number: 'Unread' },
          { number: 'Retained' },
        ]}
      >
        {intakes.map(({ source, label, state, node, lagMs, lagBytes, retainedBytes }) => (
          <tr key={`${source} ${node}`}>
            <th>
              {sourceName(source)} <code>{label}</code>
            </th>
            <td>
              <State is={STATES[state]}>{state}</State>
            </td>
            <td class="number">{node}</td>
            <td class="number">{lagMs === null ? '–' : lagText(lagMs)}</td>
            <td class="number">{lagBytes === null ? '–' : sizeText(lagBytes)}</td>
            <td class="number">{retainedBytes === null ? '–' : sizeText(retainedBytes)}</td>
          </tr>
        ))}
      </Table>
    </>
  );

/** Says why the pages of a bound topic offer no writes. */
export const FollowedNotice = ({ topic }: { topic: string }): JSX.Element | null => {
  const { intake, followed } = topics.value?.find(({ name }) => name === topic) ?? {};
  if (intake === undefined) return null;
  return (
    <p class="muted">
      This topic follows{' '}
      {followed && (
        <>
          the {followed.kind} <code>{followed.origin}</code> of{' '}
        </>
      )}
      {sourceName(intake)}, and is written only there.
      {followed?.state === 'copying' && ` Its copy has read ${copiedText(followed)}.`}
    </p>
  );
};
