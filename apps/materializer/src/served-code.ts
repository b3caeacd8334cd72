import { ownerOfPartials } from '#kernel';
import { codePrintOf, type DeclaredTopics } from '#views';
import type { ServedCode } from '#wire';
import type { HostedViews } from './partition/hosted-views.js';

/**
 * Lists the code by which a host answers and validates. A version that is still built beside the served one does not count. Views and
 * topics that are registered in code have no prints, and are left out.
 */
export const servedCodeOf = (hosted: HostedViews, topics: DeclaredTopics | undefined): ServedCode[] => {
  const ofViews = [...hosted.declared].flatMap(([name, { servedVersion }]): ServedCode[] => {
    const print = servedVersion && ownerOfPartials(name) === null ? codePrintOf(servedVersion.declaration) : null;
    return print === null ? [] : [{ kind: 'view', name, hash: `${servedVersion!.version} ${print.whole}` }];
  });
  return [...ofViews, ...(topics?.servedCode ?? [])];
};
