import { roughDuration } from '#cluster';
import { META_GROUP, TidelineError, isTidelineError, logTimeNow } from '#kernel';
import type { ReplicaNode } from '#replica';
import type { CopyFolder, PartitionLog } from '#storage';

/*
 * The option `--clock-leap-max`. At a start, log time leaps to the clocks. If they are a year ahead, every TTL ends and every timer fires,
 * and log time never goes back. No node can tell such a clock from an outage of a year, so it leaves the decision to a person.
 */

/** The metadata get a time record once they are idle for this share of the bound. */
const IDLE_SHARE = 0.1;
const DAY_MS = 86_400_000;

/** The sources from which a node that is starting learns whether its clock is plausible. */
export interface LeapWitnesses {
  /** This machine's clock, in ms since the epoch. */
  readonly clockMs: number;
  /** The logs in the data directory. None of them is open. */
  readonly copies: readonly CopyFolder[];
  openLog(copy: CopyFolder): Pick<PartitionLog, 'lastLogTime' | 'close'>;
  /** Asks the nodes of `--join` for the median of the cluster's clocks. A node that does not run yet has none. */
  medians(): Promise<readonly (number | undefined)[]>;
}

/**
 * Resolves if this start moves log time by at most the bound: because one of the node's logs is that recent, or because the cluster already
 * runs at that time.
 * @throws (rejects) TidelineError `not-ready`, so that a supervisor starts the node again, by when a time server may have set the clock
 */
export const refuseClockLeap = async (witnesses: LeapWitnesses, leapMsMax: number): Promise<void> => {
  const { clockMs, copies } = witnesses;
  const isNear = (time: number | undefined): boolean => time !== undefined && clockMs - time <= leapMsMax;
  let latest = 0;
  // The metadata come first, and nearly always decide.
  for (const copy of copies.toSorted((a, b) => a.group - b.group)) {
    latest = Math.max(latest, await lastLogTimeOf(copy, witnesses));
    if (isNear(latest)) return;
  }
  if (latest === 0) return;
  const medians = await witnesses.medians();
  if (medians.some(isNear)) return;
  const leapMs = clockMs - latest;
  const running = medians.find((median) => median !== undefined);
  const remedy =
    running === undefined
      ? 'If the clock is wrong, set it right. If the node was stopped for that long, ' +
        `start it once with --clock-leap-max ${Math.ceil(leapMs / DAY_MS) + 1}d`
      : `The other nodes run at ${new Date(running).toISOString()}, so set this machine's clock right`;
  throw new TidelineError(
    'not-ready',
    `this machine's clock says ${new Date(clockMs).toISOString()}, and the node's logs end at ${new Date(latest).toISOString()}. ` +
      `This start would move log time by ${roughDuration(leapMs)}, which is more than --clock-leap-max allows. That would end times to live ` +
      `and fire timers, and log time never goes back. Nothing was changed. ${remedy}`,
    { details: { clockTime: clockMs, logTime: latest } },
  );
};

/** A log that cannot be opened tells no time. The start reports it when it opens that log for good. */
const lastLogTimeOf = async (copy: CopyFolder, witnesses: LeapWitnesses): Promise<number> => {
  try {
    const log = witnesses.openLog(copy);
    const { lastLogTime } = log;
    await new Promise<void>((resolve) => log.close(resolve));
    return lastLogTime;
  } catch (error) {
    if (!isTidelineError(error)) throw error;
    return 0;
  }
};

/** Keeps the metadata's log recent, so that no start takes the time in which the cluster was idle for a leap. A bound of 0 is none. */
export const recordIdleTime = (node: Pick<ReplicaNode, 'group' | 'clock'>, leapMsMax: number): void => {
  const metadata = node.group(META_GROUP);
  if (leapMsMax === 0 || metadata?.isEstablishedLeader !== true) return;
  // A barrier appends a time record to an idle log. If it fails, the next call tries again.
  if (logTimeNow(node.clock) - metadata.commitTime > IDLE_SHARE * leapMsMax) metadata.barrier(() => undefined);
};
