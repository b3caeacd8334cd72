import { asLogTime, asOffset } from '#kernel';
import { EARLIEST, LATEST, MAX_TIMESTAMP, listOffsets } from '#kafka';
import type { Target } from '#command-log';
import { KafkaError, errorNumberOf } from '../errors.js';
import { handler, type KafkaCall } from './handler.js';

/** The answer if no record is at or after the requested time. */
const NONE = { offset: -1, timestamp: -1 };

export const listOffsetsHandler = handler({
  api: listOffsets,
  async answer({ topics }, call) {
    const answers = topics.map(async ({ name, partitions }) => ({
      name,
      partitions: await Promise.all(
        partitions.map(async ({ partition, timestamp }) => {
          try {
            const found = await find({ topic: name, partition }, timestamp, call);
            return { partition, errorCode: KafkaError.none, ...found };
          } catch (error) {
            return { partition, errorCode: errorNumberOf(error) };
          }
        }),
      ),
    }));
    return { topics: await Promise.all(answers) };
  },
});

const find = async (
  target: Target,
  time: number,
  { server, client }: KafkaCall,
): Promise<{ readonly offset: number; readonly timestamp?: number }> => {
  const { records, recordsEnd } = server.services;
  const { user } = client;
  if (time === EARLIEST) return { offset: (await records.extent(user, target)).firstOffset };
  const end = await recordsEnd.of(user, target);
  if (time === LATEST) return { offset: end };
  // Log time never decreases, so the last record is the latest.
  const from =
    time === MAX_TIMESTAMP ? asOffset(Math.max(1, end - 1)) : await records.offsetAtTime(user, target, asLogTime(time));
  if (from >= end) return NONE;
  const page = await records.read(user, target, { kind: 'offset', offset: from }, { limit: 1, maxBytes: 1, waitMs: 0 });
  const [record] = page.records;
  return record === undefined ? NONE : { offset: record.offset, timestamp: record.timestamp };
};
