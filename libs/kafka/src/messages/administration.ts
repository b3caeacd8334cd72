import { api } from '../api.js';
import {
  array,
  boolean,
  int16,
  int32,
  int64,
  int8,
  nullableArray,
  nullableString,
  since,
  string,
  struct,
  withDefault,
} from '../field.js';

const partitionsOfTopic = struct({ name: string, partitions: array(int32) });

/** The offset in DeleteRecords that stands for the end of the records. */
export const HIGH_WATERMARK = -1;

export const deleteRecords = api({
  key: 21,
  versions: [0, 2],
  flexibleFrom: 2,
  request: struct({
    topics: array(struct({ name: string, partitions: array(struct({ partition: int32, offset: int64 })) })),
    timeoutMs: int32,
  }),
  response: struct({
    throttleTimeMs: withDefault(int32, 0),
    topics: array(
      struct({ name: string, partitions: array(struct({ partition: int32, lowWatermark: int64, errorCode: int16 })) }),
    ),
  }),
});

export const createPartitions = api({
  key: 37,
  versions: [0, 3],
  flexibleFrom: 2,
  request: struct({
    topics: array(
      struct({ name: string, count: int32, assignments: nullableArray(struct({ brokerIds: array(int32) })) }),
    ),
    timeoutMs: int32,
    validateOnly: boolean,
  }),
  response: struct({
    throttleTimeMs: withDefault(int32, 0),
    results: array(struct({ name: string, errorCode: int16, errorMessage: nullableString })),
  }),
});

export const describeAcls = api({
  key: 29,
  versions: [0, 3],
  flexibleFrom: 2,
  request: struct({
    resourceType: int8,
    resourceName: nullableString,
    patternType: since(1, int8, 3),
    principal: nullableString,
    host: nullableString,
    operation: int8,
    permissionType: int8,
  }),
  response: struct({
    throttleTimeMs: withDefault(int32, 0),
    errorCode: int16,
    errorMessage: nullableString,
    resources: array(
      struct({
        resourceType: int8,
        resourceName: string,
        patternType: since(1, int8, 3),
        acls: array(struct({ principal: string, host: string, operation: int8, permissionType: int8 })),
      }),
    ),
  }),
});

export const electLeaders = api({
  key: 43,
  versions: [0, 2],
  flexibleFrom: 2,
  request: struct({ electionType: since(1, int8, 0), topics: nullableArray(partitionsOfTopic), timeoutMs: int32 }),
  response: struct({
    throttleTimeMs: withDefault(int32, 0),
    errorCode: since(1, int16, 0),
    topics: array(
      struct({
        name: string,
        partitions: array(struct({ partition: int32, errorCode: int16, errorMessage: nullableString })),
      }),
    ),
  }),
});

/** Null for `replicas` cancels the partition's reassignment. */
export const alterPartitionReassignments = api({
  key: 45,
  versions: [0, 0],
  flexibleFrom: 0,
  request: struct({
    timeoutMs: int32,
    topics: array(
      struct({ name: string, partitions: array(struct({ partition: int32, replicas: nullableArray(int32) })) }),
    ),
  }),
  response: struct({
    throttleTimeMs: withDefault(int32, 0),
    errorCode: int16,
    errorMessage: nullableString,
    topics: array(
      struct({
        name: string,
        partitions: array(struct({ partition: int32, errorCode: int16, errorMessage: nullableString })),
      }),
    ),
  }),
});

export const listPartitionReassignments = api({
  key: 46,
  versions: [0, 0],
  flexibleFrom: 0,
  request: struct({ timeoutMs: int32, topics: nullableArray(partitionsOfTopic) }),
  response: struct({
    throttleTimeMs: withDefault(int32, 0),
    errorCode: int16,
    errorMessage: nullableString,
    topics: array(
      struct({
        name: string,
        partitions: array(
          struct({ partition: int32, replicas: array(int32), adding: array(int32), removing: array(int32) }),
        ),
      }),
    ),
  }),
});

export const describeProducers = api({
  key: 61,
  versions: [0, 0],
  flexibleFrom: 0,
  request: struct({ topics: array(partitionsOfTopic) }),
  response: struct({
    throttleTimeMs: withDefault(int32, 0),
    topics: array(
      struct({
        name: string,
        partitions: array(
          struct({
            partition: int32,
            errorCode: int16,
            errorMessage: nullableString,
            producers: array(
              struct({
                producerId: int64,
                epoch: int32,
                lastNumber: int32,
                logTime: int64,
                coordinatorEpoch: withDefault(int32, -1),
                transactionStartOffset: withDefault(int64, -1),
              }),
            ),
          }),
        ),
      }),
    ),
  }),
});
