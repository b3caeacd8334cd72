/**
 * The stored state of a consumer group, as JSON under `g/GROUP`:
 *
 *     {"generation":3,"protocolType":"consumer","protocol":"range","leader":"app-1","assigned":true,"usedBy":"kafka",
 *      "members":[{"id":"app-1","instanceId":null,"clientId":"app","clientHost":"10.0.0.7","sessionTimeoutMs":45000,
 *                  "rebalanceTimeoutMs":300000,"protocols":[{"name":"range","metadata":BASE64}],"assignment":BASE64}]}
 *
 * `assigned` is false from the moment at which the members of a generation are known until its leader has assigned the partitions.
 */
export interface GroupRecord {
  readonly generation: number;
  /** Empty for a group that has had no members yet. */
  readonly protocolType: string;
  /** Null if the group has no members. */
  readonly protocol: string | null;
  readonly leader: string | null;
  readonly assigned: boolean;
  readonly members: readonly MemberRecord[];
  /**
   * `kafka` while only Kafka's clients have used the group, which lets it expire. Any other use makes it `tideline` for good.
   * Releases before 0.7.0 did not store this, so their groups have neither until a member joins.
   */
  readonly usedBy?: 'kafka' | 'tideline' | undefined;
}

export interface MemberRecord {
  readonly id: string;
  /** The id that a static member keeps across restarts. */
  readonly instanceId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  readonly sessionTimeoutMs: number;
  readonly rebalanceTimeoutMs: number;
  readonly protocols: readonly MemberProtocol[];
  readonly assignment: Buffer;
}

/** An assignment strategy that a member supports. A member lists its preferred one first. The metadata is opaque to the coordinator. */
export interface MemberProtocol {
  readonly name: string;
  readonly metadata: Buffer;
}

export const NO_GROUP: GroupRecord = {
  generation: 0,
  protocolType: '',
  protocol: null,
  leader: null,
  assigned: false,
  members: [],
};

export const groupKey = (group: string): string => `g/${group}`;

const base64 = (bytes: Buffer): string => bytes.toString('base64');
const bytesOf = (text: string): Buffer => Buffer.from(text, 'base64');

export const encodeGroup = (group: GroupRecord): Buffer =>
  Buffer.from(
    JSON.stringify({
      ...group,
      members: group.members.map((member) => ({
        ...member,
        protocols: member.protocols.map(({ name, metadata }) => ({ name, metadata: base64(metadata) })),
        assignment: base64(member.assignment),
      })),
    }),
  );

type Text<T> = { readonly [Name in keyof T]: T[Name] extends Buffer ? string : T[Name] };
type MemberJson = Omit<Text<MemberRecord>, 'protocols'> & { readonly protocols: readonly Text<MemberProtocol>[] };

export const decodeGroup = (value: Buffer): GroupRecord => {
  const { members, ...group } = JSON.parse(value.toString()) as Omit<GroupRecord, 'members'> & {
    readonly members: readonly MemberJson[];
  };
  return {
    ...group,
    members: members.map((member) => ({
      ...member,
      protocols: member.protocols.map(({ name, metadata }) => ({ name, metadata: bytesOf(metadata) })),
      assignment: bytesOf(member.assignment),
    })),
  };
};
