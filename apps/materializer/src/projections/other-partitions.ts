import type { BookmarkedLog, CommandLog } from '#command-log';
import { StreamDefinition } from '#views';
import type { HostedView } from '../partition/hosted-view.js';
import { StartRecords } from '../partition/starting/start-records.js';

/**
 * Whether a new version can begin in the partitions that other hosts have. Until then this host keeps the earlier version, because a
 * rejection in one partition holds for the whole view. Never rejects.
 */
export const canBeginElsewhere = async (
  { definition, topic, topicId: id, external, partitions, starts }: HostedView,
  host: { readonly log: CommandLog; readonly bookmarks?: BookmarkedLog },
): Promise<boolean> => {
  const { from, migration } = definition!;
  // Each partition of a stream changes its version by itself.
  if (definition instanceof StreamDefinition) return true;
  if (from !== null || external !== null || host.bookmarks === undefined) return true;
  const canBegin = async (partition: number): Promise<boolean> => {
    const target = { topic, id, partition };
    if (migration === null && (await host.log.extent(target)).firstOffset === 1) return true;
    const record = await new StartRecords(host, target, definition!.id).last();
    return record !== null && record.stage !== 'here';
  };
  for (const partition of partitions.keys())
    if (!starts.has(partition) && !(await canBegin(partition).catch(() => false))) return false;
  return true;
};
