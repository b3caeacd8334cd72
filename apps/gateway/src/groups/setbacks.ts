import type { PartitionOfTopic } from '#groups';
import { GROUPS_TOPIC, LEVEL_OF, isTidelineError, logTimeNow, type Offset } from '#kernel';
import { LINEARIZABLE } from '#view-reads';
import { FAILURE_CHARS_MAX, type FailureReport } from '#wire';
import { SYSTEM_USER } from '../access/user.js';
import type { ClusterLevel } from '../service/cluster-level.js';
import type { GatewayTime } from '../service/gateway-options.js';
import type { SystemServices } from '../service/system-services.js';
import type { ReplayQueue } from './replay-queue.js';
import { partitionName } from './view-group-store.js';

/*
 * What keeps groups from moving, as JSON in the groups topic, so that any gateway can show it and it outlasts the consumer:
 *
 *     f/LENGTH/GROUP/TOPIC ID/PARTITION/failure   the last record whose handler has thrown
 *                                      /replay    the same for a dead letter that was given again
 *                                      /stall     the committed offset at which the coordinator has seen the group stay
 *
 * An entry counts only until the group moves, so nobody has to take it back. GroupWatch deletes those that no longer count. The record's key
 * and value are not copied here.
 */
const PREFIX = 'f/';

interface PartitionOfGroup extends PartitionOfTopic {
  readonly group: string;
}

export interface Failure
  extends PartitionOfGroup, Pick<FailureReport, 'offset' | 'series' | 'error' | 'stack' | 'hasStopped' | 'letterId'> {
  readonly kind: 'failure' | 'replay';
  /** The attempts of all series, and those of the series before the last. */
  readonly attempts: number;
  readonly earlierAttempts: number;
  /** The times of the first and the last report, ms since the epoch. */
  readonly sinceMs: number;
  readonly lastMs: number;
}

export interface Stall extends PartitionOfGroup {
  readonly kind: 'stall';
  readonly committedOffset: number | null;
  readonly sinceMs: number;
}

export type Setback = (Failure | Stall) & {
  readonly version: Offset;
  /** Whether it is the failure of a dead letter that still waits. */
  readonly letterWaits: boolean;
};

const prefixOf = (group: string): string => `${PREFIX}${group.length}/${group}/`;

const setbackKey = (of: PartitionOfGroup & Pick<Setback, 'kind'>): Buffer =>
  Buffer.from(`${prefixOf(of.group)}${partitionName(of)}/${of.kind}`);

/** Stores the failures that consumers report, and the stalls that the coordinator sees. */
export class Setbacks {
  constructor(
    private readonly parts: {
      readonly system: SystemServices;
      readonly level: ClusterLevel;
      readonly time: GatewayTime;
    },
    private readonly replays: ReplayQueue,
  ) {}

  /** Returns the entries of one group, or of all. */
  async list(group?: string): Promise<Setback[]> {
    const entries = await this.parts.system.groups.entries(group === undefined ? PREFIX : prefixOf(group));
    return Promise.all(
      entries.map(async ({ value, offset }) => {
        const stored = JSON.parse(value.toString()) as Failure | Stall;
        const letterWaits = stored.kind === 'replay' && (await this.replays.has(stored.group, stored.letterId!));
        return { ...stored, version: offset, letterWaits };
      }),
    );
  }

  /** @throws (rejects) TidelineError `unsupported-version` */
  async noteFailure(place: PartitionOfTopic, report: FailureReport): Promise<void> {
    const { system, time } = this.parts;
    const { group, offset, series, hasStopped, letterId } = report;
    const name = { ...place, group, kind: letterId === null ? 'failure' : 'replay' } as const;
    const { entry } = await system.reads.get(SYSTEM_USER, GROUPS_TOPIC, setbackKey(name), LINEARIZABLE);
    const stored = entry && (JSON.parse(entry.value.toString()) as Failure);
    const before = stored?.offset === offset ? stored : null;
    const earlierAttempts = before === null ? 0 : before.series === series ? before.earlierAttempts : before.attempts;
    const lastMs = logTimeNow(time.clock);
    await this.put({
      ...name,
      offset,
      series,
      hasStopped,
      letterId,
      error: report.error.slice(0, FAILURE_CHARS_MAX),
      stack: report.stack.slice(0, FAILURE_CHARS_MAX),
      attempts: earlierAttempts + report.attempts,
      earlierAttempts,
      sinceMs: before?.sinceMs ?? lastMs,
      lastMs,
    });
  }

  /** @throws (rejects) TidelineError `unsupported-version` */
  async put(setback: Failure | Stall): Promise<void> {
    const { system, level } = this.parts;
    level.assert(LEVEL_OF.groupFailures, 'the failures of consumers');
    const commands = [{ key: setbackKey(setback), value: Buffer.from(JSON.stringify(setback)) }];
    await system.writes.transaction(SYSTEM_USER, GROUPS_TOPIC, { conditions: [], commands }, null);
  }

  /** Deletes the entries, except those that have been written again since they were listed. */
  async remove(setbacks: readonly Setback[]): Promise<void> {
    const removeOne = async (setback: Setback): Promise<void> => {
      const key = setbackKey(setback);
      const conditions = [{ key, condition: { kind: 'offset', offset: setback.version } as const }];
      try {
        const transaction = { conditions, commands: [{ key, value: null }] };
        await this.parts.system.writes.transaction(SYSTEM_USER, GROUPS_TOPIC, transaction, null);
      } catch (error) {
        if (!isTidelineError(error, 'condition-failed')) throw error;
      }
    };
    await Promise.all(setbacks.map(removeOne));
  }
}
