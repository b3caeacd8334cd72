import { TidelineError, asLogTime, asOffset } from '#kernel';
import { EARLIEST, EARLIEST_LOCAL, LATEST, MAX_TIMESTAMP, listOffsets, READ_UNCOMMITTED } from '#kafka';
import type { Target } from '#command-log';
import { usesAppendTime } from '../config-table.js';
import { KafkaError, errorNumberOf } from '../errors.js';
import { kafkaBoundOf } from '../log-starts.js';
import { handler, type KafkaCall } from './handler.js';
import { turnsByName } from './repeated-names.js';
import { byPartition } from './by-partition.js';

/** The answer if no record is at or after the requested time. */
const NONE = { offset: -1, timestamp: -1 };

export const listOffsetsHandler = handler({
  api: listOffsets,
  async answer({ topics, isolationLevel }, call) {
    const inTurn = turnsByName();
    const answers = await byPartition(topics, async (topic, { partition, timestamp }) => {
      try {
        const found = await inTurn(`${topic}/${partition}`, () =>
          find({ topic, partition }, timestamp, isolationLevel, call),
        );
        return { partition, errorCode: KafkaError.none, ...found };
      } catch (error) {
        return { partition, errorCode: errorNumberOf(error) };
      }
    });
    return { topics: answers };
  },
});

const find = async (
  target: Target,
  time: number,
  isolationLevel: number,
  { server, client }: KafkaCall,
): Promise<{ readonly offset: number; readonly timestamp?: number }> => {
  const { records, topics } = server.services;
  const { user } = client;
  if (time === EARLIEST || time === EARLIEST_LOCAL)
    return { offset: kafkaBoundOf(await records.earliest(user, target, { effects: true })) };
  // Kafka Streams restores a store up to this end, so that it waits for the transactions of the store's last owner.
  const hasOpen = isolationLevel === READ_UNCOMMITTED;
  if (time === LATEST) return { offset: kafkaBoundOf(await records.latestMarked(user, target, { hasOpen })) };
  const end = await records.latest(user, target);
  if (time < 0 && time !== MAX_TIMESTAMP)
    throw new TidelineError('unsupported-version', `${time} stands for no offset`);
  if (!usesAppendTime(await topics.topic(target.topic))) {
    const { recordTimes } = server;
    const found =
      time === MAX_TIMESTAMP ? recordTimes.latest(user, target) : recordTimes.firstAtOrAfter(user, target, time);
    return (await found) ?? NONE;
  }
  // Log time never decreases, so the last record is the latest.
  const place = time === MAX_TIMESTAMP ? end - 1 : await records.offsetAtTime(user, target, asLogTime(time));
  const offset = asOffset(Math.max(place, await records.earliest(user, target)));
  if (offset >= end) return NONE;
  const one = { limit: 1, maxBytes: 1, waitMs: 0, committedBelow: end };
  const page = await records.read(user, target, { kind: 'offset', offset }, one);
  const [record] = page.records;
  return record === undefined ? NONE : { offset: record.offset, timestamp: record.logTime };
};
