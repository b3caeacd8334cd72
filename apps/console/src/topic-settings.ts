import type { Topic } from '#api';
import { InputError } from './input-error';

/** A setting of a topic that can be changed. Its text has the syntax of `tideline topic alter`. */
export interface TopicSetting {
  /** The member of `PATCH /v1/topics/{topic}`. */
  readonly member: string;
  readonly label: string;
  readonly hint: string;
  /** The texts to choose from; without them any text can be typed. */
  readonly choices?: readonly string[];
  /** A consequence of a change that cannot be undone. */
  readonly warning?: string;
  text(topic: Topic): string;
  /** Returns the member's value. @throws InputError */
  value(text: string): unknown;
}

type Units = Readonly<Record<string, number>>;

const TIME_UNITS: Units = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 };
const SIZE_UNITS: Units = { TiB: 2 ** 40, GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10, GB: 1e9, MB: 1e6, B: 1 };

/** Formats an amount in the first unit that divides it. */
const amountText = (amount: number, units: Units): string => {
  const [unit, size] = Object.entries(units).find(([, each]) => amount % each === 0)!;
  return `${amount / size}${unit}`;
};

/** Returns null if the text is not a number with one of the units. */
const amountOf = (text: string, units: Units): number | null => {
  const [, number, unit] = /^\s*(\d+(?:\.\d+)?)\s*([a-z]+)\s*$/i.exec(text) ?? [];
  // A capital M is not read as minutes, since it may mean megabytes or months.
  const name = Object.keys(units).find((each) => unit !== 'M' && each.toLowerCase() === unit?.toLowerCase());
  return name === undefined ? null : Math.round(Number(number) * units[name]);
};

export const retentionText = ({ retention }: Pick<Topic, 'retention'>): string => {
  if (retention === 'state') return retention;
  const { ms, bytes } = retention;
  const limits = [ms === null ? [] : amountText(ms, TIME_UNITS), bytes === null ? [] : amountText(bytes, SIZE_UNITS)];
  return limits.flat().join(', ') || 'all';
};

const retentionOf = (text: string): Topic['retention'] => {
  if (text === 'state') return text;
  const limits: { ms: number | null; bytes: number | null } = { ms: null, bytes: null };
  for (const part of text === 'all' ? [] : text.split(',')) {
    const [ms, bytes] = [amountOf(part, TIME_UNITS), amountOf(part, SIZE_UNITS)];
    if (ms !== null && limits.ms === null) limits.ms = ms;
    else if (bytes !== null && limits.bytes === null) limits.bytes = bytes;
    else throw new InputError(`The retention "${text}" is not all, state, or a time and a size such as 7d, 50GiB.`);
  }
  return limits;
};

export const RETENTION: TopicSetting = {
  member: 'retention',
  label: 'Retention',
  hint: 'A time (7d), a size (50GiB), both (7d, 50GiB), state (only the records that views need) or all',
  warning: 'Records beyond the new retention are deleted for good.',
  text: retentionText,
  value: retentionOf,
};

const yesOrNo = (read: (topic: Topic) => boolean): Pick<TopicSetting, 'choices' | 'text' | 'value'> => ({
  choices: ['no', 'yes'],
  text: (topic) => (read(topic) ? 'yes' : 'no'),
  value: (text) => text === 'yes',
});

/** The rows of the settings form. */
export const TOPIC_SETTINGS: readonly TopicSetting[] = [
  RETENTION,
  {
    member: 'compact',
    label: 'Compact',
    hint: 'Readers get all records within the retention (one hour by default), and the latest of each older key',
    warning: 'Records that are overwritten and beyond the retention are deleted for good.',
    ...yesOrNo(({ compact = false }) => compact),
  },
  {
    member: 'partitions',
    label: 'Partitions',
    hint: 'A multiple of the present number. The topic serves while it grows, and the present number cancels that',
    warning: 'A topic cannot shrink again.',
    text: ({ partitions, nextPartitions }) => String(nextPartitions ?? partitions.length),
    value: (text) => {
      if (/^\d+$/.test(text)) return Number(text);
      throw new InputError(`The number of partitions is a whole number, not "${text}".`);
    },
  },
  {
    member: 'copies',
    label: 'Replicas',
    hint: 'Of each partition; fewer while the cluster has too few nodes',
    choices: ['1', '3', '5'],
    text: ({ copies }) => String(copies),
    value: Number,
  },
  {
    member: 'reads',
    label: 'Reads',
    hint: 'The default consistency: linearizable, session, bounded=2s or stale',
    text: ({ reads: { consistency, maxLagMs } }) =>
      maxLagMs === null ? consistency : `${consistency}=${amountText(maxLagMs, TIME_UNITS)}`,
    value: (text) => {
      const maxLagMs = text.startsWith('bounded=') ? amountOf(text.slice('bounded='.length), TIME_UNITS) : null;
      if (maxLagMs !== null) return { consistency: 'bounded', maxLagMs };
      if (['linearizable', 'session', 'stale'].includes(text)) return { consistency: text };
      throw new InputError(`Reads are linearizable, session, bounded=2s or stale, not "${text}".`);
    },
  },
  {
    member: 'expiredTo',
    label: 'Expired entries go to',
    hint: 'A topic that gets each entry that expires or is evicted; empty for none',
    warning: 'Entries that still wait to be sent to the former topic are dropped.',
    text: ({ expiredTo }) => expiredTo ?? '',
    value: (text) => text || null,
  },
  {
    member: 'regions',
    label: 'Regions',
    hint: 'The regions that hold replicas (eu, au), with the voters in the first; or all',
    text: ({ regions }) => regions.join(', ') || 'all',
    value: (text) => (text === 'all' ? [] : text.split(',').map((region) => region.trim())),
  },
  {
    member: 'spread',
    label: 'Spread',
    hint: 'Voters in three regions, so that the topic survives the loss of one',
    ...yesOrNo(({ spread }) => spread),
  },
];
