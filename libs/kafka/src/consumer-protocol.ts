import { array, int16, int32, nullableBytes, string, struct } from './field.js';
import { KafkaReader, KafkaWriter } from './message-bytes.js';

/*
 * The messages that consumers exchange through their group's coordinator, with the protocol type `consumer`:
 *
 *     subscription   int16 version · array of topics · nullable bytes of the assignor · [from version 1 on: owned partitions, …]
 *     assignment     int16 version · array of (topic, array of int32 partitions) · nullable bytes of the assignor
 *
 * Later versions add fields at the end, so the first ones can be read whatever the version.
 */

export const CONSUMER_PROTOCOL = 'consumer';

export interface TopicPartitions {
  readonly topic: string;
  readonly partitions: readonly number[];
}

const VERSION = 0;
const subscription = struct({ version: int16, topics: array(string), userData: nullableBytes });
const assignment = struct({
  version: int16,
  assigned: array(struct({ topic: string, partitions: array(int32) })),
  userData: nullableBytes,
});

export const writeSubscription = (topics: readonly string[]): Buffer => {
  const to = new KafkaWriter();
  subscription.write(to, { version: VERSION, topics, userData: null }, VERSION);
  return to.finish();
};

/** @throws TidelineError `bad-request` */
export const readSubscription = (bytes: Buffer): readonly string[] =>
  subscription.read(new KafkaReader(bytes), VERSION).topics;

export const writeAssignment = (assigned: readonly TopicPartitions[]): Buffer => {
  const to = new KafkaWriter();
  assignment.write(to, { version: VERSION, assigned, userData: null }, VERSION);
  return to.finish();
};

/** Returns the partitions that a member was given; none where there are no bytes. @throws TidelineError `bad-request` */
export const readAssignment = (bytes: Buffer): readonly TopicPartitions[] =>
  bytes.length === 0 ? [] : assignment.read(new KafkaReader(bytes), VERSION).assigned;
