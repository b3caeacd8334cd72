import { expect, test } from '@jest/globals';
import { changedConfigs, type Retention } from '#kernel';
import {
  alteration,
  configsOf,
  configuredTopic,
  raisesTtl,
  replacingAll,
  type ConfiguredTopic,
} from './topic-configs.js';

const PLACES = { partitions: 8, copies: 3, replicas: 3 };
const ALL = { ms: null, bytes: null };
const HOUR = { ms: 3_600_000, bytes: null };

const edits = (configs: Readonly<Record<string, string | null>>) =>
  Object.entries(configs).map(([name, value]) => ({ name, value }));
const created = (configs: Readonly<Record<string, string>>) => ({
  ...PLACES,
  ...configuredTopic(edits(configs), PLACES),
});
const native = (retention: Retention): ConfiguredTopic => ({ ...PLACES, view: { kind: 'map' }, retention });

/** The policy, and the limits of time and size. */
const promised = (topic: ConfiguredTopic): string =>
  configsOf(topic)
    .slice(0, 3)
    .map(({ value }) => value)
    .join(' ');

test.each([
  [
    { 'cleanup.policy': 'compact', 'retention.ms': '5000', 'retention.bytes': '1' },
    HOUR,
    { kind: 'map', defaultTtlMs: null },
  ],
  [
    { 'cleanup.policy': 'compact,delete', 'retention.ms': '5000' },
    { ms: 5000, bytes: null },
    { kind: 'map', defaultTtlMs: 5000 },
  ],
  [{ 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '5000' }, { ms: 5000 }, { kind: 'map' }],
  [{ 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '7200000' }, { ms: 7_200_000 }, { kind: 'map' }],
  [{ 'cleanup.policy': 'compact,delete', 'retention.ms': '86400000' }, HOUR, { defaultTtlMs: 86_400_000 }],
  [{ 'retention.ms': '-1', 'retention.bytes': '1000' }, { ms: null, bytes: 8000 }, { kind: 'none' }],
  [{ 'retention.ms': '0' }, { ms: 1, bytes: null }, { kind: 'none' }],
  [{ 'retention.ms': '9223372036854775807', 'retention.bytes': '9007199254740991' }, ALL, { kind: 'none' }],
])('the configs %j give the retention %j and the view %j, and read back', (configs, retention, view) => {
  const topic = created(configs);
  expect(topic).toMatchObject({ retention, view });
  const set = configsOf(topic).filter(({ isSet }) => isSet);
  expect(Object.fromEntries(set.map(({ name, value }) => [name, value]))).toEqual(configs);
});

test('a topic without configs is described as compacted alone only if its log is never trimmed', () => {
  expect(promised(native(ALL))).toBe('compact -1 -1');
  expect(promised(native({ ms: 5000, bytes: 8000 }))).toBe('compact,delete 5000 1000');
  expect(promised(native('state'))).toBe('compact 0 -1');
  expect(alteration(native('state'), edits({ 'retention.ms': '3600000' })).retention).toEqual(HOUR);
});

test('a change of the policy starts or stops the retention that was given earlier', () => {
  const compacted = created({ 'cleanup.policy': 'compact', 'retention.ms': '5000' });
  expect(alteration(compacted, edits({ 'retention.ms': '1' })).retention).toEqual(HOUR);
  expect(alteration(compacted, edits({ 'cleanup.policy': 'delete' })).retention).toEqual({ ms: 5000, bytes: null });
  expect(alteration(native({ ms: 5000, bytes: null }), edits({ 'cleanup.policy': 'compact' })).retention).toEqual(ALL);
});

test('other configs, and values that are written back, leave the retention alone', () => {
  expect(alteration(native('state'), edits({ 'segment.ms': '5', 'retention.ms': '0' })).retention).toBeNull();
});

test('replacing all configs keeps a policy that is not named', () => {
  const topic = created({ 'cleanup.policy': 'compact', 'segment.ms': '5' });
  const { configs, retention } = alteration(topic, replacingAll(topic, edits({ 'retention.ms': '1' })));
  expect(changedConfigs(topic.configs, configs)).toEqual({ 'cleanup.policy': 'compact', 'retention.ms': '1' });
  expect(retention).toEqual(HOUR);
});

test('a raised retention leaves the history as it is, and raises the TTL', () => {
  const windows = created({ 'cleanup.policy': 'compact,delete', 'retention.ms': '86400000' });
  const changes: Record<string, string>[] = [
    { 'retention.ms': '7200000' },
    { 'retention.ms': '90000000' },
    { 'cleanup.policy': 'compact' },
  ];
  const altered = changes.map((configs) => alteration(windows, edits(configs)));
  expect(altered.map(({ retention }) => retention)).toEqual([HOUR, HOUR, HOUR]);
  expect(altered.map(({ configs }) => raisesTtl(windows, configs))).toEqual([false, true, true]);
});

test('a log that 0.3.0 has kept for a raised retention stays as long, since it has keys that the view has lost', () => {
  const retention = { ms: 90_000_000, bytes: null };
  const raised = { ...created({ 'cleanup.policy': 'compact,delete', 'retention.ms': '90000000' }), retention };
  expect(alteration(raised, edits({ 'retention.ms': '99000000' })).retention).toEqual(retention);
});

test('a policy that is written back keeps the retention that a TTL implies', () => {
  const topic: ConfiguredTopic = { ...native(HOUR), compact: true, view: { kind: 'map', defaultTtlMs: 7_200_000 } };
  const { configs } = alteration(topic, edits({ 'cleanup.policy': 'compact,delete' }));
  expect(configs).toEqual({ 'cleanup.policy': 'compact,delete', 'retention.ms': '7200000' });
});

test('until the cluster can compact, the log of a compacted topic is never trimmed', () => {
  const topic = configuredTopic(edits({ 'cleanup.policy': 'compact' }), PLACES, false);
  expect([topic.compact, topic.retention]).toEqual([undefined, ALL]);
});

test('a topic that was compacted by its settings is described by its TTL and its history', () => {
  const topic = { ...native({ ms: 5000, bytes: null }), compact: true };
  expect(promised(topic)).toBe('compact -1 -1');
  expect(configsOf(topic)).toContainEqual({ name: 'max.compaction.lag.ms', value: '5000', isSet: true });
  expect(promised({ ...topic, view: { kind: 'map', defaultTtlMs: 9000 } })).toBe('compact,delete 9000 -1');
});

const NEVER = { 'min.compaction.lag.ms': String(Number.MAX_SAFE_INTEGER) };
const BY_SIZE = { ms: null, bytes: 8000 };
const SIZE_ALONE = { 'retention.ms': '-1', 'retention.bytes': '1000' };

test.each<[Partial<ConfiguredTopic>, Record<string, string>]>([
  [{}, { 'cleanup.policy': 'compact', ...NEVER }],
  [{ configs: { 'cleanup.policy': 'compact' } }, { 'cleanup.policy': 'compact', ...NEVER }],
  [{ configs: { 'cleanup.policy': 'delete' } }, { 'cleanup.policy': 'delete', 'retention.ms': '-1' }],
  [{ retention: HOUR }, { 'cleanup.policy': 'compact,delete', 'retention.ms': '3600000', ...NEVER }],
  [{ retention: BY_SIZE }, { 'cleanup.policy': 'compact,delete', ...SIZE_ALONE, ...NEVER }],
  [{ hasEvents: true }, { 'retention.ms': '-1' }],
  [{ hasEvents: true, retention: HOUR }, { 'retention.ms': '3600000' }],
  [{ view: { kind: 'none' } }, { 'retention.ms': '-1' }],
  [created({ 'retention.bytes': '1000' }), SIZE_ALONE],
  [{ view: { kind: 'none' }, retention: BY_SIZE }, SIZE_ALONE],
  [{ view: { kind: 'none' }, retention: 'state' }, { 'retention.ms': '0' }],
  [{ retention: 'state' }, { 'cleanup.policy': 'compact', 'retention.ms': '0' }],
  [{ compact: true, retention: HOUR }, { 'cleanup.policy': 'compact' }],
  [{ compact: true }, { 'cleanup.policy': 'compact', ...NEVER }],
  [
    { compact: true, configs: { 'cleanup.policy': 'delete' } },
    { 'cleanup.policy': 'delete', 'retention.ms': '-1' },
  ],
])('a Kafka topic keeps what one with %j does, given the set configs %j', (settings, configs) => {
  const topic = { ...native(ALL), ...settings };
  const set = configsOf(topic).filter(({ isSet }) => isSet);
  expect(Object.fromEntries(set.map(({ name, value }) => [name, value]))).toEqual(configs);
  expect(alteration(topic, replacingAll(topic, set)).retention).toBeNull();
});
