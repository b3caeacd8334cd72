import type { Cluster, GroupSummary, Intake, Outlet, Topic, View } from '#api';
import { countOf } from '../counts';
import { STUCK_HINT, groupLagOf, stuckAmong } from '../group-progress';
import { copiedText, percentCopied } from '../intake-texts';
import { STREAM_PREFIX, handoverText, inputText, lateText, waitText } from '../stream-texts';

/** Something that keeps data from flowing, or from being complete. */
export interface Trouble {
  /** `busy` passes by itself, or may be intended. */
  readonly is: 'bad' | 'busy';
  /** A few words, which fit a box of the picture. */
  readonly title: string;
  /** The reason; empty if the title says all. */
  readonly detail: string;
  /** Whether the view's tab `dead-letters` has the particulars. */
  readonly isListed?: true;
}

const bad = (title: string, detail = ''): Trouble => ({ is: 'bad', title, detail });
const busy = (title: string, detail = ''): Trouble => ({ is: 'busy', title, detail });

export const worstFirst = (troubles: readonly Trouble[]): Trouble[] =>
  troubles.toSorted((a, b) => Number(b.is === 'bad') - Number(a.is === 'bad'));

/** A derived view has one count for the rows of its tables and the events of its topics. */
const omittedText = ({ derived, deadLetters = 0 }: View): string => {
  const kinds = new Set(derived?.sources.map(({ kind }) => kind));
  if (!kinds.has('table')) return countOf(deadLetters, 'skipped event');
  return kinds.has('events') ? `${deadLetters} left out or skipped` : countOf(deadLetters, 'left-out row');
};

/** Only the cluster's status knows of some faults, such as a wait for memory or a mistake of a function. It names the view in its text. */
const problemOf = (wanted: string, { view }: View, ofCluster: Cluster['problems']): string | undefined =>
  ofCluster.find(({ code, detail }) => code === wanted && /\bview ([\w.-]+)/.exec(detail)?.[1] === view)?.detail;

const TITLES_OF_PROBLEMS = { 'view-differs': 'differs between nodes', 'view-mistake': 'mistake in its code' };

export const troublesOfView = (view: View, ofCluster: Cluster['problems']): Trouble[] => {
  const { state, rejection, halted = [], restoring = [], building, derived, stream, deadLetters = 0 } = view;
  const troubles: Trouble[] = [];
  const unbuilt = restoring.find(({ problem }) => problem !== null);
  if (state === 'rejected') troubles.push(bad('rejected', rejection));
  else if (state === 'halted') troubles.push(bad('halted', halted.at(0)?.reason));
  else if (stream?.handover) troubles.push(busy('handover', handoverText(stream.handover)));
  else if (unbuilt) troubles.push(bad('cannot be built', `partition ${unbuilt.partition}: ${unbuilt.problem}`));
  else if (building)
    troubles.push(busy('being built', `version ${building.version}, ${Math.round(building.percent)} %`));
  else if (state === 'building' || restoring.length > 0) troubles.push(busy('being built'));
  const stall = stream?.problem || problemOf('view-stalled', view, ofCluster);
  if (stall) troubles.push(bad('paused', stall));
  if (stream?.waitsFor) {
    const kind = problemOf('view-waiting', view, ofCluster) === undefined ? busy : bad;
    troubles.push(
      kind(`waits for ${inputText(stream.waitsFor).replace(STREAM_PREFIX, '')}`, waitText(stream.waitsFor)),
    );
  }
  if (stream?.lastLate?.isRecent && stream.lateTo === undefined)
    troubles.push(bad(countOf(stream.lateEvents, 'late event'), lateText(stream.lastLate, view.topic)));
  if (stream?.fullKeys?.keys)
    troubles.push(
      bad(`${countOf(stream.fullKeys.keys, 'key')} at a limit`, `${countOf(stream.fullKeys.events, 'event')} skipped`),
    );
  for (const { kind, view: table, topic, problem } of derived?.sources ?? [])
    if (problem) troubles.push(bad('source interrupted', `${kind === 'table' ? table : topic}, ${problem}`));
  if (derived?.waitsFor)
    troubles.push(
      busy(
        derived.isWhole ? 'waits for a transaction' : 'may show parts of transactions',
        `It waits for ${derived.waitsFor}`,
      ),
    );
  if (derived?.publishTo?.problem) troubles.push(bad('cannot publish', derived.publishTo.problem));
  for (const [code, title] of Object.entries(TITLES_OF_PROBLEMS)) {
    const detail = problemOf(code, view, ofCluster);
    if (detail !== undefined) troubles.push(bad(title, detail));
  }
  if (deadLetters > 0) troubles.push({ ...bad(omittedText(view)), isListed: true });
  return worstFirst(troubles);
};

const topicIn = (detail: string): string | undefined => /\btopic ([\w.-]*[\w-])/.exec(detail)?.[1];

/** The problems of intakes and outlets name their topic in their text. Those of a whole source name none. */
const detailOf = (wanted: string, topic: string | undefined, ofCluster: Cluster['problems']): string | undefined =>
  ofCluster.find(({ code, detail }) => code === wanted && topicIn(detail) === topic)?.detail;

/** `intake` is undefined if no node reports it, or the user may not see the cluster. */
export const troublesOfSource = (
  intake: Intake | undefined,
  topics: readonly Topic[],
  ofCluster: Cluster['problems'],
): Trouble[] => {
  const troubles: Trouble[] = [];
  const stop = detailOf('intake-stopped', undefined, ofCluster);
  if (stop !== undefined || intake?.state === 'stopped') troubles.push(bad('stopped', stop));
  else if (intake?.state === 'starting') troubles.push(busy('starting'));
  for (const { name, followed } of topics) {
    if (followed?.state !== 'copying') continue;
    const percent = percentCopied(followed);
    troubles.push(busy(`copying${percent === null ? '' : `, ${percent} %`}`, `${name}: ${copiedText(followed)}`));
  }
  for (const { code, detail } of ofCluster) {
    if (code === 'slot-large') troubles.push(bad('retains much', detail));
    if (code === 'intake-left-out') troubles.push(bad('leaves out rows', detail));
    if (code === 'slot-unbounded') troubles.push(busy('slot has no limit', detail));
  }
  return worstFirst(troubles);
};

export const troublesOfOutlet = ({ topic, state }: Outlet, ofCluster: Cluster['problems']): Trouble[] => {
  if (state === 'stopped') return [bad('stopped', detailOf('outlet-stopped', topic, ofCluster))];
  return state === 'filling' ? [busy('being filled')] : [];
};

const TITLES_OF_BINDINGS = { 'intake-unbound': 'not as declared', 'outlet-stopped': 'outlet stopped' };

const troublesOfBinding = ({ name, followed }: Topic, ofCluster: Cluster['problems']): Trouble[] => {
  const troubles: Trouble[] = [];
  if (followed?.state === 'stopped') troubles.push(bad('not followed', detailOf('intake-stopped', name, ofCluster)));
  if (followed?.state === 'copying') troubles.push(busy('being copied'));
  if (followed?.state === 'waiting') troubles.push(busy('waiting', 'for its source or its copy'));
  if (followed?.hasGap) troubles.push(bad('gap', detailOf('intake-gap', name, ofCluster)));
  for (const [code, title] of Object.entries(TITLES_OF_BINDINGS)) {
    const detail = detailOf(code, name, ofCluster);
    if (detail !== undefined) troubles.push(bad(title, detail));
  }
  return troubles;
};

export const troublesOfTopic = (topic: Topic, ofCluster: Cluster['problems']): Trouble[] => {
  const { partitions, nextPartitions } = topic;
  const silent = partitions.filter(({ commitOffset }) => commitOffset === null).length;
  const leaderless = partitions.filter(({ leader }) => leader === 0).length;
  const troubles: Trouble[] = [];
  if (leaderless > 0) troubles.push(bad('no leader', `in ${countOf(leaderless, 'partition')}`));
  else if (silent > 0) troubles.push(bad('no answer', `from ${countOf(silent, 'partition')}`));
  if (nextPartitions !== undefined) troubles.push(busy('being split', `into ${nextPartitions} partitions`));
  return [...troubles, ...troublesOfBinding(topic, ofCluster)];
};

export const troublesOfGroup = ({ state, partitions = [] }: GroupSummary): Trouble[] => {
  const { offsets } = groupLagOf(partitions);
  const stuck = stuckAmong(partitions).at(0);
  if (stuck?.failure) {
    const { offset, attempts, error } = stuck.failure;
    const where = `${countOf(attempts, 'attempt')} at ${stuck.topic}, partition ${stuck.partition}, offset ${offset}`;
    return [bad('stuck', error === undefined ? where : `${where}: ${error}`)];
  }
  if (stuck) return [bad('stuck', `it commits nothing in ${stuck.topic}, partition ${stuck.partition}. ${STUCK_HINT}`)];
  if (offsets && state === 'empty')
    return [bad('no members', `its lag is ${countOf(offsets, 'offset')}. ${STUCK_HINT}`)];
  if (state === 'rebalancing') return [busy('rebalancing')];
  return state === 'empty' ? [busy('no members')] : [];
};
