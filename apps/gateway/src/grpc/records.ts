import { fetchParameters } from '../json/requests.js';
import { recordsOf } from '../json/records-body.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { parseStart } from '../service/streams/stream-position.js';
import { writeFields, writeOptionsOf } from './entries.js';
import { appliedMessage, listOf, messageCheck, name, recordMessage, recordOf, type GivenRecord } from './messages.js';
import { reading, writing, type Methods } from './method.js';

export const recordMethods = ({ writes, records, limits, time }: ProtocolServices): Methods => {
  const checkAppend = messageCheck({ topic: name, records: listOf<GivenRecord>(), ...writeFields });
  const checkRead = messageCheck({ topic: name, ...fetchParameters(limits) });
  return {
    Append: writing(async ({ user }, message) => {
      const given = checkAppend(message);
      const list = await recordsOf(given.records, recordOf, limits);
      const { partitions, results } = await writes.append(user, given.topic, list, writeOptionsOf(given));
      return {
        ...partitions[0],
        ...(partitions.length > 1 && { partitions }),
        ...(results && { results: results.map(appliedMessage) }),
      };
    }),
    Read: reading(async (caller, message) => {
      const { topic, partition, from, ...options } = checkRead(message);
      const page = await records.readReserved(caller, { topic, partition }, parseStart(from, time.clock), options);
      return { ...page, records: page.records.map((record) => recordMessage(record, partition)) };
    }),
  };
};
