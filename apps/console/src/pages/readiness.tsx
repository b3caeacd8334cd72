import type { ComponentChildren, JSX } from 'preact';
import type { Cluster } from '#api';
import { unreachableSince } from '../api';
import { checks, cluster, problems, views, type Check } from '../cluster-state';
import { countOf } from '../counts';
import { troublesOfView } from '../flow/troubles';
import { distinctProblems } from '../left-out';
import { State } from '../parts/basics';
import { link } from '../route';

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

/** Shows the node's checks. It is green only if the views are known to be complete, and the cluster reports no problem. */
export const Readiness = (): JSX.Element | null => {
  if (unreachableSince.value !== null) return <Verdict is="bad" title="No answer" />;
  if (!checks.value) return null;
  const failed = checks.value.filter(({ ok }) => !ok);
  const ofCluster = cluster.value?.problems ?? [];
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
  const troubles = views.value.flatMap((view) =>
    troublesOfView(view, ofCluster).flatMap((trouble) =>
      trouble.is === 'bad' ? [{ ...trouble, view: view.view }] : [],
    ),
  );
  if (troubles.length + ofCluster.length > 0)
    return (
      <Verdict is="bad" title="Ready, with problems">
        {troubles.slice(0, TROUBLES_SHOWN).map(({ view, title, isListed }, i) => (
          <a key={i} href={isListed ? link(['views', view, 'dead-letters']) : link(['flow'])}>{`${view}: ${title}`}</a>
        ))}
        {troubles.length > TROUBLES_SHOWN && (
          <a href={link(['flow'])}>{`${troubles.length - TROUBLES_SHOWN} more in Flow`}</a>
        )}
        {troubles.length === 0 && 'they are listed below'}
      </Verdict>
    );
  return <Verdict is="good" title="Ready">{`all ${checks.value.length} checks pass`}</Verdict>;
};
