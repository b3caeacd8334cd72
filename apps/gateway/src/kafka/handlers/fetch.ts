import { fetch, type RequestOf } from '#kafka';
import type { Target } from '#command-log';
import { KafkaError } from '../errors.js';
import { PartitionRead } from '../partition-read.js';
import { handler, type KafkaCall } from './handler.js';

type FetchRequest = RequestOf<typeof fetch>;
type FetchTopic = FetchRequest['topics'][number];

interface Wanted {
  readonly read: PartitionRead;
  readonly maxBytes: number;
}
interface WantedTopic {
  readonly asked: FetchTopic;
  readonly partitions: readonly Wanted[];
}

export const fetchHandler = handler({
  api: fetch,
  // Fetches run one at a time, because the results of later ones would wait in memory for the first one's answer.
  sharesConnection: 'with-others',
  async answer(request, call) {
    const { clock } = call.server.services.time;
    const { fetchWaitMsMax } = call.server.services.limits;
    const deadlineMs = clock.monotonicMs() + Math.min(Math.max(request.maxWaitMs, 0), fetchWaitMsMax);
    const topics = await Promise.all(request.topics.map((topic) => wantedOf(topic, call)));
    const all = topics.flatMap(({ partitions }) => partitions);
    for (;;) {
      const isAnswer = await readAll(all, request, call);
      const leftMs = deadlineMs - clock.monotonicMs();
      if (isAnswer || leftMs <= 0) break;
      await waitForRecords(all, leftMs, call);
    }
    return {
      topics: topics.map(({ asked, partitions }) => ({
        name: asked.name,
        topicId: asked.topicId,
        partitions: partitions.map(({ read }, i) => ({
          partition: asked.partitions[i].partition,
          errorCode: read.errorCode,
          highWatermark: read.highWatermark,
          lastStableOffset: read.highWatermark,
          logStartOffset: read.logStartOffset,
          records: read.records ?? NO_RECORDS,
        })),
      })),
    };
  },
});

const NO_RECORDS = Buffer.alloc(0);
/** From this version on topics are named by their ids. */
const TOPIC_IDS_SINCE = 13;

const wantedOf = async (asked: FetchTopic, { server, client, version }: KafkaCall): Promise<WantedTopic> => {
  const byId = version >= TOPIC_IDS_SINCE;
  // The id keeps the read from continuing in a later topic of the same name.
  const idOf = (topic: string): Pick<Target, 'id'> => {
    const id = server.services.topics.known(topic)?.id;
    return id === undefined ? {} : { id };
  };
  const named = byId ? await server.topicIds.find(asked.topicId) : { topic: asked.name, ...idOf(asked.name) };
  const partitions = asked.partitions.map(({ partition, fetchOffset, partitionMaxBytes }) => {
    const read = new PartitionRead(client.user, { topic: '', ...named, partition }, fetchOffset, server.emptyRanges);
    if (named === undefined) read.errorCode = KafkaError.unknownTopicId;
    return { read, maxBytes: partitionMaxBytes };
  });
  return { asked, partitions };
};

/** Reads all unfinished partitions. Returns whether the request can be answered: `minBytes` are there, or a partition failed. */
const readAll = async (
  all: readonly Wanted[],
  { minBytes, maxBytes }: FetchRequest,
  { server }: KafkaCall,
): Promise<boolean> => {
  const { records, limits } = server.services;
  let leftBytes = Math.min(maxBytes, limits.fetchBytesMax);
  let bytes = 0;
  for (const { read, maxBytes: partitionBytes } of all) {
    // A record larger than the remaining budget is still sent, or its reader could never pass it.
    if (!read.isDone && leftBytes > 0) await read.run(records, Math.max(1, Math.min(partitionBytes, leftBytes)));
    leftBytes -= read.bytes;
    bytes += read.bytes;
  }
  return bytes >= minBytes || all.some(({ read }) => read.errorCode !== KafkaError.none);
};

/** Resolves when one of the partitions has grown, or after `ms`. */
const waitForRecords = (all: readonly Wanted[], ms: number, { server }: KafkaCall): Promise<void> =>
  new Promise((resolve) => {
    const done = (): void => {
      for (const cancel of cancels) cancel();
      resolve();
    };
    const cancels = [server.services.time.scheduler.after(ms, done)];
    for (const { read } of all)
      if (!read.isDone) cancels.push(server.fetchWaiters.listen(read.target, read.next, done));
  });
