import { GROUPS_TOPIC, LEVEL_OF, NO_OFFSET, TidelineError, isTidelineError, type Offset } from '#kernel';
import type { Entry } from '#maps';
import { encodeOp, levelOfMember, type KeyCondition, type Result } from '#wire';
import {
  NO_GROUP,
  decodeGroup,
  encodeGroup,
  groupKey,
  type CommittedOffset,
  type GroupChange,
  type GroupRecord,
  type GroupStore,
  type PartitionOfTopic,
  type StoredGroup,
} from '#groups';
import { LINEARIZABLE, type Consistency } from '#view-reads';
import { SYSTEM_USER } from '../access/user.js';
import type { ClusterLevel } from '../service/cluster-level.js';
import type { EntryCommand } from '../service/records/commands.js';
import type { SystemServices } from '../service/system-services.js';
import { claimsKey, endOfClaims } from './offset-claims.js';

const RECORD_PREFIX = groupKey('');
const FLOOR_PREFIX = '^';
/** The arguments of one command that writes expired offsets again, which must be an even number. */
const RESTORED_ARGS_MAX = 1_000;
/** A group that does not exist has had no use but by Kafka's clients. */
const NEW_GROUP: StoredGroup = { record: { ...NO_GROUP, usedBy: 'kafka' }, version: NO_OFFSET };

export interface ListedGroup extends StoredGroup {
  readonly group: string;
  /** The log time of the record's last write. */
  readonly writtenAtMs: number;
  /** True if a release before 0.7.0 has left the group with an expiry, which `read` takes away. */
  readonly hasExpiry: boolean;
}

const recordKey = (group: string): Buffer => Buffer.from(groupKey(group));
const offsetsKey = (group: string): Buffer => Buffer.from(`o/${group}`);
const command = (key: Buffer, name: string, ...args: readonly (string | Buffer)[]): EntryCommand => ({
  key,
  op: encodeOp(
    name,
    args.map((arg) => Buffer.from(arg)),
  ),
});

/**
 * The groups as entries of the view of a topic that no user reaches:
 *
 *     g/GROUP   the record (libs/groups/src/group-record.ts)
 *     o/GROUP   a hash: `TOPIC ID/PARTITION` → {"offset":12,"metadata":""}, and `^TOPIC ID/PARTITION` → the same for its floor. The higher counts
 *     s/GROUP   which offsets of open transactions still count (offset-claims.ts)
 *
 * No record and no offset is written with an expiry: GroupRetention deletes the groups of Kafka's clients. Releases before 0.7.0 gave every
 * empty group seven days, which may be over by the time of an upgrade or a restore. So reads find expired groups too, which the hosts keep
 * for that purpose (apps/materializer/src/maintenance/expiry.ts).
 */
export class ViewGroupStore implements GroupStore {
  constructor(
    private readonly system: SystemServices,
    private readonly level: ClusterLevel,
  ) {}

  async read(group: string, consistency = LINEARIZABLE): Promise<StoredGroup> {
    const { groups } = this.system;
    const entry = (await groups.exists()) ? await groups.getWithExpired(recordKey(group), consistency) : null;
    if (entry === null) return NEW_GROUP;
    if (entry.expiresAt === null) return storedOf(entry);
    await this.endExpiry(group, entry);
    return this.read(group);
  }

  async change(group: string, version: Offset, change: GroupChange): Promise<Offset> {
    await this.system.groups.open();
    const commands = this.commandsOf(group, change);
    const { record, commits = [], forgotten = [], areStarts } = change;
    if (!areStarts) commands.push(...endOfClaims(group, [...commits, ...forgotten]));
    if (record?.members.length === 0 && commits.length > 0)
      commands.push(command(offsetsKey(group), 'hdel', ...commits.map(floorName)));
    const { firstOffset } = await this.transact([hasVersion(recordKey(group), version)], commands);
    return change.record ? firstOffset : version;
  }

  /** Returns the commands by which a transaction commits offsets. They are right while the group's record has the returned version. */
  async commitOf(
    group: string,
    commits: readonly CommittedOffset[],
    consistency: Consistency,
  ): Promise<{ version: Offset; commands: EntryCommand[] }> {
    const { record, version } = await this.read(group, consistency);
    // Only our own transactions commit floors.
    const becomesOwn =
      record.usedBy !== 'tideline' && commits.some(({ isFloor }) => isFloor) && this.level.has(LEVEL_OF.groupUsers);
    const next: GroupRecord = becomesOwn ? { ...record, usedBy: 'tideline' } : record;
    // A new version of the record fails the joins that are under way, so the record is written only if it must be.
    const change = becomesOwn || version === NO_OFFSET ? { record: next, commits } : { commits };
    return { version, commands: this.commandsOf(group, change) };
  }

  async offsets(group: string): Promise<readonly CommittedOffset[]> {
    const highest = new Map<string, CommittedOffset>();
    for (const [field, text] of await this.fieldsOf(group)) {
      const name = field.replace(FLOOR_PREFIX, '');
      const committed = committedOf(name, text);
      if (committed.offset > (highest.get(name)?.offset ?? -Infinity)) highest.set(name, committed);
    }
    return [...highest.values()];
  }

  async remove(group: string, version: Offset): Promise<void> {
    const keys = [recordKey(group), offsetsKey(group), Buffer.from(claimsKey(group))];
    await this.transact([hasVersion(recordKey(group), version)], keys.map(deletionOf));
  }

  /**
   * Removes a group unless it has had a commit since this log time. Its claims stay, since a transaction may be sending offsets just now.
   * @throws (rejects) TidelineError `condition-failed` if the group changes meanwhile
   */
  async removeUnlessCommitted({ group, version }: ListedGroup, sinceMs: number): Promise<void> {
    const offsets = await this.system.groups.getWithExpired(offsetsKey(group));
    if (offsets !== null && offsets.logTime > sinceMs) return;
    await this.transact(
      [hasVersion(recordKey(group), version), hasVersion(offsetsKey(group), offsets?.offset ?? NO_OFFSET)],
      [recordKey(group), offsetsKey(group)].map(deletionOf),
    );
  }

  async list(): Promise<ListedGroup[]> {
    return (await this.system.groups.entries(RECORD_PREFIX, { withExpired: true })).map((entry) => ({
      group: entry.key.toString().slice(RECORD_PREFIX.length),
      writtenAtMs: entry.logTime,
      hasExpiry: entry.expiresAt !== null,
      ...storedOf(entry),
    }));
  }

  private commandsOf(group: string, { record, commits = [], forgotten = [] }: GroupChange): EntryCommand[] {
    const commands: EntryCommand[] = [];
    const offsets = offsetsKey(group);
    if (record) {
      const stored = this.level.has(LEVEL_OF.groupUsers) ? record : { ...record, usedBy: undefined };
      commands.push({ key: recordKey(group), value: encodeGroup(stored) });
    }
    if (commits.length > 0) commands.push(command(offsets, 'hset', ...commits.flatMap(fieldOf)));
    if (forgotten.length > 0)
      commands.push(command(offsets, 'hdel', ...forgotten.map(partitionName), ...forgotten.map(floorName)));
    return commands;
  }

  /** Writes a group again without its expiry, unless it has changed since the entry was read. */
  private async endExpiry(group: string, { key, value, offset, expiresAt }: Entry): Promise<void> {
    const hasExpired = expiresAt! <= (await this.system.groups.now());
    const commands: EntryCommand[] = [{ key, value }, command(offsetsKey(group), 'persist')];
    // A write does not see expired offsets, so it must bring them along.
    const args = hasExpired ? (await this.fieldsOf(group)).flat() : [];
    while (args.length > 0) commands.push(command(offsetsKey(group), 'hset', ...args.splice(0, RESTORED_ARGS_MAX)));
    await this.transact([hasVersion(key, hasExpired ? NO_OFFSET : offset)], commands).catch((error: unknown) => {
      if (!isTidelineError(error, 'condition-failed')) throw error;
    });
  }

  private async fieldsOf(group: string): Promise<[field: string, text: string][]> {
    const { groups } = this.system;
    if (!(await groups.exists())) return [];
    const asked = { key: offsetsKey(group), name: 'hgetall', args: [] };
    const { ok, value, code, message } = await groups.askWithExpired(asked);
    if (!ok || value?.tag !== 'map') throw new TidelineError('internal', `the offsets of a group: ${code} ${message}`);
    return value.value.map(([field, text]) => [textOf(field), textOf(text)]);
  }

  private transact(conditions: readonly KeyCondition[], commands: readonly EntryCommand[]) {
    return this.system.writes.transaction(SYSTEM_USER, GROUPS_TOPIC, { conditions, commands }, null);
  }
}

/** Returns the condition that an entry has this version, or that it is absent if the version is 0. */
export const hasVersion = (key: Buffer, version: Offset): KeyCondition => ({
  key,
  condition: version === NO_OFFSET ? { kind: 'absent' } : { kind: 'offset', offset: version },
});

const deletionOf = (key: Buffer): EntryCommand => ({ key, value: null });

/** If an earlier release has written the record, the ids of its members tell who uses the group. */
const storedOf = ({ value, offset: version }: Entry): StoredGroup => {
  const record = decodeGroup(value);
  if (record.usedBy !== undefined || record.members.length === 0) return { record, version };
  const usedBy = record.members.some(({ id }) => levelOfMember(id) !== null) ? 'tideline' : 'kafka';
  return { record: { ...record, usedBy }, version };
};

export const partitionName = ({ topicId, partition }: PartitionOfTopic): string => `${topicId}/${partition}`;
const floorName = (place: PartitionOfTopic): string => FLOOR_PREFIX + partitionName(place);
const fieldOf = ({ offset, metadata, isFloor, ...place }: CommittedOffset): [string, string] => [
  isFloor ? floorName(place) : partitionName(place),
  JSON.stringify({ offset, metadata }),
];

const committedOf = (name: string, value: string): CommittedOffset => {
  const slash = name.lastIndexOf('/');
  const { offset, metadata } = JSON.parse(value) as Pick<CommittedOffset, 'offset' | 'metadata'>;
  return { topicId: name.slice(0, slash), partition: Number(name.slice(slash + 1)), offset, metadata };
};

const textOf = (result: Result): string => (result.tag === 'bytes' ? result.value.toString() : '');
