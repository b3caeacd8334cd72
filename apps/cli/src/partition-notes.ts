import { GROUPS_TOPIC, INTAKE_TOPIC } from '#kernel';
import { timeText } from './output.js';

/** The most partitions that one line names. The output of --json has all. */
const NAMES_MAX = 20;

export const isGroupsPartition = (name: string): boolean => name.startsWith(`${GROUPS_TOPIC}/`);

export const isIntakePartition = (name: string): boolean => name.startsWith(`${INTAKE_TOPIC}/`);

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
