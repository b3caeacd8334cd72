/** The records that an idempotent Kafka producer sent to the compacted topic `prices`. */
export const KAFKA_RECORDS = [
  { key: 'tea', value: '{"cents":450}', timestamp: '1700000000000', headers: { trace: 'a' } },
  { key: 'rice', value: '{"cents":200}', timestamp: '1700000001000', headers: { trace: 'b' } },
  { key: 'tea', value: '{"cents":500}', timestamp: '1700000002000', headers: { trace: 'c' } },
  { key: 'rice', value: null, timestamp: '1700000003000', headers: { trace: 'd' } },
];

/** The group has committed the records of `prices` before this one. */
export const GROUP = { name: 'billing', nextRecord: 2, metadata: 'two are billed' };

/** The entries of the stream `events`. The last one was added after the snapshot. */
export const STREAM = [
  ['1700000000000-0', ['item', 'tea', 'count', '2']],
  ['1700000000000-1', ['item', 'rice']],
  ['1700000005000-0', ['item', 'salt']],
] as const;

/** The fields of the hash `large`, which is larger than the 1 MiB that 0.1.0 allowed. */
export const LARGE_FIELDS = 3_000;
export const largeField = (index: number): [field: string, value: string] => [
  `field-${index}`,
  `value-${index}`.padEnd(500, '.'),
];

/** The script ran once before the snapshot and once after it. */
export const SCRIPT = `
  local id = redis.call('INCR', KEYS[1])
  redis.call('HSET', 'job:' .. id, 'data', cjson.encode({ ARGV[1] }))
  redis.call('ZADD', KEYS[2], id * 10, id)
  redis.call('XADD', KEYS[3], id .. '-0', 'added', id)
  return id`;
export const SCRIPT_KEYS = ['3', 'jobs:id', 'jobs:waiting', 'jobs:events'];
