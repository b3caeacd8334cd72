import { api } from '../api.js';
import { array, boolean, int16, int32, int64, nullableString, since, string, struct, withDefault } from '../field.js';

const throttleTimeMs = withDefault(int32, 0);
const producer = { transactionalId: string, producerId: int64, epoch: int16 };
const partitionsOfTopics = array(struct({ name: string, partitions: array(int32) }));
const errorsOfTopics = array(
  struct({ name: string, partitions: array(struct({ partition: int32, errorCode: int16 })) }),
);

/** Only brokers send the later versions. */
export const addPartitionsToTxn = api({
  key: 24,
  versions: [0, 3],
  flexibleFrom: 3,
  request: struct({ ...producer, topics: partitionsOfTopics }),
  response: struct({ throttleTimeMs, topics: errorsOfTopics }),
});

export const addOffsetsToTxn = api({
  key: 25,
  versions: [0, 4],
  flexibleFrom: 3,
  request: struct({ ...producer, groupId: string }),
  response: struct({ throttleTimeMs, errorCode: int16 }),
});

export const txnOffsetCommit = api({
  key: 28,
  versions: [0, 5],
  flexibleFrom: 3,
  request: struct({
    transactionalId: string,
    groupId: string,
    producerId: int64,
    epoch: int16,
    generationId: since(3, int32, -1),
    memberId: since(3, string, ''),
    groupInstanceId: since(3, nullableString, null),
    topics: array(
      struct({
        name: string,
        partitions: array(
          struct({
            partition: int32,
            committedOffset: int64,
            committedLeaderEpoch: since(2, int32, -1),
            committedMetadata: nullableString,
          }),
        ),
      }),
    ),
  }),
  response: struct({ throttleTimeMs, topics: errorsOfTopics }),
});

export const endTxn = api({
  key: 26,
  versions: [0, 5],
  flexibleFrom: 3,
  request: struct({ ...producer, commits: boolean }),
  response: struct({ throttleTimeMs, errorCode: int16, producerId: since(5, int64, -1), epoch: since(5, int16, -1) }),
});

export const describeTransactions = api({
  key: 65,
  versions: [0, 0],
  flexibleFrom: 0,
  request: struct({ transactionalIds: array(string) }),
  response: struct({
    throttleTimeMs,
    transactions: array(
      struct({
        errorCode: int16,
        transactionalId: string,
        state: withDefault(string, ''),
        timeoutMs: withDefault(int32, 0),
        startTimeMs: withDefault(int64, -1),
        producerId: withDefault(int64, -1),
        epoch: withDefault(int16, -1),
        topics: withDefault(partitionsOfTopics, []),
      }),
    ),
  }),
});

/** Version 2 would have the broker run a client's regular expression. */
export const listTransactions = api({
  key: 66,
  versions: [0, 1],
  flexibleFrom: 0,
  request: struct({
    states: withDefault(array(string), []),
    producerIds: withDefault(array(int64), []),
    /** Selects the transactions that have run for longer. A negative time selects all. */
    durationMs: since(1, int64, -1),
  }),
  response: struct({
    throttleTimeMs,
    errorCode: int16,
    unknownStates: withDefault(array(string), []),
    transactions: withDefault(array(struct({ transactionalId: string, producerId: int64, state: string })), []),
  }),
});
