import { ownerOfPartials } from '#kernel';
import type { ProjectionDefinition } from './definition.js';

/** Whether a new version may begin although the log lacks events that its predecessor has counted. */
export const mayForget = ({ from, migration }: ProjectionDefinition): boolean => from !== null || migration !== null;

/** Returns the advice for a version that would forget what version `before` has counted. */
export const remedyForForgetting = ({ id }: ProjectionDefinition, before: number): string => {
  const retained = "give it from: 'retained', which counts only the retained events and drops the rest for good";
  return ownerOfPartials(id) === null
    ? `Carry the states over with migrate: { from: the class or fold of version ${before}, state: (old) => next }, or ${retained}`
    : `As migrate, which carries states over, is for projections only, ${retained}`;
};

/** Returns the advice for a version that version `later` has replaced on a trimmed topic. */
export const remedyForGoingBack = ({ id }: ProjectionDefinition, later: number): string => {
  const option = ownerOfPartials(id) === null ? 'migrate' : "from: 'retained', which drops the trimmed events";
  return `To go back to this code, release it as version ${later + 1} with ${option}`;
};
