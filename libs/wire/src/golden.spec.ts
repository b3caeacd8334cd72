import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from '@jest/globals';
import {
  FIRST_PROGRAM,
  ByteWriter,
  NO_OFFSET,
  asLogTime,
  asNodeId,
  asPartitionId,
  asTerm,
  TidelineError,
} from '#kernel';
import {
  ControlKind,
  FrameType,
  archiveServiceV1 as archives,
  channelServiceV1 as channels,
  clusterServiceV1 as cluster,
  decodeError,
  decodeHello,
  encodeConditionalOp,
  encodeControlBatch,
  encodeError,
  encodeFrame,
  encodeHello,
  encodeOp,
  gatewayServiceV1 as gateway,
  logServiceV1 as log,
  readAllFound,
  snapshotServiceV1 as snapshots,
  viewServiceV1 as view,
  writeFound,
  writeNotAnswered,
  abortedBatchFor,
  type Pieces,
  type RequestCall,
  type StreamCall,
} from './index.js';
import {
  CREATED,
  appended,
  barrier,
  batch,
  commands,
  description,
  entry,
  fetched,
  from,
  group,
  logTime,
  newTopic,
  offset,
  plainEntry,
  position,
  read,
  results,
  stamped,
  stats,
  tailed,
  target,
  viewScan,
  watched,
} from './testing/sample-messages.js';
import { SampleProducer, sampleRound } from './testing/transaction-samples.js';

/**
 * Bytes that must never change: what an older program wrote, a newer one reads. A new message version is a new file with new
 * lines; TIDELINE_REWRITE_GOLDEN=1 writes the files anew, for lines that were added.
 */
const folder = join(dirname(fileURLToPath(import.meta.url)), 'golden');
const rewrite = process.env['TIDELINE_REWRITE_GOLDEN'] === '1';

const joined = (pieces: Pieces): Buffer =>
  pieces instanceof Uint8Array ? Buffer.from(pieces) : Buffer.concat(pieces as readonly Uint8Array[]);

const golden = (file: string, samples: Readonly<Record<string, Buffer>>): void => {
  const path = join(folder, `${file}.hex`);
  const written = Object.entries(samples)
    .map(([name, bytes]) => `${name} ${bytes.toString('hex')}\n`)
    .join('');
  if (rewrite) writeFileSync(path, written);
  test(`${file} is encoded as it always was`, () => {
    expect(existsSync(path)).toBe(true);
    expect(written.split('\n')).toEqual(readFileSync(path, 'utf8').split('\n'));
  });
};

const producer = new SampleProducer(7);
golden('transaction-batches', {
  begin: producer.begin(),
  batch: producer.batch('a'),
  commit: producer.marker('commit', { decision: 9, transactionalId: '' }),
  abort: producer.marker('abort', { epoch: 1, transactionalId: '' }),
  round: sampleRound(3, ['a', 'b'], 1),
  aborted: abortedBatchFor(stamped, 0),
});

golden('record-batch-v1', {
  batch,
  stamped,
  noop: encodeControlBatch(ControlKind.Noop, Buffer.alloc(0), CREATED),
  configuration: encodeControlBatch(ControlKind.Configuration, Buffer.from([1, 2, 3]), CREATED),
});

golden('op-v1', {
  command: encodeOp('hset', [Buffer.from('field'), Buffer.from('value')]),
  putIfAbsent: encodeConditionalOp('put-if', { kind: 'absent' }),
  deleteIfPresent: encodeConditionalOp('del-if', { kind: 'present' }),
  putIfOffset: encodeConditionalOp('put-if', { kind: 'offset', offset }),
});

const hello = {
  nodeId: 2,
  clusterId: 'c1',
  service: 'peer',
  software: 'tideline 0.1.0',
  addresses: { log: '127.0.0.1:7410', http: '127.0.0.1:7400' },
};
const failure = new TidelineError('not-leader', 'ask node 3', { details: { leader: 3 } });

golden('frame-v1', {
  hello: encodeFrame({ type: FrameType.Hello, method: 0, id: 0, argument: 0 }, encodeHello(hello)),
  request: encodeFrame({ type: FrameType.Request, method: 0x0202, id: 9, argument: 5000 }, Buffer.from('payload')),
  error: encodeFrame({ type: FrameType.Error, method: 0, id: 9, argument: 0 }, encodeError(failure)),
  credit: encodeFrame({ type: FrameType.Credit, method: 0, id: 4, argument: 0xffff_ffff }),
});

test('a hello and an error are read back as they were', () => {
  expect(decodeHello(encodeHello(hello))).toEqual(hello);
  expect(decodeError(encodeError(failure))).toMatchObject({
    code: 'not-leader',
    outcome: 'rejected',
    message: 'ask node 3',
    details: { leader: 3 },
  });
});

/* ---- services ---- */

const keys = [Buffer.from('k'), Buffer.from(''), Buffer.from('kk'), Buffer.from('gone')];
const found = (() => {
  const writer = new ByteWriter();
  writeFound(writer, entry);
  writeFound(writer, plainEntry);
  writeNotAnswered(writer);
  writeFound(writer, null);
  return writer.finish();
})();

test('the entries of a multi-key read round-trip, and a wrong count or invalid flags are rejected', () => {
  const { key: _key, ...rest } = entry;
  const { key: _plain, ...plain } = plainEntry;
  expect(readAllFound(found, keys.length)).toEqual([rest, plain, undefined, null]);
  for (const count of [keys.length - 1, keys.length + 1]) {
    expect(() => readAllFound(found, count)).toThrow(expect.objectContaining({ code: 'malformed-frame' }));
  }
  for (const flags of [1, 2, 3, 9, 12, 16, 255]) {
    expect(() => readAllFound(Buffer.from([flags, ...found.subarray(1)]), keys.length)).toThrow(/found flags/);
  }
});

type Sample<Request, Answer> = { readonly request: Request; readonly answer: Answer };
const samples: { name: string; encoded: Record<string, Buffer>; check: () => void }[] = [];

const request = <Request, Response, Input>(
  name: string,
  call: RequestCall<Request, Response, Input>,
  sample: Sample<Request, Response & Input>,
): void => {
  const requestBytes = joined(call.encodeRequest(sample.request));
  const answer = joined(call.encodeResponse(sample.answer));
  samples.push({
    name,
    encoded: { [`${name}.request`]: requestBytes, [`${name}.response`]: answer },
    check: () => {
      expect(call.decodeRequest(requestBytes)).toEqual(sample.request);
      expect(call.decodeResponse(answer)).toEqual(sample.answer);
    },
  });
};

const stream = <Request, Item, Input>(
  name: string,
  call: StreamCall<Request, Item, Input>,
  sample: Sample<Request, Item & Input>,
): void => {
  const requestBytes = joined(call.encodeRequest(sample.request));
  const item = joined(call.encodeItem(sample.answer));
  samples.push({
    name,
    encoded: { [`${name}.request`]: requestBytes, [`${name}.item`]: item },
    check: () => {
      expect(call.decodeRequest(requestBytes)).toEqual(sample.request);
      expect(call.decodeItem(item)).toEqual(sample.answer);
    },
  });
};

const service = (name: string, define: () => void): void => {
  describe(name, () => {
    samples.length = 0;
    define();
    golden(name, Object.assign({}, ...samples.map(({ encoded }) => encoded)));
    for (const { name: call, check } of samples) test(`${call} is read back as it was written`, check);
  });
};

service('log-service-v1', () => {
  request('describe', log.describe, { request: undefined, answer: description });
  request('append', log.append, { request: { group, partitions: 0, usesReserve: false, batch }, answer: appended });
  request('fetch', log.fetch, { request: { group, from, maxBytes: 1 << 20, maxWaitMs: 500 }, answer: fetched });
  request('barrier', log.barrier, { request: { group }, answer: barrier });
  request('openSession', log.openSession, { request: { group }, answer: offset });
  request('offsetAtTime', log.offsetAtTime, { request: { group, time: logTime }, answer: offset });
  request('transferLeadership', log.transferLeadership, {
    request: { group, to: asNodeId(3) },
    answer: undefined,
  });
  const members = { voters: [asNodeId(1), asNodeId(65_538)], learners: [asNodeId(3)] };
  request('changeMembers', log.changeMembers, {
    request: { group, from: { voters: [asNodeId(1)], learners: [] }, to: members },
    answer: undefined,
  });
  stream('tail', log.tail, { request: { group, from }, answer: tailed });
});

service('channel-service-v1', () => {
  const message = { sharded: false, channel: Buffer.from('news'), message: Buffer.from([0, 0xff]) };
  request('listen', channels.listen, {
    request: {
      listener: 'g1',
      first: true,
      interests: [
        { kind: 'channel', name: Buffer.from('news'), clients: 300 },
        { kind: 'pattern', name: Buffer.from('n*'), clients: 0 },
      ],
    },
    answer: undefined,
  });
  request('receive', channels.receive, {
    request: { listener: 'g1' },
    answer: { messages: [message, { ...message, sharded: true }] },
  });
  request('publish', channels.publish, { request: message, answer: { clients: 3 } });
  request('count', channels.count, {
    request: { sharded: false, channels: [Buffer.from('news'), Buffer.from('none')] },
    answer: { clients: [3, 0] },
  });
  request('list', channels.list, {
    request: { sharded: true },
    answer: { channels: [Buffer.from('news')], patterns: 2 },
  });
});

service('cluster-service-v1', () => {
  const nodes = [asNodeId(1), asNodeId(2)];
  const room = { free: 2 ** 40, size: 2 ** 41 };
  const place = { addresses: { log: '127.0.0.1:7410' }, region: 'eu', zone: 'rack-1' };
  const log = { group, name: asNodeId(2), logStartOffset: from, endOffset: offset, bytes: 4096 };
  const copy = { group, offset, snapshotOffsets: [offset, from], bytes: 340 };
  request('beat', cluster.beat, {
    request: {
      node: asNodeId(2),
      directory: 'd1',
      ...place,
      holds: ['log', 'views'],
      disk: room,
      memory: room,
      logs: [
        { ...log, state: 'ready', leads: { term: asTerm(3), voters: nodes, learners: [asNodeId(3)] }, orphaned: null },
        { ...log, state: 'lost', leads: null, orphaned: null },
      ],
      views: [{ name: 'orders', copies: [{ ...copy, state: 'building' }] }],
      program: FIRST_PROGRAM,
      wrongClock: null,
      metadataOffset: NO_OFFSET,
    },
    answer: {
      nodes: [{ id: asNodeId(1), state: 'away' }],
      logs: [{ group, leader: asNodeId(2), term: asTerm(3), neededFrom: from }],
      moveRateBytes: 1_000_000,
    },
  });
  request('status', cluster.status, {
    request: undefined,
    answer: {
      id: 'c1',
      node: asNodeId(1),
      nodes: [
        {
          id: asNodeId(1),
          ...place,
          state: 'up',
          since: CREATED,
          leads: 1,
          copies: 2,
          viewBytes: 340,
          memory: room,
          disk: room,
          fullInDays: 60,
        },
        {
          id: asNodeId(2),
          ...place,
          state: 'away',
          since: CREATED,
          leads: 0,
          copies: 2,
          viewBytes: null,
          memory: null,
          disk: null,
          fullInDays: null,
        },
      ],
      topics: [
        {
          name: 'orders',
          copies: 3,
          partitions: [
            {
              partition: asPartitionId(0),
              leader: asNodeId(1),
              replicas: nodes,
              learners: [],
              hosts: nodes,
              ends: [{ node: asNodeId(2), offset, bytes: 0 }],
            },
          ],
        },
      ],
      moves: [{ topic: 'orders', partition: 1, from: asNodeId(2), to: null, percent: 40 }],
      problems: [{ code: 'node-away', detail: 'node 2 does not answer' }],
      events: [{ at: CREATED, code: 'node-joined', detail: 'node 2 joined' }],
      replaceAfterMs: 600_000,
      moveRateBytes: 1_000_000,
      home: '',
      regions: [],
    },
  });
  request('alter', cluster.alter, {
    request: { replaceAfterMs: 0, moveRateBytes: null, home: null },
    answer: undefined,
  });
  request('join', cluster.join, {
    request: { directory: 'd4', ...place, holds: ['log', 'views'], program: FIRST_PROGRAM },
    answer: {
      node: asNodeId(4),
      clusterId: 'c1',
      firstVoters: nodes,
      founders: [{ directory: 'd1', node: asNodeId(1) }],
    },
  });
  request('describe', cluster.describe, { request: undefined, answer: description });
  request('createTopic', cluster.createTopic, { request: newTopic, answer: undefined });
  request('alterTopic', cluster.alterTopic, {
    request: { group, copies: 3, retention: null, regions: null, spread: null, reads: null },
    answer: undefined,
  });
  request('deleteTopic', cluster.deleteTopic, { request: { group }, answer: undefined });
});

service('view-service-v1', () => {
  const scope = { view: 'orders', partition: 3, timeoutMs: 2000 };
  request('get', view.get, {
    request: { ...scope, key: Buffer.from('k'), at: { offset, time: logTime } },
    answer: { entry, position },
  });
  request('get-absent', view.get, {
    request: { ...scope, key: Buffer.from('k'), at: { offset, time: null } },
    answer: { entry: null, position },
  });
  request('scan', view.scan, {
    request: { ...scope, ...viewScan, at: { offset, time: logTime } },
    answer: { entries: [entry, plainEntry], more: true, position },
  });
  request('getMany', view.getMany, {
    request: { ...scope, keys, bytesMax: 65536, at: { offset, time: logTime } },
    answer: { found, position },
  });
  request('results', view.results, {
    request: { ...scope, firstOffset: from, lastOffset: offset },
    answer: { results, position },
  });
  request('readCommands', view.readCommands, {
    request: { ...scope, at: { offset, time: logTime }, commands },
    answer: { results, position },
  });
  request('scanHashes', view.scanHashes, {
    request: { ...scope, at: { offset, time: logTime }, from: 0xffff_0000, limit: 10 },
    answer: { keys: [{ key: Buffer.from('k'), type: 'hash' }], next: null, position },
  });
  request('stats', view.stats, { request: undefined, answer: stats });
  request('getOrRemoved', view.getOrRemoved, {
    request: { view: 'orders', partition: 3, key: Buffer.from('k'), at: { offset, time: logTime }, timeoutMs: 2000 },
    answer: { entry: plainEntry, removed: null, position },
  });
  request('getOrRemoved-archived', view.getOrRemoved, {
    request: { view: 'orders', partition: 3, key: Buffer.from('k'), at: { offset, time: null }, timeoutMs: 2000 },
    answer: {
      entry: null,
      removed: { ...plainEntry, partition: 3, archivedAt: CREATED + 9, evicted: false },
      position,
    },
  });
  request('getOrRemoved-waiting', view.getOrRemoved, {
    request: { view: 'orders', partition: 3, key: Buffer.from('k'), at: { offset, time: null }, timeoutMs: 2000 },
    answer: { entry: null, removed: { ...plainEntry, partition: 3, archivedAt: null, evicted: true }, position },
  });
  request('archive', view.archive, {
    request: {
      view: 'orders',
      partition: 3,
      key: Buffer.from('k'),
      from: logTime,
      to: null,
      newestFirst: true,
      limit: 100,
      cursor: '1.0.7.x',
    },
    answer: {
      entries: [{ ...plainEntry, partition: 1, archivedAt: CREATED + 9, evicted: true }],
      cursor: '1.0.8.y',
    },
  });
  request('archive-page', view.archive, {
    request: {
      view: 'orders',
      partition: null,
      key: null,
      from: null,
      to: logTime,
      newestFirst: false,
      limit: 1,
      cursor: null,
    },
    answer: { entries: [], cursor: null },
  });
  stream('watch', view.watch, {
    request: { view: 'orders', partition: 3, prefix: Buffer.from('a'), current: true },
    answer: watched,
  });
  stream('resumableWatch', view.resumableWatch, {
    request: { view: 'orders', partition: 3, prefix: Buffer.from('a'), current: true, after: offset },
    answer: { position: offset, isRestart: true, events: watched },
  });
});

service('snapshot-service-v1', () => {
  const part = { topicId: 'c1-7', view: 'orders', partition: 3 };
  const info = {
    host: 'host:7420',
    view: 'orders',
    partition: 3,
    offset,
    logTime,
    digest: '485b2e6592ca94e4',
    bytes: 123_456,
    entries: 1000,
    slots: 256,
    createdAt: CREATED,
    verified: true,
  };
  request('snapshots', snapshots.snapshots, {
    request: { view: null, partition: null, everywhere: true },
    answer: [info],
  });
  request('create', snapshots.createSnapshots, { request: { view: 'orders', partition: 3 }, answer: [info] });
  request('restore', snapshots.restoreSnapshots, {
    request: { view: 'orders', partition: null, offset },
    answer: [{ partition: 3, source: 'a snapshot', offset }],
  });
  request('piece', snapshots.piece, {
    request: { ...part, offset, position: 4096, length: 1024 },
    answer: { fileBytes: 123_456, bytes: Buffer.from('piece') },
  });
  request('marks', snapshots.marks, {
    request: undefined,
    answer: { host: 'host:7420', parts: [{ ...part, marks: [{ offset, digest: '485b2e6592ca94e4' }] }] },
  });
  request('health', snapshots.health, {
    request: { view: 'orders' },
    answer: [
      {
        view: 'orders',
        partition: 3,
        restoring: { phase: 'log', source: 'a snapshot', percent: 42, offset, target: offset, etaSeconds: 7 },
        problem: 'why',
      },
      { view: 'orders', partition: 4, restoring: null, problem: null },
    ],
  });
});

service('archive-service-v1', () => {
  const part = { topicId: 'c1-7', view: 'orders', partition: 3 };
  const times = { applied: offset, from: logTime, until: asLogTime(logTime + 1) };
  request('archivedEntries', archives.archivedEntries, {
    request: { ...part, ...times, cursor: '1.0.7.x' },
    answer: {
      isComplete: true,
      snapshot: { host: 'node 3', offset },
      entries: [{ ...plainEntry, evicted: true }],
      cursor: '1.0.8.y',
    },
  });
  request('archivedEntries-none', archives.archivedEntries, {
    request: { ...part, ...times, cursor: null },
    answer: { isComplete: false, snapshot: null, entries: [], cursor: null },
  });
});

service('gateway-service-v1', () => {
  request('describe', gateway.describe, { request: undefined, answer: description });
  request('append', gateway.append, {
    request: { ...target, acks: 'applied', timeoutMs: 2000, partitions: 0, batch },
    answer: { ...appended, results },
  });
  request('fetch', gateway.fetch, {
    request: { ...target, from, maxBytes: 1 << 20, maxWaitMs: 500, raw: false },
    answer: fetched,
  });
  request('barrier', gateway.barrier, { request: target, answer: barrier });
  request('openSession', gateway.openSession, { request: target, answer: offset });
  request('offsetAtTime', gateway.offsetAtTime, { request: { ...target, time: logTime }, answer: offset });
  request('get', gateway.get, {
    request: { view: 'orders', partition: null, key: Buffer.from('k'), ...read },
    answer: { partition: 1, entry: plainEntry, position },
  });
  request('scan', gateway.scan, {
    request: { view: 'orders', partition: 0, ...viewScan, after: null, ...read, seen: [] },
    answer: { entries: [entry], more: false, positions: [{ partition: 0, ...position }] },
  });
  request('getMany', gateway.getMany, {
    request: { view: 'orders', partition: 1, partitions: 2, keys, bytesMax: 65536, ...read },
    answer: { found, position },
  });
  request('results', gateway.results, {
    request: { view: 'orders', partition: 0, firstOffset: from, lastOffset: offset, timeoutMs: 2000 },
    answer: { results, position },
  });
  request('readCommands', gateway.readCommands, {
    request: { view: 'orders', commands, ...read },
    answer: { results, position },
  });
  request('createTopic', gateway.createTopic, { request: newTopic, answer: undefined });
  request('alterTopic', gateway.alterTopic, {
    request: {
      name: 'orders',
      copies: null,
      retention: { ms: null, bytes: 1 << 30 },
      regions: null,
      spread: null,
      reads: null,
    },
    answer: undefined,
  });
  request('deleteTopic', gateway.deleteTopic, { request: { name: 'orders' }, answer: undefined });
  stream('tail', gateway.tail, { request: { ...target, topicGroup: group, from, raw: false }, answer: tailed });
  stream('watch', gateway.watch, {
    request: { view: 'orders', partition: null, prefix: Buffer.from('a') },
    answer: watched,
  });
});
