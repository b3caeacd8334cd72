import { api } from '../api.js';
import {
  array,
  between,
  int16,
  int32,
  int64,
  int8,
  nullableArray,
  nullableBytes,
  nullableParts,
  nullableString,
  since,
  string,
  struct,
  tagged,
  until,
  uuid,
  UUID_BYTES,
  withDefault,
} from '../field.js';

/** A topic id that names no topic. */
export const NO_TOPIC_ID = Buffer.alloc(UUID_BYTES);

export const produce = api({
  key: 0,
  versions: [3, 12],
  flexibleFrom: 9,
  request: struct({
    transactionalId: withDefault(nullableString, null),
    acks: int16,
    timeoutMs: int32,
    topics: array(struct({ name: string, partitions: array(struct({ index: int32, records: nullableBytes })) })),
  }),
  response: struct({
    topics: array(
      struct({
        name: string,
        partitions: array(
          struct({
            index: int32,
            errorCode: int16,
            baseOffset: int64,
            logAppendTimeMs: since(2, int64, -1),
            logStartOffset: since(5, int64, -1),
            recordErrors: since(8, array(struct({ batchIndex: int32, message: nullableString })), []),
            errorMessage: since(8, nullableString, null),
          }),
        ),
      }),
    ),
    throttleTimeMs: since(1, int32, 0),
  }),
});

export const READ_UNCOMMITTED = 0;
export const READ_COMMITTED = 1;

export const fetch = api({
  key: 1,
  versions: [4, 13],
  flexibleFrom: 12,
  request: struct({
    replicaId: withDefault(int32, -1),
    maxWaitMs: int32,
    minBytes: int32,
    maxBytes: int32,
    isolationLevel: withDefault(int8, READ_UNCOMMITTED),
    sessionId: since(7, int32, 0),
    sessionEpoch: since(7, int32, -1),
    topics: array(
      struct({
        name: until(12, string, ''),
        topicId: since(13, uuid, NO_TOPIC_ID),
        partitions: array(
          struct({
            partition: int32,
            currentLeaderEpoch: since(9, int32, -1),
            fetchOffset: int64,
            lastFetchedEpoch: since(12, int32, -1),
            logStartOffset: since(5, int64, -1),
            partitionMaxBytes: int32,
          }),
        ),
      }),
    ),
    forgottenTopics: since(
      7,
      array(
        struct({
          name: until(12, string, ''),
          topicId: since(13, uuid, NO_TOPIC_ID),
          partitions: array(int32),
        }),
      ),
      [],
    ),
    rackId: since(11, string, ''),
  }),
  response: struct({
    throttleTimeMs: withDefault(int32, 0),
    errorCode: since(7, int16, 0),
    sessionId: since(7, int32, 0),
    topics: array(
      struct({
        name: until(12, string, ''),
        topicId: since(13, uuid, NO_TOPIC_ID),
        partitions: array(
          struct({
            partition: int32,
            errorCode: int16,
            highWatermark: int64,
            lastStableOffset: withDefault(int64, -1),
            logStartOffset: since(5, int64, -1),
            abortedTransactions: withDefault(nullableArray(struct({ producerId: int64, firstOffset: int64 })), null),
            preferredReadReplica: since(11, int32, -1),
            records: nullableParts,
            divergingEpoch: tagged(0, struct({ epoch: int32, endOffset: int64 })),
          }),
        ),
      }),
    ),
  }),
});

/** Times that stand for a place in the log, in ListOffsets. */
export const LATEST = -1;
export const EARLIEST = -2;
export const MAX_TIMESTAMP = -3;
export const EARLIEST_LOCAL = -4;

export const listOffsets = api({
  key: 2,
  versions: [1, 8],
  flexibleFrom: 6,
  request: struct({
    replicaId: withDefault(int32, -1),
    isolationLevel: since(2, int8, READ_UNCOMMITTED),
    topics: array(
      struct({
        name: string,
        partitions: array(struct({ partition: int32, currentLeaderEpoch: since(4, int32, -1), timestamp: int64 })),
      }),
    ),
  }),
  response: struct({
    throttleTimeMs: since(2, int32, 0),
    topics: array(
      struct({
        name: string,
        partitions: array(
          struct({
            partition: int32,
            errorCode: int16,
            timestamp: withDefault(int64, -1),
            offset: withDefault(int64, -1),
            leaderEpoch: between(4, Infinity, int32, -1),
          }),
        ),
      }),
    ),
  }),
});

export const initProducerId = api({
  key: 22,
  versions: [0, 5],
  flexibleFrom: 2,
  request: struct({
    transactionalId: nullableString,
    transactionTimeoutMs: int32,
    producerId: since(3, int64, -1),
    producerEpoch: since(3, int16, -1),
  }),
  response: struct({
    throttleTimeMs: withDefault(int32, 0),
    errorCode: int16,
    producerId: withDefault(int64, -1),
    producerEpoch: withDefault(int16, -1),
  }),
});
