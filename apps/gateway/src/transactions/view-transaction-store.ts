import {
  GROUPS_TOPIC,
  LEVEL_OF,
  NO_OFFSET,
  isTidelineError,
  toTidelineError,
  TidelineError,
  type Offset,
} from '#kernel';
import {
  NO_GROUP,
  decodeGroup,
  groupKey,
  type GroupCommits,
  type StoreWrite,
  type StoredEntry,
  type TransactionStore,
} from '#groups';
import { LINEARIZABLE, type Consistency } from '#view-reads';
import type { KeyCondition } from '#wire';
import { SYSTEM_USER } from '../access/user.js';
import { EMPTY_GROUP_TTL_MS, commandsOf, expiryOfOffsets } from '../groups/view-group-store.js';
import type { ClusterLevel } from '../service/cluster-level.js';
import type { SystemServices } from '../service/gateway-services.js';
import type { EntryCommand } from '../service/records/commands.js';

/** Commits renew an empty group's record only this often, since a new version of it fails the joins that are under way. */
const RENEW_EVERY_MS = 60_000;

/** The commands that commit a group's offsets while its record has this version. */
interface GroupPlan {
  readonly key: string;
  readonly version: Offset;
  readonly commands: readonly EntryCommand[];
}

/** The state of transactions as entries of the groups topic's view, beside the groups (view-group-store.ts). */
export class ViewTransactionStore implements TransactionStore {
  constructor(
    private readonly system: SystemServices,
    private readonly level: ClusterLevel,
  ) {}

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

  /** Whether offsets expire depends on their group's record. A stale read of it suffices, because the write is conditional on it. */
  async write({
    conditions = [],
    puts = [],
    deletes = [],
    commits = [],
    isUrgent = false,
  }: StoreWrite): Promise<Offset> {
    const changes = [
      ...puts.map(({ key, ...put }) => ({ ...put, key: Buffer.from(key) })),
      ...deletes.map((key) => ({ key: Buffer.from(key), value: null })),
    ];
    let usesReserve = false;
    for (let plans = await this.plan(commits, { kind: 'stale' }); ;) {
      const transaction = {
        conditions: [...conditions, ...plans].map(conditionOf),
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
        plans = await this.plan(commits, LINEARIZABLE);
        if (plans.every(({ version }, i) => version === tried[i].version)) throw error;
      }
    }
  }

  private async plan(commits: readonly GroupCommits[], consistency: Consistency): Promise<GroupPlan[]> {
    try {
      const wanted = commits.filter(({ offsets }) => offsets.length > 0);
      return await Promise.all(wanted.map((each) => this.planOf(each, consistency)));
    } catch (thrown) {
      // A read that has timed out leaves no doubt about the write.
      const { code, message, details } = toTidelineError(thrown);
      throw new TidelineError(code, message, { outcome: 'rejected', cause: thrown, details });
    }
  }

  private async planOf({ group, offsets: commits }: GroupCommits, consistency: Consistency): Promise<GroupPlan> {
    const key = groupKey(group);
    const { entry, time } = await this.system.reads.get(SYSTEM_USER, GROUPS_TOPIC, Buffer.from(key), consistency);
    if (entry === null) return { key, version: NO_OFFSET, commands: commandsOf(group, { record: NO_GROUP, commits }) };
    const { offset: version, expiresAt, value } = entry;
    if (!expiresAt) return { key, version, commands: commandsOf(group, { commits }) };
    const commands =
      expiresAt - time > EMPTY_GROUP_TTL_MS - RENEW_EVERY_MS
        ? [...commandsOf(group, { commits }), expiryOfOffsets(group)]
        : commandsOf(group, { record: decodeGroup(value), commits });
    return { key, version, commands };
  }
}

const conditionOf = ({ key, version }: { readonly key: string; readonly version: Offset }): KeyCondition => ({
  key: Buffer.from(key),
  condition: version === NO_OFFSET ? { kind: 'absent' } : { kind: 'offset', offset: version },
});
