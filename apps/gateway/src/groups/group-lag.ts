import type { PartitionProgress } from '#api';
import { SYSTEM_USER } from '../access/user.js';
import type { GatewayTime } from '../service/gateway-options.js';
import type { Groups } from './groups.js';

/** The least time between two refreshes of the lag. */
const REFRESH_MS = 5_000;

export interface GroupLag {
  readonly group: string;
  readonly partitions: readonly PartitionProgress[];
}

/** A cache of the groups' lag, refreshed when it is read. It is empty on all nodes but the coordinator. */
export class GroupLagCache {
  private known: readonly GroupLag[] = [];
  private askedMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly groups: Groups,
    private readonly time: GatewayTime,
  ) {}

  /** Returns the cached lag, and starts a refresh if one is due. */
  read(): readonly GroupLag[] {
    const nowMs = this.time.clock.monotonicMs();
    if (!this.groups.coordinator?.leads) this.known = [];
    else if (nowMs - this.askedMs >= REFRESH_MS) {
      this.askedMs = nowMs;
      void this.refresh().catch(() => undefined);
    }
    return this.known;
  }

  private async refresh(): Promise<void> {
    const known: GroupLag[] = [];
    for (const { group } of await this.groups.list(SYSTEM_USER))
      known.push({ group, partitions: (await this.groups.describe(SYSTEM_USER, group)).partitions });
    this.known = known;
  }
}
