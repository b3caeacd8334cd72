import {
  LINEARIZABLE_READS,
  TidelineError,
  asGroupId,
  GROUPS_TOPIC,
  nameProblem,
  sameButForCase,
  topicSettingsOf,
  type GivenTopicSettings,
  type GroupId,
  type NodeId,
  type TopicChanges,
  type TopicReads,
  type TopicSettings,
} from '#kernel';
import type { RecordInput } from '#wire';
import { isDeepStrictEqual } from 'node:util';
import type { ClusterMetadata, Members } from './metadata.js';
import { choosePlaces } from './places.js';
import { differencesOf, placeKey, recordOf, settingsOf, topicKey, type TopicEntry } from './records.js';
import { SPREAD_REGIONS, assertRegionsKnown, checkRegions, regionsOf } from './regions.js';

/* The records that create, alter and delete a topic; none if nothing would change. Pure. */

/** A topic with the settings that are given for it. */
export interface TopicSpec extends GivenTopicSettings {
  readonly name: string;
}

const validSettings = (given: GivenTopicSettings): TopicSettings => {
  const settings = topicSettingsOf(given);
  if (typeof settings === 'string') throw new TidelineError('bad-request', settings);
  return settings;
};

/** Returns the record of a topic. Settings that programs before level 3 do not know are left out where they are not set. */
export const recordOfTopic = ({ regions, spread, reads, ...topic }: TopicEntry): RecordInput =>
  recordOf(topicKey(topic.name), {
    ...topic,
    ...(regions.length > 0 && { regions }),
    ...(spread && { spread }),
    ...(!isDeepStrictEqual(reads, LINEARIZABLE_READS) && { reads }),
  });

/** Errors: `unsupported-version`, `bad-request`. */
const checkSpread = (settings: TopicSettings, members: Members): void => {
  if (!settings.spread) return;
  assertRegionsKnown(members.level);
  const { home, far } = regionsOf(settings, members);
  if (far.length >= SPREAD_REGIONS - 1) return;
  const message = `a topic that is spread has copies in three regions, and there are ${[home ?? [], ...far].flat().join(', ') || 'none'}`;
  throw new TidelineError('bad-request', message);
};

/** Errors: `unsupported-version`. */
const checkReads = (reads: TopicReads, { level }: Members): void => {
  if (!isDeepStrictEqual(reads, LINEARIZABLE_READS)) assertRegionsKnown(level);
};

/** Errors: `bad-request`. */
export const assertDistinctName = (name: string, { topics }: ClusterMetadata): void => {
  const similar = topics.has(name) ? undefined : sameButForCase(name, topics.keys());
  if (similar === undefined) return;
  const message = `there is a topic ${similar}: names that differ only by case are taken for one another`;
  throw new TidelineError('bad-request', message);
};

/** `configured`: voters and learners of group 0. Errors: `bad-request`, `topic-exists`. */
export const createTopic = (
  { name, ...given }: TopicSpec,
  { topics, members, places, nextGroup }: ClusterMetadata,
  configured: readonly NodeId[],
): readonly RecordInput[] => {
  const problem = name === GROUPS_TOPIC ? null : nameProblem(name);
  if (problem !== null) throw new TidelineError('bad-request', problem);
  const settings = validSettings(given);
  const existing = topics.get(name);
  if (existing === undefined) {
    const partitions = Array.from({ length: settings.partitions }, (_, i) => asGroupId(nextGroup + i));
    checkRegions(settings.regions, members);
    checkReads(settings.reads, members);
    checkSpread(settings, members);
    const wanted = { ...settings, ...regionsOf(settings, members) };
    const chosen = choosePlaces(wanted, members.withConfigured(configured), places.values());
    if (chosen.some(({ voters }) => voters.length === 0)) {
      throw new TidelineError('bad-request', `no node in region ${wanted.home} holds logs: start one there first`);
    }
    return [
      recordOfTopic({ ...settings, name, partitions }),
      ...chosen.map((place, i) => recordOf(placeKey(partitions[i]), place)),
    ];
  }
  const differing = differencesOf(settingsOf(existing), settings);
  if (differing.length === 0) return [];
  const way = `this shows them: tideline topic describe ${name}`;
  throw new TidelineError('topic-exists', `topic ${name} exists, and its ${differing.join(', ')} differ; ${way}`, {
    details: { differing },
  });
};

/** `group` is the first partition of the topic. Errors: `unknown-topic`, `bad-request`. */
export const alterTopic = (
  group: GroupId,
  { copies, retention, regions, spread, reads }: TopicChanges,
  metadata: ClusterMetadata,
): readonly RecordInput[] => {
  const topic = metadata.topicOf(group);
  if (topic === undefined) throw new TidelineError('unknown-topic', 'the topic is deleted');
  const before = settingsOf(topic);
  const settings = validSettings({
    ...before,
    copies: copies ?? before.copies,
    retention: retention ?? before.retention,
    regions: regions ?? before.regions,
    spread: spread ?? before.spread,
    reads: reads ?? before.reads,
  });
  if (differencesOf(before, settings).length === 0) return [];
  if (regions) checkRegions(settings.regions, metadata.members);
  if (reads) checkReads(settings.reads, metadata.members);
  checkSpread(settings, metadata.members);
  const { partitions: _partitions, view: _view, ...changed } = settings;
  return [recordOfTopic({ ...topic, ...changed })];
};

/** `group` is the first partition of the topic. */
export const deleteTopic = (group: GroupId, metadata: ClusterMetadata): readonly RecordInput[] => {
  const topic = metadata.topicOf(group);
  return topic === undefined ? [] : [{ key: Buffer.from(topicKey(topic.name)), value: null }];
};
