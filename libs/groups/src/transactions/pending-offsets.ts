import { NO_OFFSET, TidelineError } from '#kernel';
import type { MemberAt } from '../consumer-group.js';
import { NO_GROUP, decodeGroup, groupKey } from '../group-record.js';
import type { PartitionOfTopic } from '../group-store.js';
import type { ProducerTransaction } from './producer-record.js';
import type { StoreWrite, TransactionStore } from './transaction-ports.js';

/** A group's name may have slashes, so its length comes first. */
const prefixOf = (group: string): string => `p/${group.length}/${group}/`;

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
  const keyOf = ({ group }: { readonly group: string }): string => prefixOf(group) + transactionalId;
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
  (await store.list(prefixOf(group))).flatMap(({ value }) => JSON.parse(value.toString()) as PartitionOfTopic[]);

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
  if (memberId !== '') {
    if (instanceId !== null && members.some((each) => each.instanceId === instanceId && each.id !== memberId))
      throw new TidelineError('fenced-member', `another member has taken the place of instance ${instanceId}`);
    if (!members.some(({ id }) => id === memberId))
      throw new TidelineError('unknown-member', `the group has no member ${memberId}`);
  }
  if (generation >= 0 && generation !== present)
    throw new TidelineError('stale-generation', `the group is at generation ${present}, not ${generation}`);
  return [{ key, version: entry?.version ?? NO_OFFSET }];
};
