import type { GroupSummary, HandlerFailure, PartitionProgress } from '#api';
import { confidential, shellWord, type ClusterProblem } from '#kernel';
import type { Failure, Setback } from './setbacks.js';

/** Whether the group is still where it was when the setback was noted. */
export const stillHolds = (setback: Setback, committedOffset: number | null): boolean => {
  if (setback.kind === 'stall') return committedOffset === setback.committedOffset;
  if (setback.kind === 'replay') return setback.letterWaits;
  return committedOffset === null || committedOffset <= setback.offset;
};

const timeOf = (ms: number): string => new Date(ms).toISOString();

const failureOf = (
  { offset, attempts, hasStopped, lastMs, error, stack }: Failure,
  mayRead: boolean,
): HandlerFailure => ({
  offset,
  attempts,
  stopped: hasStopped,
  lastAttemptAt: timeOf(lastMs),
  ...(mayRead && { error, stack }),
});

/** Describes the setbacks that hold in one partition. One failed attempt is no reason for alarm while a second one is to come. */
export const stuckMembersOf = (
  setbacks: readonly Setback[],
  mayRead: boolean,
): Pick<PartitionProgress, 'stuckSince' | 'failure'> => {
  const failure = setbacks
    .flatMap((each) => (each.kind === 'stall' ? [] : [each]))
    .toSorted((a, b) => a.lastMs - b.lastMs)
    .at(-1);
  const isStuck = setbacks.some((each) => each.kind === 'stall' || each.hasStopped || each.attempts > 1);
  return {
    ...(isStuck && { stuckSince: timeOf(Math.min(...setbacks.map(({ sinceMs }) => sinceMs))) }),
    ...(failure && { failure: failureOf(failure, mayRead) }),
  };
};

const ERROR_CHARS_MAX = 200;

const causeOf = ({ topic, failure }: PartitionProgress): string => {
  if (failure === undefined) return 'records wait, and its consumer commits nothing';
  const { offset, attempts, stopped, error = '' } = failure;
  const quoted = confidential([topic], JSON.stringify(error.slice(0, ERROR_CHARS_MAX)));
  const times = attempts === 1 ? 'once' : `${attempts} times`;
  return `its handler has failed ${times} at offset ${offset}${stopped ? ', which has stopped the consumer' : ''}: ${quoted}`;
};

/** Returns the cluster's problem for a group, if it is stuck. */
export const problemsOf = ({
  group,
  partitions = [],
}: Pick<GroupSummary, 'group' | 'partitions'>): ClusterProblem[] => {
  const stuck = partitions.filter(({ stuckSince }) => stuckSince !== undefined);
  if (stuck.length === 0) return [];
  const first = stuck.find(({ failure }) => failure !== undefined) ?? stuck[0];
  const others = stuck.length === 1 ? '' : ` and ${stuck.length - 1} more`;
  const name = shellWord(group);
  const command = `tideline group describe ${group.startsWith('-') ? '-- ' : ''}${name}`;
  const where = `${first.topic}/${first.partition}${others} since ${first.stuckSince}`;
  return [{ code: 'group-stuck', detail: `group ${name} is stuck in ${where}: ${causeOf(first)}. See: ${command}` }];
};
