import {
  TidelineError,
  asLogTime,
  asOffset,
  isTidelineError,
  layoutOf,
  timeMsOf,
  toTidelineError,
  type GroupId,
  type LogTime,
  type Offset,
  type Rng,
} from '#kernel';
import { ItemStream } from '#net';
import { decodeFrom, fencedCountIn, gatewayServiceV1, type LogRecord, type TopicDescriptionMessage } from '#wire';
import { Observable, map, type Subscriber } from 'rxjs';
import { inSubscriberContext } from './caller-context.js';
import type { GatewayRouter } from './routing/gateway-router.js';
import { openResumingStream, untilAborted } from './resuming-stream.js';
import { TailLineage } from './tail-lineage.js';

export const TAIL_CREDIT_BYTES = 1024 * 1024;

/**
 * The start of a tail.
 * - `earliest`: the oldest retained record. `latest`: the next record to be committed.
 * - A number: an offset, for a tail of one partition.
 * - A Date, or text such as `2026-03-01T09:00Z` or `2h ago`: a log time.
 * - A Map from partition to offset. Partitions that it lacks start at `earliest`.
 */
export type TailFrom = string | number | Date | ReadonlyMap<number, number>;

export interface TailOptions {
  /** Default `latest`. */
  readonly from?: TailFrom;
  /** Default: all partitions, merged. Records are ordered only within a partition. */
  readonly partition?: number;
  /** Flow-control window: bytes in flight or not yet consumed, per partition. Default 1 MiB. */
  readonly creditBytes?: number;
  /** Also deliver guards and rejected writes, and give each write under a condition its `outcome`. Default false. */
  readonly raw?: boolean;
  /** In place of each command, deliver a plain record with its result, as Kafka's consumers get it. Default false. */
  readonly effects?: boolean;
  /** Ends the tail at once, without an error. */
  readonly signal?: AbortSignal;
}

/** A record from a tail. Its buffers share memory with the received batch, so copy any that you keep for long. */
export interface TailRecord extends LogRecord {
  readonly partition: number;
}

/** Returns a record's position as `partition:offset`. To continue after the record, tail from `offset + 1`. */
export const positionOf = (record: TailRecord): string => `${record.partition}:${record.offset}`;

/** Whole batches as they are in the log, control batches included. */
export interface TailBatches {
  readonly partition: number;
  /** The encoded batches. The first one may begin before the requested offset. */
  readonly batches: Buffer;
  /** The offset at which to continue after these batches. */
  readonly nextOffset: number;
  readonly commitOffset: number;
  /** Returns the bytes to the flow-control window. Call it once the batches are processed. */
  release(): void;
}

/** Tails a topic's partitions and merges them in order of arrival. After a disconnect, each resumes at its exact offset. */
export const tailBatches = (
  context: { readonly router: GatewayRouter; readonly rng: Rng },
  topicName: string,
  options: TailOptions,
): Observable<TailBatches> =>
  new Observable<TailBatches>((subscriber) => {
    const stops: (() => void)[] = [];
    const { router } = context;
    const start = async (): Promise<void> => {
      const topic = await router.topicWith(topicName, lastPartitionOf(options));
      const topicGroup = topic.partitions[0].group;
      const starts = await startsOf(router, topic, options);
      const lineage = new TailLineage(new Map(starts.map(({ partition, from }) => [partition, from])));
      const open = (due: typeof starts): void => {
        for (const { partition, from } of due) {
          if (subscriber.closed) return;
          stops.push(
            tailPartition(context, { topic: topicName, partition, topicGroup }, from, options, subscriber, reached),
          );
        }
      };
      const openChildren = (): void => {
        const known = router.topicIfKnown(topicName);
        if (known?.splits !== undefined && known.partitions[0].group === topicGroup) open(lineage.due(layoutOf(known)));
      };
      const reached: Reached = (partition, nextOffset, batches) => {
        if (options.partition !== undefined) return;
        lineage.reached(partition, nextOffset);
        const count = batches === null ? 0 : fencedCountIn(batches);
        // If this wait times out, the next periodic description of the cluster has the new count.
        if (count > 0) router.untilPartitions(topicName, count).catch(() => undefined);
        openChildren();
      };
      if (options.partition !== undefined) return open(starts);
      open(lineage.due(layoutOf(topic)));
      const descriptions = router.described.subscribe(openChildren);
      stops.push(() => descriptions.unsubscribe());
      if (subscriber.closed) descriptions.unsubscribe();
    };
    start().catch((thrown: unknown) => subscriber.error(toTidelineError(thrown)));
    return () => {
      for (const stop of stops) stop();
    };
  }).pipe(untilAborted(options.signal), inSubscriberContext());

/** Returns the highest partition that the options name. */
const lastPartitionOf = ({ partition, from }: TailOptions): number =>
  partition ?? Math.max(0, ...(from instanceof Map ? (from as ReadonlyMap<number, number>).keys() : []));

/** Called when a partition's tail has moved on: by these batches, or past trimmed records. */
type Reached = (partition: number, nextOffset: Offset, batches: Buffer | null) => void;

const tailPartition = (
  context: { readonly router: GatewayRouter; readonly rng: Rng },
  target: { readonly topic: string; readonly partition: number; readonly topicGroup: GroupId },
  from: Offset,
  options: TailOptions,
  subscriber: Subscriber<TailBatches>,
  reached: Reached,
): (() => void) => {
  const { tail } = gatewayServiceV1;
  const { partition } = target;
  let position = from;
  let stop = (): void => undefined;
  const run = (): void => {
    stop = openResumingStream({
      ...context,
      call: tail,
      creditBytes: options.creditBytes ?? TAIL_CREDIT_BYTES,
      request: (level) =>
        tail.encodeRequest({ ...target, from: position, raw: options.raw ?? false, effects: options.effects }, level),
      item: ({ batches, nextOffset, commitOffset }, release) => {
        position = nextOffset;
        subscriber.next({ partition, batches, nextOffset, commitOffset, release });
        reached(partition, nextOffset, batches);
      },
      // Closing the client ends the streams of all partitions, so the first one may complete the whole tail.
      closed: () => subscriber.complete(),
      failed: (error) => {
        // A tail from `earliest` restarts at the log's first offset if retention has trimmed the log.
        const start = error.details['logStartOffset'];
        const asked = options.from === 'earliest' || (options.from instanceof Map && !options.from.has(partition));
        if (
          asked &&
          position === from &&
          isTidelineError(error, 'offset-out-of-range') &&
          typeof start === 'number' &&
          start > position
        ) {
          position = from = asOffset(start);
          run();
          reached(partition, position, null);
        } else {
          subscriber.error(error);
        }
      },
    });
  };
  run();
  return () => stop();
};

const startsOf = async (
  router: GatewayRouter,
  topic: TopicDescriptionMessage,
  { from = 'latest', partition: only }: TailOptions,
): Promise<{ readonly partition: number; readonly from: Offset }[]> => {
  const partitions = topic.partitions.filter((each) => only === undefined || each.partition === only);
  if (partitions.length === 0) {
    throw new TidelineError('unknown-partition', `topic ${topic.name} has no partition ${only}`, {
      details: { partitions: topic.partitions.length },
    });
  }
  if (typeof from === 'number' && partitions.length > 1) {
    throw new TidelineError('bad-request', `an offset needs a partition: topic ${topic.name} has ${partitions.length}`);
  }
  return Promise.all(
    partitions.map(async ({ partition }) => {
      const target = { topic: topic.name, partition };
      return { partition, from: await startOf(router, target, from) };
    }),
  );
};

/** The first offset of an untrimmed log. `tailPartition` moves it forward if the log has been trimmed. */
const EARLIEST = asOffset(1);

const startOf = async (
  router: GatewayRouter,
  target: { readonly topic: string; readonly partition: number },
  from: TailFrom,
): Promise<Offset> => {
  if (from === 'earliest') return EARLIEST;
  if (from === 'latest') {
    const { offset } = await router.ask(gatewayServiceV1.barrier, target, target);
    return asOffset(offset + 1);
  }
  if (from instanceof Date || typeof from === 'string') {
    const time: LogTime = asLogTime(timeMsOf(from, 'from'));
    return router.ask(gatewayServiceV1.offsetAtTime, { ...target, time }, target);
  }
  const offset = typeof from === 'number' ? from : (from.get(target.partition) ?? EARLIEST);
  if (!Number.isSafeInteger(offset) || offset < 0) {
    throw new TidelineError('bad-request', `${offset} is not an offset`);
  }
  return asOffset(Math.max(1, offset));
};

/**
 * The records of a topic, as an Observable and for `for await`. After a disconnect the tail resumes at another node, without loss or
 * duplicates. It ends when the client is closed.
 * Only permanent errors are reported: `unknown-topic` · `unknown-partition` · `offset-out-of-range` · `overloaded` (every node is at
 * `--tail-subscribers-max`)
 */
export class RecordTail extends ItemStream<TailRecord> {
  constructor(batches: (options: TailOptions) => Observable<TailBatches>, options: TailOptions) {
    const begin = beginOf(options);
    super(
      batches(options).pipe(
        map(({ batches, partition, release }) => ({
          parts: decodeFrom(batches, begin(partition), { partition }),
          release,
        })),
      ),
      options.signal,
    );
  }
}

/** Returns the first offset to deliver, by partition. The first batch may begin before it. */
const beginOf = ({ from }: TailOptions): ((partition: number) => number) => {
  if (typeof from === 'number') return () => from;
  if (from instanceof Map) return (partition) => (from as ReadonlyMap<number, number>).get(partition) ?? 0;
  return () => 0;
};
