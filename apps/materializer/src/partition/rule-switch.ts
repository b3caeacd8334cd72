import { asOffset, pause } from '#kernel';
import type { Projection, StepRule } from '#views';
import type { HostedPartition, PartitionHost } from './hosted-partition.js';
import { StartRecords } from './starting/start-records.js';

/** The interval at which a projection under an old rule looks whether the cluster's level has risen. A failed call waits as long. */
const POLL_MS = 500;
/** Only the place of a switch in the log has a meaning. */
const SWITCH = { stage: 'named', firstOffset: asOffset(1), partitions: 0, migrates: false } as const;

/** Decides by which rule the projection begins, if that is known without asking the log. */
const decideAtOnce = (hosted: HostedPartition, rule: StepRule, host: PartitionHost): void => {
  // No node appends to the log of an external topic, and each host reads it independently.
  if (hosted.external !== null || host.bookmarks === undefined) rule.begin({ isFirst: false });
  else if (rule.isUndecided && hosted.level < rule.change.level) rule.begin({ isFirst: true });
};

const decideByLog = async (hosted: HostedPartition, rule: StepRule, host: PartitionHost): Promise<void> => {
  const records = new StartRecords(host, hosted.target, rule.switchId);
  while (rule.isUndecided && !hosted.isClosed) {
    const last = await records.last().catch(() => undefined);
    if (last === undefined) await pause(host.scheduler, POLL_MS);
    else rule.begin({ isFirst: last !== null });
  }
};

const endOldRule = async (hosted: HostedPartition, rule: StepRule, host: PartitionHost): Promise<void> => {
  const records = new StartRecords(host, hosted.target, rule.switchId);
  while (rule.isFirst && !hosted.isClosed) {
    // The log refuses a second switch, and the projection then meets the first.
    const isInLog =
      hosted.level >= rule.change.level && (await records.append(null, SWITCH).catch(() => null)) !== null;
    if (isInLog) return;
    await pause(host.scheduler, POLL_MS);
  }
};

/**
 * Calls `follow` once it is known by which rules the projection computes. Ends each old rule by a switch in the log, as soon as the
 * cluster's level allows it. See StepRule in libs/views. Never rejects.
 */
export const followRules = async (
  hosted: HostedPartition,
  { rules }: Projection,
  host: PartitionHost,
  follow: () => void,
): Promise<void> => {
  for (const rule of rules) decideAtOnce(hosted, rule, host);
  if (rules.some(({ isUndecided }) => isUndecided))
    await Promise.all(rules.map((rule) => decideByLog(hosted, rule, host)));
  if (hosted.isClosed) return;
  follow();
  await Promise.all(rules.map((rule) => endOldRule(hosted, rule, host)));
};
