import { isDeepStrictEqual } from 'node:util';
import { GROUPS_TOPIC, LEVEL_OF, isTidelineError, toTidelineError, TidelineError, type Offset } from '#kernel';
import { groupKey, type GroupCommits, type StoreWrite, type StoredEntry, type TransactionStore } from '#groups';
import { LINEARIZABLE, type Consistency } from '#view-reads';
import { SYSTEM_USER } from '../access/user.js';
import { claimsOf, countingOffsets } from '../groups/offset-claims.js';
import { ViewGroupStore, hasVersion } from '../groups/view-group-store.js';
import type { ClusterLevel } from '../service/cluster-level.js';
import type { EntryCommand } from '../service/records/commands.js';
import type { SystemServices } from '../service/system-services.js';

/** Commands for a group's offsets, which are right while its entries have these versions. */
interface GroupPlan {
  readonly conditions: NonNullable<StoreWrite['conditions']>;
  readonly commands: readonly EntryCommand[];
}

/** The state of transactions as entries of the groups topic's view, beside the groups (view-group-store.ts). */
export class ViewTransactionStore implements TransactionStore {
  private readonly groups: ViewGroupStore;

  constructor(
    private readonly system: SystemServices,
    private readonly level: ClusterLevel,
  ) {
    this.groups = new ViewGroupStore(system, level);
  }

  async open(): Promise<void> {
    this.level.assert(LEVEL_OF.transactions, 'transactions across partitions');
    await this.system.groups.open();
  }

  async read(keys: readonly string[]): Promise<(StoredEntry | null)[]> {
    if (!(await this.system.groups.exists())) return keys.map(() => null);
    return Promise.all(
      keys.map(async (key) => {
        const { entry } = await this.system.reads.get(SYSTEM_USER, GROUPS_TOPIC, Buffer.from(key), LINEARIZABLE);
        return entry && { key, value: entry.value, version: entry.offset };
      }),
    );
  }

  async list(prefix: string): Promise<StoredEntry[]> {
    const entries = await this.system.groups.entries(prefix);
    return entries.map(({ key, value, offset }) => ({ key: key.toString(), value, version: offset }));
  }

  /** A write of offsets depends on their group's entries. Stale reads of these suffice, because the write is conditional on them. */
  async write(write: StoreWrite): Promise<Offset> {
    const { conditions = [], puts = [], deletes = [], isUrgent = false } = write;
    const changes = [
      ...puts.map(({ key, ...put }) => ({ ...put, key: Buffer.from(key) })),
      ...deletes.map((key) => ({ key: Buffer.from(key), value: null })),
    ];
    let usesReserve = false;
    for (let plans = await this.plan(write, { kind: 'stale' }); ;) {
      const transaction = {
        conditions: [...conditions, ...conditionsOf(plans)].map(({ key, version }) =>
          hasVersion(Buffer.from(key), version),
        ),
        commands: [...changes, ...plans.flatMap(({ commands }) => commands)],
      };
      try {
        const { writes } = this.system;
        return (await writes.transaction(SYSTEM_USER, GROUPS_TOPIC, transaction, null, { usesReserve })).firstOffset;
      } catch (error) {
        if (isUrgent && !usesReserve && isTidelineError(error, 'storage-full') && error.outcome === 'rejected') {
          usesReserve = true;
          continue;
        }
        if (!isTidelineError(error, 'condition-failed')) throw error;
        const tried = plans;
        plans = await this.plan(write, LINEARIZABLE);
        if (isDeepStrictEqual(conditionsOf(plans), conditionsOf(tried))) throw error;
      }
    }
  }

  private async plan({ sent = [], commits = [] }: StoreWrite, consistency: Consistency): Promise<GroupPlan[]> {
    try {
      return await Promise.all([
        ...sent
          .filter(hasOffsets)
          .map(async (each) => ({ conditions: [], commands: await claimsOf(this.system, each) })),
        ...commits.filter(hasOffsets).map((each) => this.planOf(each, consistency)),
      ]);
    } catch (thrown) {
      // A read that has timed out leaves no doubt about the write.
      const { code, message, details } = toTidelineError(thrown);
      throw new TidelineError(code, message, { outcome: 'rejected', cause: thrown, details });
    }
  }

  private async planOf(sent: GroupCommits, consistency: Consistency): Promise<GroupPlan> {
    const { offsets, ...claims } = await countingOffsets(this.system, sent, consistency);
    if (offsets.length === 0) return claims;
    const { version, commands } = await this.groups.commitOf(sent.group, offsets, consistency);
    return {
      conditions: [...claims.conditions, { key: groupKey(sent.group), version }],
      commands: [...commands, ...claims.commands],
    };
  }
}

const hasOffsets = ({ offsets }: GroupCommits): boolean => offsets.length > 0;
const conditionsOf = (plans: readonly GroupPlan[]): GroupPlan['conditions'] => plans.flatMap((plan) => plan.conditions);
