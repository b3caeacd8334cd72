import { isDeepStrictEqual } from 'node:util';
import { formatByteSize } from './byte-size.js';
import { formatDurationMs } from './duration.js';
import { topicSettingsOf, type GivenTopicSettings, type Retention, type TopicSettings } from './topic-settings.js';

/** A setting that a declaration states, and that its topic does not have. */
export interface SettingDifference {
  /** The setting's name. Settings of the view have a prefix, as in `view.defaultTtlMs`. */
  readonly setting: string;
  readonly declared: unknown;
  readonly actual: unknown;
}

/** A topic's settings, or its description, which lists the partitions. */
type ActualSettings = Omit<TopicSettings, 'partitions'> & { readonly partitions: number | readonly unknown[] };

/** Each setting of the view counts by itself, and any other setting as a whole. */
const flat = ({ view, ...others }: GivenTopicSettings): Record<string, unknown> => ({
  ...others,
  ...Object.fromEntries(Object.entries(view ?? {}).map(([name, value]) => [`view.${name}`, value])),
});

const comparable = ({ partitions, compact = false, expiredTo, ...others }: ActualSettings): Record<string, unknown> =>
  flat({
    ...others,
    partitions: typeof partitions === 'number' ? partitions : partitions.length,
    compact,
    expiredTo: expiredTo ?? null,
  });

/** A copy that does not depend on the realm or the prototype of the value. */
const plain = (value: unknown): unknown => JSON.parse(JSON.stringify(value ?? null));

/** Compares only the settings that are stated, which must be valid. */
export const statedDifferences = (stated: GivenTopicSettings, topic: ActualSettings): SettingDifference[] => {
  const [declared, actual] = [comparable(topicSettingsOf(stated) as TopicSettings), comparable(topic)];
  return Object.entries(flat(stated))
    .filter(
      ([setting, value]) => value !== undefined && !isDeepStrictEqual(plain(declared[setting]), plain(actual[setting])),
    )
    .map(([setting]) => ({ setting, declared: declared[setting], actual: actual[setting] }));
};

/** Writes a retention as `--retention` takes it. */
export const retentionText = (retention: NonNullable<GivenTopicSettings['retention']>): string => {
  if (retention === 'state') return 'state';
  const { ms, bytes } = retention;
  return [ms && formatDurationMs(ms), bytes && formatByteSize(bytes)].filter(Boolean).join(',') || 'all';
};

export const settingText = (setting: string, value: unknown): string =>
  setting === 'retention' ? retentionText(value as Retention) : JSON.stringify(value);

export const differenceText = ({ setting, declared, actual }: SettingDifference): string =>
  `${setting} is ${settingText(setting, actual)} and declared as ${settingText(setting, declared)}`;
