import type { TopicDescription } from '#client';
import {
  settingText,
  statedDifferences,
  type GivenTopicSettings,
  type Retention,
  type SettingDifference,
} from '#kernel';

/** One line of `tideline apply`. */
export interface PlannedStep {
  readonly topic: string;
  readonly action: 'create' | 'change' | 'cannot change';
  readonly setting: string | null;
  readonly from: unknown;
  readonly to: unknown;
  /** The reason why the change is impossible or needs a confirmation. */
  readonly note: string | null;
}

/** Returns the step as a table shows it. The settings of a new topic are listed in `to`. */
export const rowOfStep = (step: PlannedStep): Readonly<Record<string, unknown>> => {
  const { setting, from, to } = step;
  if (setting !== null) return { ...step, from: settingText(setting, from), to: settingText(setting, to) };
  const stated = Object.entries(to as GivenTopicSettings).filter(([, value]) => value !== undefined);
  return { ...step, to: stated.map(([name, value]) => `${name} ${settingText(name, value)}`).join(', ') || null };
};

/** `state` keeps the least, and a limit of null the most. */
const keepsLess = (next: Retention, now: Retention): boolean => {
  if (next === 'state' || now === 'state') return next === 'state';
  return (['ms', 'bytes'] as const).some((limit) => (next[limit] ?? Infinity) < (now[limit] ?? Infinity));
};

const obstacleTo = ({ setting, declared, actual }: SettingDifference, { copies }: TopicDescription): string | null => {
  if (copies === 0) return 'the topic is one of Kafka, and is changed there';
  if (setting.startsWith('view.')) return 'a view stays as it was created';
  if (setting === 'partitions' && (declared as number) % (actual as number) !== 0)
    return 'partitions only grow to a multiple';
  return null;
};

const lossBy = ({ setting, declared, actual }: SettingDifference): string | null => {
  if (setting === 'partitions') return 'cannot be undone, and parts keys that a transaction may need together';
  if (setting === 'compact')
    return declared ? 'deletes all but the last record of a key' : 'readers lose the keys beyond the retention';
  return setting === 'retention' && keepsLess(declared as Retention, actual as Retention) ? 'deletes records' : null;
};

/** Returns what it takes for a topic to have its declared settings. `topic` is undefined if it does not exist. */
export const stepsFor = (
  { name, settings }: { readonly name: string; readonly settings: GivenTopicSettings },
  topic: TopicDescription | undefined,
): PlannedStep[] => {
  if (topic === undefined)
    return [{ topic: name, action: 'create', setting: null, from: null, to: settings, note: null }];
  return statedDifferences(settings, topic).map((difference) => {
    const { setting, declared: to, actual: from } = difference;
    const obstacle = obstacleTo(difference, topic);
    const action = obstacle === null ? 'change' : 'cannot change';
    return { topic: name, action, setting, from, to, note: obstacle ?? lossBy(difference) };
  });
};
