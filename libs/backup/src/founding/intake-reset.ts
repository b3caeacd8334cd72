import type { TimeReset } from '#kernel';
import type { ViewState } from '#maps';
import { retimedPartitionTime, type PartitionTimeState } from '#views';
import type { RecordInput } from '#wire';

const FOLLOWED_KEY_PREFIX = 'kafka/topic/';

/** The times in the state of a topic that follows Kafka (`Followed` in the materializer's followed-state.ts). */
interface FollowedTimes {
  readonly heardAt: number;
  readonly grownAt: number;
  readonly lanes: readonly { readonly time: number; readonly timeState?: PartitionTimeState }[];
}

/**
 * Returns the records that give the states of Kafka's intake their new times. A watermark in the future would make every event of the topic
 * late. The intake of PostgreSQL and the outlets store only positions, and times of the database.
 */
export const retimedIntakeRecords = (state: ViewState, reset: TimeReset): RecordInput[] => {
  const { streamTimeOf } = reset;
  const records: RecordInput[] = [];
  for (const slot of state.slots)
    slot?.forEach((_hash, { key, valueText }) => {
      if (!key.toString().startsWith(FOLLOWED_KEY_PREFIX)) return;
      const followed = JSON.parse(valueText) as FollowedTimes;
      const lanes = followed.lanes.map(({ time, timeState, ...lane }) => ({
        ...lane,
        time: streamTimeOf(time),
        timeState: timeState && retimedPartitionTime(timeState, reset),
      }));
      const times = { heardAt: streamTimeOf(followed.heardAt), grownAt: streamTimeOf(followed.grownAt), lanes };
      records.push({ key: Buffer.from(key), value: Buffer.from(JSON.stringify({ ...followed, ...times })) });
    });
  return records;
};
