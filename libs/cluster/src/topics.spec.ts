import { describe, expect, test } from '@jest/globals';
import {
  INTAKE_TOPIC,
  LEVEL_OF,
  RELEASES_SETTINGS,
  RELEASES_TOPIC,
  asGroupId,
  asLogTime,
  asNodeId,
  asOffset,
  asTerm,
  type ConfiguredTopicChanges,
} from '#kernel';
import { encodeBatch, stampBatch, type RecordInput } from '#wire';
import { clusterStatus } from './cluster-status.js';
import { ClusterMetadata } from './metadata.js';
import { recordOf } from './records.js';
import { Reports } from './reports.js';
import { decideSplit } from './split-rules.js';
import { alterTopic, bindTopic, createTopic, recordOfTopic, type TopicSpec } from './topics.js';
import { lateTtlChanges } from './ttl-changes.js';

const WEEK = { ms: 7 * 86_400_000, bytes: null };
const NODE = asNodeId(1);

const start = (level: number = LEVEL_OF.kafkaTopics) => {
  const metadata = new ClusterMetadata();
  const apply = (records: readonly RecordInput[]): void => {
    const batch = encodeBatch(records, { createTime: 0 });
    const firstOffset = asOffset(metadata.offset + 1);
    stampBatch(batch, { firstOffset, term: asTerm(1), logTime: asLogTime(1), group: asGroupId(0) });
    metadata.apply(batch);
  };
  apply([recordOf('level', { level })]);
  const known = {
    clusterId: 'c',
    node: NODE,
    metadata,
    needs: new Map(),
    regions: [],
    refused: new Set([]),
    nowMs: 0,
  };
  return {
    apply,
    metadata,
    topic: (name: string) => metadata.topics.get(name),
    create: (spec: TopicSpec) => apply(createTopic(spec, metadata, [NODE])),
    alter: (changes: ConfiguredTopicChanges) => apply(alterTopic(asGroupId(1), changes, metadata, 0)),
    warnings: () =>
      clusterStatus({ ...known, reports: new Reports({ monotonicMs: () => 0 }) })
        .problems.filter(({ code }) => code === 'keys-trimmed')
        .map(({ detail }) => detail),
  };
};

test('a change of some configs keeps the others, and a retention of its own replaces those of retention', () => {
  const { create, alter, topic } = start();
  create({
    name: 'a',
    retention: WEEK,
    configs: { 'retention.ms': String(WEEK.ms), 'segment.ms': '1', 'flush.ms': '1' },
  });
  alter({ configs: { 'flush.ms': null, 'segment.ms': '2' } });
  expect(topic('a')?.configs).toEqual({ 'retention.ms': String(WEEK.ms), 'segment.ms': '2' });
  alter({ retention: 'state' });
  expect(topic('a')?.configs).toEqual({ 'segment.ms': '2' });
});

test('a topic whose policy is compact alone gets a retention only together with another policy', () => {
  const { create, alter, topic } = start();
  create({ name: 'a', configs: { 'cleanup.policy': 'compact' } });
  for (const retention of [WEEK, 'state'] as const) expect(() => alter({ retention })).toThrow('would lose keys');
  alter({ retention: WEEK, configs: { 'cleanup.policy': 'compact,delete' } });
  expect(topic('a')?.retention).toEqual(WEEK);
});

test('the status names the trimmed views of earlier releases until their retention is set again', () => {
  const { apply, create, alter, warnings } = start();
  apply([
    recordOf('topic/old', { name: 'old', partitions: [1], retention: WEEK }),
    recordOf('topic/whole', { name: 'whole', partitions: [2] }),
    recordOf('topic/__groups', { name: '__groups', partitions: [3], retention: 'state' }),
  ]);
  create({ name: 'new', retention: WEEK });
  alter({ copies: 1 });
  expect(warnings()).toEqual([expect.stringContaining('live keys: old. ')]);
  alter({ retention: WEEK });
  expect(warnings()).toEqual([]);
});

test.each(['__heartbeats', 'n'.repeat(249)])('the name %s waits for the level at which all nodes know it', (name) => {
  expect(() => start(LEVEL_OF.kafkaTopics - 1).create({ name })).toThrow('not all nodes');
  const { create, topic } = start();
  create({ name });
  expect(topic(name)?.name).toBe(name);
});

test('a topic that becomes compacted gets an hour of history, and stays compacted while its policy promises every key', () => {
  const { create, alter, topic } = start();
  create({ name: 'a', configs: { 'cleanup.policy': 'compact' } });
  alter({ compact: true });
  expect(topic('a')).toMatchObject({ compact: true, retention: { ms: 3_600_000, bytes: null } });
  alter({ retention: WEEK });
  expect(topic('a')).toMatchObject({ compact: true, retention: WEEK });
  expect(() => alter({ retention: 'state' })).toThrow('a time, not state');
  expect(() => alter({ retention: { ms: null, bytes: 1 } })).toThrow('give a time beside the size');
  expect(() => alter({ compact: false, retention: { ms: null, bytes: null } })).toThrow('would lose keys');
  alter({ compact: false, configs: { 'cleanup.policy': 'delete' } });
  expect(topic('a')).not.toHaveProperty('compact');
});

test('compaction needs a view, and a cluster whose nodes all know it', () => {
  expect(() => start().create({ name: 'a', compact: true, view: { kind: 'none' } })).toThrow('needs its view');
  expect(() => start(LEVEL_OF.compaction - 1).create({ name: 'a', compact: true })).toThrow('compacted topics');
  const early = start(LEVEL_OF.compaction - 1);
  early.create({ name: 'a' });
  expect(() => early.alter({ compact: true })).toThrow('compacted topics');
});

const HOUR = { ms: 3_600_000, bytes: null };
const WINDOWS: TopicSpec = {
  name: 'a',
  compact: true,
  view: { defaultTtlMs: 2 * HOUR.ms },
  configs: { 'cleanup.policy': 'compact,delete', 'retention.ms': String(2 * HOUR.ms) },
};

test('the TTL of a compacted topic follows its configs, and the topic remembers the first', () => {
  const { create, alter, topic } = start(LEVEL_OF.changedTtl);
  create(WINDOWS);
  alter({ retention: HOUR, configs: { 'cleanup.policy': 'compact' } });
  const firstMs = 2 * HOUR.ms;
  expect(topic('a')).toMatchObject({
    view: { defaultTtlMs: null },
    ttlChange: { atMs: 1, firstMs, formerMs: firstMs },
  });
  alter({ retention: { ms: 1, bytes: null }, configs: { 'cleanup.policy': 'delete', 'retention.ms': '0' } });
  expect(topic('a')).toMatchObject({ view: { defaultTtlMs: 1 }, ttlChange: { atMs: 2, firstMs, formerMs: null } });
});

test.each([
  ['raised', WEEK, String(WEEK.ms), [{ view: { defaultTtlMs: WEEK.ms }, ttlChange: { formerMs: WEEK.ms } }]],
  ['lowered', HOUR, String(HOUR.ms), [{ view: { defaultTtlMs: HOUR.ms } }]],
  ['left out by a client that wrote the policy back', HOUR, null, []],
])('when the level rises, a TTL catches up with a retention that was %s', (_how, retention, ms, late) => {
  const { create, alter, apply, metadata } = start(LEVEL_OF.changedTtl - 1);
  create(WINDOWS);
  alter({ retention, configs: { 'retention.ms': ms } });
  expect(lateTtlChanges(metadata, 0)).toEqual([]);
  apply([recordOf('level', { level: LEVEL_OF.changedTtl })]);
  expect(lateTtlChanges(metadata, 0)).toMatchObject(late);
});

describe('a bound topic', () => {
  const FIRST = asGroupId(1);
  const EXPIRING = { 'cleanup.policy': 'compact,delete', 'retention.ms': '1000' };

  test('gains no partitions until it is unbound, and neither does the topic of the intake', () => {
    const { create, apply, metadata, topic } = start(LEVEL_OF.intakes);
    create({ name: 'a', intake: 'postgres' });
    create({ name: INTAKE_TOPIC });
    const split = (name: string) =>
      decideSplit(topic(name)!, { partitions: 2 }, { metadata, beats: new Map(), nowMs: 0, pauseMs: 0 });
    expect(() => split('a')).toThrow('cannot gain partitions: it follows PostgreSQL');
    expect(() => split(INTAKE_TOPIC)).toThrow('it belongs to the system');
    apply(bindTopic(FIRST, null, metadata));
    apply(split('a'));
    expect(() => bindTopic(FIRST, 'postgres', metadata)).toThrow('is gaining partitions');
    const { growth: _growth, ...unsplit } = topic('a')!;
    apply([recordOfTopic({ ...unsplit, isSettling: true })]);
    expect(() => bindTopic(FIRST, 'postgres', metadata)).toThrow('is gaining partitions');
  });

  test('is no target of expiredTo, whichever comes first', () => {
    const { create, alter, apply, metadata } = start(LEVEL_OF.intakes);
    create({ name: 'a' });
    create({ name: 'bound', intake: 'postgres' });
    expect(() => create({ name: 'b', expiredTo: 'bound' })).toThrow('follows PostgreSQL');
    expect(() => alter({ expiredTo: 'bound' })).toThrow('follows PostgreSQL');
    apply(bindTopic(asGroupId(2), null, metadata));
    alter({ expiredTo: 'bound' });
    expect(() => bindTopic(asGroupId(2), 'postgres', metadata)).toThrow('the expired entries of a go to topic bound');
  });

  test("gets no TTL from Kafka's configs, and keeps its binding through other changes", () => {
    const { create, alter, topic } = start(LEVEL_OF.intakes);
    create({ name: 'a', compact: true, intake: 'postgres' });
    expect(() => alter({ retention: WEEK, configs: EXPIRING })).toThrow('its entries would expire');
    expect(() => alter({ configs: EXPIRING })).toThrow('its entries would expire');
    alter({ retention: WEEK, configs: { 'cleanup.policy': 'compact' } });
    expect(topic('a')).toMatchObject({ intake: 'postgres', retention: WEEK, view: { defaultTtlMs: null } });
  });
});

test('the topic of releases is created only at its level, and only by its exact name', () => {
  const releases = { name: RELEASES_TOPIC, ...RELEASES_SETTINGS };
  expect(() => start(LEVEL_OF.releases - 1).create(releases)).toThrow('know releases yet');
  const { create, topic } = start(LEVEL_OF.releases);
  expect(() => create({ ...releases, name: RELEASES_TOPIC.toUpperCase() })).toThrow('kept for the system');
  create(releases);
  expect(topic(RELEASES_TOPIC)?.partitions).toHaveLength(2);
});
