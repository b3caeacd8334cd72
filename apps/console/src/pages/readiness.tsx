import type { ComponentChildren, JSX } from 'preact';
import type { Cluster } from '#api';
import { unreachableSince } from '../api';
import { checks, cluster, problems, views, type Check } from '../cluster-state';
import { countOf } from '../counts';
import { troublesOfView } from '../flow/troubles';
import { stuckAmong } from '../group-progress';
import { distinctProblems } from '../left-out';
import { State } from '../parts/basics';
import { link } from '../route';
import { useGroups } from './groups';

const TROUBLES_SHOWN = 3;

export const failedChecksText = (count: number): string => (count === 1 ? 'One check fails' : `${count} checks fail`);

/** A check joins its faults with semicolons. Those that the cluster's problems repeat are left to that list. */
const checkText = ({ name, detail = 'fails' }: Check, listed: Cluster['problems']): string => {
  const own = detail.split('; ').filter((fault) => !listed.some((problem) => problem.detail.includes(fault)));
  return `This node’s check ${name}: ${own.join('; ') || 'fails for a problem below'}`;
};

const Verdict = ({
  is,
  title,
  children,
}: {
  is: 'good' | 'busy' | 'bad';
  title: string;
  children?: ComponentChildren;
}): JSX.Element => (
  <div>
    <b>
      <State is={is}>{title}</State>
    </b>
    {children}
  </div>
);

/** Shows the node's checks. It is green only if the views are known to be complete, no group is stuck, and the cluster reports no problem. */
export const Readiness = (): JSX.Element | null => {
  const groups = useGroups();
  if (unreachableSince.value !== null) return <Verdict is="bad" title="No answer" />;
  if (!checks.value) return null;
  const failed = checks.value.filter(({ ok }) => !ok);
  const ofCluster = cluster.value?.problems.filter(({ isWarning }) => !isWarning) ?? [];
  const listed = distinctProblems(ofCluster);
  if (failed.length > 0)
    return (
      <Verdict
        is="bad"
        title={listed.length > 0 ? countOf(listed.length, 'cluster problem') : failedChecksText(failed.length)}
      >
        {failed.map((check) => (
          <span key={check.name}>{checkText(check, listed)}</span>
        ))}
      </Verdict>
    );
  if (problems.value.views)
    return (
      <Verdict is="busy" title="Ready">
        the state of the views is unknown
      </Verdict>
    );
  if (views.value === null) return null;
  const troubles = [
    ...(groups.data ?? [])
      .filter(({ partitions = [] }) => stuckAmong(partitions).length > 0)
      .map(({ group }) => ({ text: `${group}: stuck`, path: ['groups', group] })),
    ...views.value.flatMap((view) =>
      troublesOfView(view, ofCluster)
        .filter(({ is }) => is === 'bad')
        .map(({ title, isListed }) => ({
          text: `${view.view}: ${title}`,
          path: isListed ? ['views', view.view, 'dead-letters'] : ['flow'],
        })),
    ),
  ];
  if (troubles.length + ofCluster.length > 0)
    return (
      <Verdict is="bad" title="Ready, with problems">
        {troubles.slice(0, TROUBLES_SHOWN).map(({ text, path }, i) => (
          <a key={i} href={link(path)}>
            {text}
          </a>
        ))}
        {troubles.length > TROUBLES_SHOWN && (
          <a href={link(['flow'])}>{`${troubles.length - TROUBLES_SHOWN} more in Flow`}</a>
        )}
        {troubles.length === 0 && 'they are listed below'}
      </Verdict>
    );
  return <Verdict is="good" title="Ready">{`all ${checks.value.length} checks pass`}</Verdict>;
};
