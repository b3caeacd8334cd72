import { mapInTurns } from '#kernel';
import { READ_COMMITTED, fetch, type RequestOf } from '#kafka';
import type { Target } from '#command-log';
import { KafkaError } from '../errors.js';
import { HELD_CHECK_MS } from '../held-fetches.js';
import { kafkaBoundOf } from '../log-starts.js';
import { PartitionRead } from '../partition-read.js';
import { handler, type KafkaCall } from './handler.js';

type FetchRequest = RequestOf<typeof fetch>;
type FetchTopic = FetchRequest['topics'][number];

interface WantedTopic {
  readonly asked: FetchTopic;
  readonly partitions: readonly PartitionRead[];
}

export const fetchHandler = handler({
  api: fetch,
  // Fetches run one at a time, because the results of later ones would wait in memory for the first one's answer.
  sharesConnection: 'with-others',
  async answer(request, call) {
    const { clock, scheduler } = call.server.services.time;
    const { fetchWaitMsMax } = call.server.services.limits;
    const arrivedMs = clock.monotonicMs();
    const topics = await mapInTurns(request.topics, (topic) => wantedOf(topic, call));
    const all = topics.flatMap(({ partitions }) => partitions);
    const waitMsMax = all.some(({ isHeld }) => isHeld) ? HELD_CHECK_MS : fetchWaitMsMax;
    const deadlineMs = arrivedMs + Math.min(Math.max(request.maxWaitMs, 0), waitMsMax);
    for (;;) {
      const isAnswer = await readAll(all, request, call);
      const leftMs = deadlineMs - clock.monotonicMs();
      if (isAnswer || leftMs <= 0 || call.server.services.streams.isClosed) break;
      await waitForRecords(all, leftMs, call);
    }
    if (asksForEnds(request)) await mapInTurns(all, (read) => read.findOpenEnd());
    call.client.fetchedBytes = 0;
    // The answer is sent first, so that the consumer works on it meanwhile.
    if (all.some(({ isFull }) => isFull)) scheduler.defer(() => all.forEach((read) => read.readAhead()));
    return {
      topics: topics.map(({ asked, partitions }) => ({
        name: asked.name,
        topicId: asked.topicId,
        partitions: partitions.map((read, i) => ({
          partition: asked.partitions[i].partition,
          errorCode: read.errorCode,
          highWatermark: Math.max(read.highWatermark, read.openEnd),
          lastStableOffset: read.highWatermark,
          logStartOffset: kafkaBoundOf(read.logStartOffset),
          records: read.records,
        })),
      })),
    };
  },
});

/**
 * Whether the answer's high watermark counts open records. That takes a barrier for each partition, which the polls of consumers are spared.
 * A `read_uncommitted` consumer gets no open records here, so it must not be told of an end that it cannot reach.
 */
const asksForEnds = ({ isolationLevel, minBytes, maxWaitMs }: FetchRequest): boolean =>
  isolationLevel === READ_COMMITTED && minBytes <= 0 && maxWaitMs <= 0;

/** From this version on topics are named by their ids. */
const TOPIC_IDS_SINCE = 13;

const wantedOf = async (asked: FetchTopic, { server, client, clientId, version }: KafkaCall): Promise<WantedTopic> => {
  const byId = version >= TOPIC_IDS_SINCE;
  // The id keeps the read from continuing in a later topic of the same name.
  const idOf = (topic: string): Pick<Target, 'id'> => {
    const id = server.services.topics.known(topic)?.id;
    return id === undefined ? {} : { id };
  };
  const named = byId ? await server.topicIds.find(asked.topicId) : { topic: asked.name, ...idOf(asked.name) };
  const topic = named && client.user.may('read', named.topic) ? server.services.topics.known(named.topic) : null;
  const held =
    topic?.splits === undefined
      ? []
      : await client.heldFetches.among(topic, asked.partitions, { clientId, host: client.host });
  const partitions = asked.partitions.map(({ partition, ...limits }) => {
    const read = new PartitionRead(server, client.user, { topic: '', ...named, partition }, limits);
    if (named === undefined) read.errorCode = KafkaError.unknownTopicId;
    read.isHeld = held.includes(partition);
    return read;
  });
  return { asked, partitions };
};

/** Reads all unfinished partitions. Returns whether to answer: `minBytes` are there, or a partition has failed or has more than fits. */
const readAll = async (
  all: readonly PartitionRead[],
  { minBytes, maxBytes, maxWaitMs }: FetchRequest,
  { server, client }: KafkaCall,
): Promise<boolean> => {
  const { limits, memory } = server.services;
  // A request that does not wait reads every log, so that it sees each record that was acknowledged before it.
  const mayWait = minBytes > 0 && maxWaitMs > 0;
  const foundBefore = all.reduce((sum, read) => sum + read.bytes, 0);
  // A consumer gets less while memory is short. After a wait in vain it gets what is found so far, and asks again.
  const share = await memory
    .share(Math.max(0, Math.min(maxBytes, limits.fetchBytesMax) - foundBefore))
    .catch(() => null);
  if (share === null) return true;
  const bytesMax = foundBefore + share.bytes;
  let bytes = foundBefore;
  for (const read of all) {
    if (read.isDone || (mayWait && read.isQuiet())) continue;
    const before = read.bytes;
    await read.run({ bytes: bytesMax - bytes, isEmpty: bytes === 0 });
    bytes += read.bytes - before;
  }
  client.fetchedBytes = bytes;
  share.release(bytes - foundBefore);
  return bytes >= minBytes || all.some(({ isDone }) => isDone);
};

/** Resolves when one of the partitions has grown, after `ms`, or when the gateway stops. */
const waitForRecords = async (all: readonly PartitionRead[], ms: number, { server }: KafkaCall): Promise<void> => {
  const cancels: (() => void)[] = [];
  const grown = new Promise<void>((done) => {
    cancels.push(server.services.time.scheduler.after(ms, done));
    for (const read of all)
      if (!read.isDone && !read.isHeld) cancels.push(server.fetchWaiters.listen(read.target, read.awaited, done));
  });
  await server.services.streams.untilClosed(grown).catch(() => undefined);
  for (const cancel of cancels) cancel();
};
