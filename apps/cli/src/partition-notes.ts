import type { SurveyedPartition } from '#backup';
import { GROUPS_TOPIC, INTAKE_TOPIC, RELEASES_TOPIC } from '#kernel';
import { timeText } from './output.js';

/** The most partitions that one line names. The output of --json has all. */
const NAMES_MAX = 20;

export const isGroupsPartition = (name: string): boolean => name.startsWith(`${GROUPS_TOPIC}/`);

export const isIntakePartition = (name: string): boolean => name.startsWith(`${INTAKE_TOPIC}/`);

export const isReleasesPartition = (name: string): boolean => name.startsWith(`${RELEASES_TOPIC}/`);

export const INTAKE_TEXT = "the intake's position";

const shownName = (name: string): string =>
  isGroupsPartition(name) ? "the consumer groups' offsets" : isIntakePartition(name) ? INTAKE_TEXT : name;

/** Describes the state that a backup has of a partition. */
export const stateText = (time: number | null): string => (time === null ? 'empty' : `as of ${timeText(time)}`);

/** Returns one line for each text, after the names of all partitions that have it. */
export const partitionLines = <Partition extends { readonly name: string }>(
  partitions: readonly Partition[],
  textOf: (partition: Partition) => string,
): string[] => {
  const byText = new Map<string, string[]>();
  for (const partition of partitions) {
    const text = textOf(partition);
    if (!byText.has(text)) byText.set(text, []);
    byText.get(text)!.push(shownName(partition.name));
  }
  return [...byText].map(([text, names]) => {
    const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : '';
    return `${names.slice(0, NAMES_MAX).join(', ')}${more}: ${text}`;
  });
};

export const keptText = (savedAt: number | null): string =>
  savedAt === null ? 'the backup has nothing of it' : `the backup has it as of ${timeText(savedAt)}`;

type Loss = Pick<SurveyedPartition, 'lost' | 'viewLosses'>;

/** The most ranges that one text names. The output of --json has all. */
const RANGES_MAX = 10;

const offsetsText = (ranges: Loss['lost']): string => {
  const shown = ranges.slice(0, RANGES_MAX).map(({ from, to }) => (from === to ? `${from}` : `${from} … ${to}`));
  const more = ranges.length > RANGES_MAX ? ` and ${ranges.length - RANGES_MAX} more ranges` : '';
  return `offsets ${shown.join(', ')}${more}`;
};

/** Names the lost offsets of a partition, and says which of them each of its views lacks. */
export const lossText = ({ lost, viewLosses }: Loss): string =>
  [
    lost.length > 0 ? `the records at ${offsetsText(lost)}` : 'records of the partition that it was split from',
    ...viewLosses.map(({ view, lacks }) =>
      lacks.length === 0 ? `view ${view} is whole, from a snapshot` : `view ${view} lacks ${offsetsText(lacks)}`,
    ),
  ].join('; ');

/** The consequences of lost offsets, which hold for a salvage and for a restore. */
export const LOSS_NOTES: readonly string[] = [
  'A view lacks the lost records, including deletions, unless it is named as whole. Later conditional writes to their keys may then have other outcomes than before.',
  'Readers of a compacted topic miss the lost records even if its view is whole, until those offsets are older than its recent log (an hour by default).',
  'A transaction across partitions that had records at those offsets is torn.',
];
