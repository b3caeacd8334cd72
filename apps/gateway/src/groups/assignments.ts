import type { GroupRecord } from '#groups';
import { CONSUMER_PROTOCOL, readAssignment } from '#kafka';
import type { TopicPartition } from './group-offsets.js';

/** Members that are not consumers, such as Kafka Connect workers, are assigned other things than partitions. */
export const assignedTo = (
  { protocolType }: Pick<GroupRecord, 'protocolType'>,
  assignment: Buffer,
): readonly TopicPartition[] => {
  if (protocolType !== CONSUMER_PROTOCOL) return [];
  try {
    return readAssignment(assignment).flatMap(({ topic, partitions }) =>
      partitions.map((partition) => ({ topic, partition })),
    );
  } catch {
    return [];
  }
};
