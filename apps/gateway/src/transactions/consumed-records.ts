import { TopicMap, type CommandLog, type LogTopic } from '#command-log';
import { TidelineError } from '#kernel';
import type { ConsumedRecord } from './transaction-request.js';

/** Refuses a consumed record that its log does not have yet. Its offset would make the group skip every transaction up to it. */
export class ConsumedRecords {
  /** The last known end of each partition. A consumer that is behind it costs no request. */
  private readonly ends: TopicMap<number[]>;

  constructor(private readonly log: CommandLog) {
    this.ends = new TopicMap(log);
  }

  /** @throws (rejects) TidelineError `offset-out-of-range` · errors of barriers */
  async check({ id }: LogTopic, { topic, partition, offset }: ConsumedRecord): Promise<void> {
    if (offset <= (this.ends.get(id)?.[partition] ?? 0)) return;
    const { offset: end } = await this.log.barrier({ topic, id, partition }, { isUntimed: true });
    const ends = this.ends.get(id) ?? [];
    ends[partition] = end;
    this.ends.set(id, ends);
    if (offset > end)
      throw new TidelineError(
        'offset-out-of-range',
        `the consumed offset is ${offset}, and ${topic}/${partition} ends at ${end}`,
      );
  }
}
