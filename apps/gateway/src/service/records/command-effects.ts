import type { LogTopic, Target } from '#command-log';
import { ancestryOf, partitionOf } from '#kernel';
import type { ViewDirectory } from '#view-reads';
import type { ViewQuery } from '#views';
import { askMap, followingSplits, type Patience } from './map-calls.js';

type Asked = Parameters<ViewQuery['effects']>[0];
type Effects = Awaited<ReturnType<ViewQuery['effects']>>['effects'];

/** Returns the partition that has the entry of a command now: its own, or a descendant that was born after it. */
const heirOf = (topic: LogTopic, own: number, { key, offset }: Asked['commands'][number]): number => {
  const partition = topic.splits === undefined ? own : partitionOf(key, topic.partitions);
  return ancestryOf(topic, partition).some(({ parent, fence }) => parent === own && offset < fence) ? partition : own;
};

type Parts = Parameters<typeof askMap>[0] & {
  readonly topics: ViewDirectory;
  readonly views: Pick<ViewQuery, 'effects'>;
};
type Request = Pick<Asked, 'commands' | 'bytesMax'> & { readonly patience: Patience };

/** Asks the views that have the commands' keys for their effects. Returns those of the first commands, or null if the hosts are too old. */
export const effectsOf = (
  parts: Parts,
  topic: LogTopic,
  target: Required<Target>,
  request: Request,
): Promise<Effects | null> =>
  followingSplits(parts, topic, request.patience, (newest) => effectsBy(parts, newest, target, request));

const effectsBy = async (
  parts: Parts,
  topic: LogTopic,
  target: Required<Target>,
  request: Request,
): Promise<Effects | null> => {
  const { views } = parts;
  const { commands, patience } = request;
  const heirs = commands.map((command) => heirOf(topic, target.partition, command));
  const partitions = [...new Set(heirs)];
  const bytesMax = Math.ceil(request.bytesMax / partitions.length);
  const ask = async (partition: number): Promise<Effects | undefined> => {
    const asked = {
      commands: commands.filter((_, i) => heirs[i] === partition),
      bytesMax,
      partitions: topic.partitions,
    };
    return (await askMap(parts, { ...target, partition }, patience, (map) => views.effects({ ...map, ...asked })))
      ?.effects;
  };
  const answers = await Promise.all(partitions.map(ask));
  if (answers.includes(undefined)) return null;
  const left = new Map(partitions.map((partition, i) => [partition, answers[i]!.values()]));
  const effects = heirs.map((partition) => left.get(partition)!.next());
  const end = effects.findIndex(({ done }) => done);
  return effects.slice(0, end < 0 ? undefined : end).map(({ value }) => value ?? null);
};
