import { NO_OFFSET, TidelineError } from '#kernel';
import type { MemberAt } from '../consumer-group.js';
import { NO_GROUP, decodeGroup, groupKey } from '../group-record.js';
import type { PartitionOfTopic } from '../group-store.js';
import type { ProducerTransaction } from './producer-record.js';
import {
  placeName,
  type GroupCommits,
  type SentOffset,
  type StoreWrite,
  type TransactionStore,
} from './transaction-ports.js';

/*
 * Of a group's offsets in a partition, the one that was sent last counts, whenever its transaction commits. The partition's *claim* is the
 * lowest order that an offset must have to count:
 *
 *     a transaction sends an offset           its order becomes the claim, unless there is one
 *     it commits while another has sent one   its order becomes the claim, if it counts
 *     any other commit, a reset, a deletion   the claim ends, so no offset that has been sent counts
 */
export const stillCounts = ({ order }: SentOffset, claim = Infinity): boolean => order === undefined || order >= claim;

/** A claim lasts at least this long after an offset was sent, which is more than the longest timeout that a producer can ask for. */
export const CLAIM_MS_MIN = 2 ** 31;

/** Marks the offsets in whose partitions one of the `open` transactions has an offset, too. */
export const withOvertaking = (own: GroupCommits, open: readonly GroupCommits[]): GroupCommits => {
  const others = open.filter((each) => each.group === own.group && each !== own);
  const contested = new Set(others.flatMap(({ offsets }) => offsets.map(placeName)));
  const overtakes = (each: SentOffset): boolean => each.order !== undefined && contested.has(placeName(each));
  return { ...own, offsets: own.offsets.map((each) => (overtakes(each) ? { ...each, overtakes: true } : each)) };
};

/** Returns the start of the keys of a group's notes. Its name may have slashes, so the length comes first. */
export const pendingPrefixOf = (group: string): string => `p/${group.length}/${group}/`;

/**
 * Returns the changes that go with a step of a transaction. While it is open, a note tells each group which of its offsets may still
 * change. The decision removes the notes, and a commit stores the offsets.
 */
export const offsetChanges = (
  transactionalId: string,
  before: ProducerTransaction | null,
  after: ProducerTransaction | null,
): Required<Pick<StoreWrite, 'puts' | 'deletes' | 'commits'>> => {
  const earlier = before?.commits ?? [];
  const keyOf = ({ group }: { readonly group: string }): string => pendingPrefixOf(group) + transactionalId;
  if (after?.state !== 'open')
    return { puts: [], deletes: earlier.map(keyOf), commits: after?.state === 'committing' ? earlier : [] };
  const puts = after.commits
    .filter((each) => !earlier.includes(each))
    .map((each) => {
      const places = each.offsets.map(({ topicId, partition }) => ({ topicId, partition }));
      return { key: keyOf(each), value: Buffer.from(JSON.stringify(places)) };
    });
  return { puts, deletes: [], commits: [] };
};

/** Returns the partitions for which an open transaction has offsets of the group. */
export const pendingOffsets = async (store: TransactionStore, group: string): Promise<PartitionOfTopic[]> =>
  (await store.list(pendingPrefixOf(group))).flatMap(({ value }) => JSON.parse(value.toString()) as PartitionOfTopic[]);

/**
 * Checks a member against the stored group, and returns the condition under which the check still holds. As in Kafka, an empty member id
 * and a negative generation are not checked. @throws (rejects) `fenced-member` · `unknown-member` · `stale-generation`
 */
export const memberCondition = async (
  store: Pick<TransactionStore, 'read'>,
  group: string,
  { memberId, instanceId, generation }: MemberAt,
): Promise<NonNullable<StoreWrite['conditions']>> => {
  if (memberId === '' && generation < 0) return [];
  const key = groupKey(group);
  const [entry] = await store.read([key]);
  const { members, generation: present } = entry === null ? NO_GROUP : decodeGroup(entry.value);
  // Kafka blames the generation if there is no such group.
  if (memberId !== '' && (entry !== null || generation < 0)) {
    if (instanceId !== null && members.some((each) => each.instanceId === instanceId && each.id !== memberId))
      throw new TidelineError('fenced-member', `another member has taken the place of instance ${instanceId}`);
    if (!members.some(({ id }) => id === memberId))
      throw new TidelineError('unknown-member', `the group has no member ${memberId}`);
  }
  if (generation >= 0 && generation !== present)
    throw new TidelineError('stale-generation', `the group is at generation ${present}, not ${generation}`);
  return [{ key, version: entry?.version ?? NO_OFFSET }];
};
