import { TidelineError } from '#kernel';
import type { ReadPoint } from '#views';

/** Names what decides where a projection or derived view is read, and who takes its barriers: its topic, and which of the two it is. */
export const placementOf = (topicId: string, isDerived: boolean): string =>
  isDerived ? `${topicId}/derived` : topicId;

/** A host calls this with the view's own placement. @throws TidelineError `repartitioned` if the read was routed by another one */
export const assertPlacement = (view: string, at: ReadPoint | undefined, own: string): void => {
  if (at?.placement === undefined || at.placement === own) return;
  throw new TidelineError('repartitioned', `view ${view} is built from another topic now`, { details: { view } });
};
