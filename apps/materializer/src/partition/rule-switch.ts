import { LEVEL_OF, asOffset, pause } from '#kernel';
import { switchIdOf, type Projection } from '#views';
import type { HostedPartition, PartitionHost } from './hosted-partition.js';
import { StartRecords } from './start-records.js';

/** The interval at which a projection under the first rule looks whether the cluster's level has risen. A failed call waits as long. */
const POLL_MS = 500;
/** Only the place of a switch in the log has a meaning. */
const SWITCH = { stage: 'named', firstOffset: asOffset(1), partitions: 0, migrates: false } as const;

/**
 * Calls `follow` once it is known by which rule the projection computes. Ends the first rule by a switch in the log, as soon as the
 * cluster's level allows it. See StepRule in libs/views. Never rejects.
 */
export const followRule = async (
  hosted: HostedPartition,
  { definition, rule }: Projection,
  host: PartitionHost,
  follow: () => void,
): Promise<void> => {
  const records = new StartRecords(host, hosted.target, switchIdOf(definition));
  const hasLevel = (): boolean => hosted.level >= LEVEL_OF.derivedRules;
  if (hosted.shared !== null || host.bookmarks === undefined) {
    // No node appends to this log, and each host reads it independently.
    if (definition.firstStep !== null) rule.begin({ isFirst: false });
  } else if (rule.isUndecided && !hasLevel()) rule.begin({ isFirst: true });
  while (rule.isUndecided) {
    const last = await records.last().catch(() => undefined);
    if (last === undefined) await pause(host.scheduler, POLL_MS);
    else rule.begin({ isFirst: last !== null });
    if (hosted.isClosed) return;
  }
  follow();
  while (rule.isFirst && !hosted.isClosed) {
    // The log refuses a second switch, and the projection then meets the first.
    const isInLog = hasLevel() && (await records.append(null, SWITCH).catch(() => null)) !== null;
    if (isInLog) return;
    await pause(host.scheduler, POLL_MS);
  }
};
