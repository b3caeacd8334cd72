import {
  FIRST_PROGRAM,
  asGroupId,
  asLogTime,
  asNodeId,
  asOffset,
  asPartitionId,
  asTerm,
  VIEW_DEFAULTS,
  LINEARIZABLE_READS,
} from '#kernel';
import {
  encodeBatch,
  encodeOp,
  result,
  stampBatch,
  type ClusterDescriptionMessage,
  type EntryMessage,
} from '../index.js';

/** The samples in the golden files: their bytes must never change, so neither may these. */
export const CREATED = 1_700_000_000_000;
export const offset = asOffset(0x1_0000_0007);
export const logTime = asLogTime(CREATED + 5);
export const batch = encodeBatch(
  [
    { key: Buffer.from('k'), value: Buffer.from('v') },
    { key: Buffer.from('gone') },
    {
      key: Buffer.alloc(0),
      value: Buffer.alloc(200, 0x61),
      headers: [{ name: 'content-type', value: Buffer.from('text/plain') }],
      ttlMs: 30_000,
      type: 'Placed',
      op: encodeOp('incrby', [Buffer.from('5')]),
      timestamp: CREATED - 3,
    },
  ],
  { createTime: CREATED, session: { low: 7, high: 0, sequence: 2 } },
);
export const stamped = Buffer.from(batch);
stampBatch(stamped, { firstOffset: offset, term: asTerm(3), logTime, group: asGroupId(2) });

export const description: ClusterDescriptionMessage = {
  clusterId: 'c1',
  level: FIRST_PROGRAM.level,
  node: asNodeId(1),
  metadataOffset: asOffset(7),
  nextGroup: asGroupId(9),
  nodes: [
    { id: asNodeId(1), addresses: { log: '127.0.0.1:7410' }, region: 'eu', alive: true, program: FIRST_PROGRAM },
    { id: asNodeId(2), addresses: {}, region: '', alive: false, program: FIRST_PROGRAM },
  ],
  topics: [
    {
      name: 'orders',
      copies: 3,
      retention: { ms: 60_000, bytes: null },
      regions: [],
      spread: false,
      reads: LINEARIZABLE_READS,
      view: { kind: 'map', ...VIEW_DEFAULTS, archive: true },
      partitions: [
        {
          partition: asPartitionId(0),
          group: asGroupId(1),
          leader: asNodeId(2),
          term: asTerm(4),
          replicas: [asNodeId(1), asNodeId(2), asNodeId(3)],
          learners: [asNodeId(4)],
          hosts: [asNodeId(1), asNodeId(5)],
          nextHosts: [asNodeId(6)],
        },
      ],
    },
  ],
};
export const newTopic = {
  name: 'orders',
  partitions: 8,
  copies: 3,
  retention: 'state',
  regions: [],
  spread: false,
  reads: LINEARIZABLE_READS,
  view: { kind: 'none', ...VIEW_DEFAULTS },
} as const;
export const appended = {
  firstOffset: offset,
  lastOffset: asOffset(offset + 2),
  logTime,
  term: asTerm(3),
  node: asNodeId(1),
  duplicate: true,
};
export const barrier = { offset, time: logTime, term: asTerm(3), node: asNodeId(1) };
export const fetched = { nextOffset: offset, commitOffset: offset, logStartOffset: asOffset(1), batches: stamped };
export const tailed = { nextOffset: offset, commitOffset: offset, batches: stamped };
export const position = { offset, logTime };
export const entry: EntryMessage = {
  key: Buffer.from('k'),
  value: Buffer.from('v'),
  contentType: 'text/plain',
  offset,
  logTime,
  expiresAt: asLogTime(logTime + 1000),
};
export const plainEntry: EntryMessage = { ...entry, contentType: null, expiresAt: null };
export const commands = [{ key: Buffer.from('k'), name: 'hget', args: [Buffer.from('f')] }];
export const results = [
  { ok: true, code: '', message: '', value: result.integer(6), entryOffset: offset },
  { ok: false, code: 'wrong-type', message: 'holds a list', value: null, entryOffset: asOffset(0) },
];
export const watched = [
  { type: 'put', partition: 0, entry },
  { type: 'delete', partition: 1, key: Buffer.from('k'), offset },
  { type: 'expire', partition: 0, key: Buffer.from('k'), offset },
  { type: 'live', partition: 0, offset },
] as const;
export const stats = [
  {
    view: 'orders',
    topic: 'orders',
    kind: 'map' as const,
    slots: 256,
    partitions: [{ partition: 0, offset, logTime, commitOffset: offset, digest: 'a1b2', entries: 2, bytes: 340 }],
    entries: 2,
    bytes: 340,
  },
];
export const group = asGroupId(2);
export const from = asOffset(5);
export const target = { topic: 'orders', partition: 1 };
export const read = { consistency: 'bounded' as const, minOffset: 0, maxLagMs: 500, timeoutMs: 2000, pin: '' };
export const viewScan = {
  prefix: Buffer.from('a'),
  after: Buffer.from('ab'),
  limit: 100,
  bytesMax: 65536,
  values: true,
};
