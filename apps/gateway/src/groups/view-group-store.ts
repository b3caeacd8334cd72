import { GROUPS_TOPIC, TidelineError, asOffset, type Offset } from '#kernel';
import { encodeOp, type Result } from '#wire';
import {
  NO_GROUP,
  decodeGroup,
  encodeGroup,
  groupKey,
  type CommittedOffset,
  type GroupChange,
  type GroupStore,
  type PartitionOfTopic,
  type StoredGroup,
} from '#groups';
import type { Consistency } from '#view-reads';
import { SYSTEM_USER } from '../access/user.js';
import type { EntryCommand } from '../service/records/commands.js';
import type { SystemServices } from '../service/system-services.js';
import { claimsKey, endOfClaims } from './offset-claims.js';

/** How long an empty group and its offsets are kept. */
export const EMPTY_GROUP_TTL_MS = 7 * 24 * 3_600_000;
const RECORD_PREFIX = groupKey('');
const FLOOR_PREFIX = '^';
const LINEARIZABLE: Consistency = { kind: 'linearizable' };

const recordKey = (group: string): Buffer => Buffer.from(groupKey(group));
const offsetsKey = (group: string): Buffer => Buffer.from(`o/${group}`);
const command = (key: Buffer, name: string, ...args: readonly (string | Buffer)[]): EntryCommand => ({
  key,
  op: encodeOp(
    name,
    args.map((arg) => Buffer.from(arg)),
  ),
});

/** Returns the commands that make the change. The offsets of an empty group expire with its record. */
export const commandsOf = (group: string, { record, commits = [], forgotten = [] }: GroupChange): EntryCommand[] => {
  const commands: EntryCommand[] = [];
  const offsets = offsetsKey(group);
  if (commits.length > 0) commands.push(command(offsets, 'hset', ...commits.flatMap(fieldOf)));
  if (forgotten.length > 0)
    commands.push(command(offsets, 'hdel', ...forgotten.map(partitionName), ...forgotten.map(floorName)));
  if (record) {
    const isEmpty = record.members.length === 0;
    commands.unshift({
      key: recordKey(group),
      value: encodeGroup(record),
      ...(isEmpty && { ttlMs: EMPTY_GROUP_TTL_MS }),
    });
    commands.push(isEmpty ? expiryOfOffsets(group) : command(offsets, 'persist'));
  }
  return commands;
};

export const expiryOfOffsets = (group: string): EntryCommand =>
  command(offsetsKey(group), 'expire', String(EMPTY_GROUP_TTL_MS));

/**
 * The groups as entries of the view of a topic that no user reaches:
 *
 *     g/GROUP   the record (libs/groups/src/group-record.ts)
 *     o/GROUP   a hash: `TOPIC ID/PARTITION` → {"offset":12,"metadata":""}, and `^TOPIC ID/PARTITION` → the same for its floor. The higher counts
 *     s/GROUP   which offsets of open transactions still count (offset-claims.ts)
 */
export class ViewGroupStore implements GroupStore {
  constructor(private readonly system: SystemServices) {}

  async read(group: string): Promise<StoredGroup> {
    if (!(await this.system.groups.exists())) return { record: NO_GROUP, version: asOffset(0) };
    const { entry } = await this.system.reads.get(SYSTEM_USER, GROUPS_TOPIC, recordKey(group), LINEARIZABLE);
    return entry === null
      ? { record: NO_GROUP, version: asOffset(0) }
      : { record: decodeGroup(entry.value), version: entry.offset };
  }

  async change(group: string, version: Offset, change: GroupChange): Promise<Offset> {
    await this.system.groups.open();
    const commands = commandsOf(group, change);
    const { record, commits = [], forgotten = [], areStarts } = change;
    if (!areStarts) commands.push(...endOfClaims(group, [...commits, ...forgotten]));
    if (record?.members.length === 0 && commits.length > 0)
      commands.push(command(offsetsKey(group), 'hdel', ...commits.map(floorName)));
    const { firstOffset } = await this.transact(group, version, commands);
    return change.record ? firstOffset : version;
  }

  async offsets(group: string): Promise<readonly CommittedOffset[]> {
    if (!(await this.system.groups.exists())) return [];
    const asked = [{ key: offsetsKey(group), name: 'hgetall', args: [] }];
    const { results } = await this.system.reads.commands(SYSTEM_USER, GROUPS_TOPIC, asked, LINEARIZABLE);
    const [{ ok, value, code, message }] = results;
    if (!ok || value?.tag !== 'map') throw new TidelineError('internal', `the offsets of a group: ${code} ${message}`);
    const highest = new Map<string, CommittedOffset>();
    for (const [field, text] of value.value) {
      const name = textOf(field).replace(FLOOR_PREFIX, '');
      const committed = committedOf(name, textOf(text));
      if (committed.offset > (highest.get(name)?.offset ?? -Infinity)) highest.set(name, committed);
    }
    return [...highest.values()];
  }

  async remove(group: string, version: Offset): Promise<void> {
    await this.transact(group, version, [
      { key: recordKey(group), value: null },
      { key: offsetsKey(group), value: null },
      { key: Buffer.from(claimsKey(group)), value: null },
    ]);
  }

  async list(): Promise<(StoredGroup & { readonly group: string })[]> {
    return (await this.system.groups.entries(RECORD_PREFIX)).map(({ key, value, offset }) => ({
      group: key.toString().slice(RECORD_PREFIX.length),
      record: decodeGroup(value),
      version: offset,
    }));
  }

  private transact(group: string, version: Offset, commands: readonly EntryCommand[]) {
    const condition = version === 0 ? { kind: 'absent' as const } : { kind: 'offset' as const, offset: version };
    const conditions = [{ key: recordKey(group), condition }];
    return this.system.writes.transaction(SYSTEM_USER, GROUPS_TOPIC, { conditions, commands }, null);
  }
}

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
