import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import {
  VIEW_DEFAULTS,
  asGroupId,
  asNodeId,
  asOffset,
  isTidelineError,
  type ViewSettings,
  LINEARIZABLE_READS,
} from '#kernel';
import {
  archiveServiceV1,
  backupServiceV1,
  changeServiceV1,
  channelServiceV1,
  clusterServiceV1,
  decodeCondition,
  decodeError,
  decodeHello,
  decodeOp,
  gatewayServiceV1,
  groupServiceV1,
  logServiceV1,
  meetingServiceV1,
  peerServiceV1,
  projectionServiceV1,
  rosterServiceV1,
  scriptServiceV1,
  snapshotServiceV1,
  versionServiceV1,
  viewServiceV1,
} from './index.js';

const calls: object[] = [
  archiveServiceV1,
  backupServiceV1,
  changeServiceV1,
  channelServiceV1,
  clusterServiceV1,
  gatewayServiceV1,
  groupServiceV1,
  logServiceV1,
  meetingServiceV1,
  projectionServiceV1,
  rosterServiceV1,
  scriptServiceV1,
  snapshotServiceV1,
  versionServiceV1,
  viewServiceV1,
].flatMap((service) => Object.values(service));

const decoders: [string, (payload: Buffer) => unknown][] = [
  ['decodeHello', decodeHello],
  ['decodeError', decodeError],
  ['decodeOp', decodeOp],
  ['decodeCondition', decodeCondition],
];
for (const call of calls) {
  const { method } = call as { method: number };
  for (const [name, decode] of Object.entries(call)) {
    if (name.startsWith('decode')) decoders.push([`${method.toString(16)} ${name}`, decode as () => unknown]);
  }
}

test('every method number belongs to one call', () => {
  const numbers = [...calls, peerServiceV1.raftMessages].map((call) => (call as { method: number }).method);
  expect(new Set(numbers).size).toBe(numbers.length);
});

/** Bytes that look like messages: small counts, flags and lengths besides noise. */
const payload = fc
  .array(fc.oneof(fc.constantFrom(0, 1, 2, 3, 4, 0x7f, 0x80, 0xff), fc.integer({ min: 0, max: 255 })), {
    maxLength: 120,
  })
  .map((bytes) => Buffer.from(bytes));

test.each(decoders)(
  '%s decodes random bytes or throws malformed-frame or unsupported-version',
  async (_name, decode) => {
    await fc.assert(
      fc.property(payload, (bytes) => {
        try {
          decode(bytes);
        } catch (error) {
          if (!isTidelineError(error, 'malformed-frame') && !isTidelineError(error, 'unsupported-version')) throw error;
        }
      }),
      { numRuns: 300 },
    );
  },
);

test('a description round-trips the settings of a view, and rejects invalid ones', () => {
  const topic = (view: Partial<ViewSettings>) => ({
    name: 't',
    partitions: [],
    copies: 1,
    retention: { ms: null, bytes: null },
    regions: [],
    spread: false,
    reads: LINEARIZABLE_READS,
    view: { kind: 'map' as const, ...VIEW_DEFAULTS, ...view },
  });
  const topics = [
    topic({ archive: true, defaultTtlMs: 5000, maxIdleMs: 60_000, maxEntries: 2 ** 32 - 1, maxBytes: 2 ** 40 }),
    topic({ maxIdleMs: 1, maxBytes: 4096 }),
    topic({}),
  ];
  const { encodeResponse, decodeResponse } = logServiceV1.describe;
  const known = { metadataOffset: asOffset(9), nextGroup: asGroupId(1) };
  const description = { clusterId: 'c', node: asNodeId(1), ...known, nodes: [], topics, level: 1 };
  expect(decodeResponse(encodeResponse(description) as Buffer)).toEqual(description);
  const wrong = encodeResponse({ ...description, topics: [topic({ maxEntries: 0 })] }) as Buffer;
  expect(() => decodeResponse(wrong)).toThrow('maxEntries of a view is 0');
});

test('a count that cannot fit is refused before anything is allocated for it', () => {
  const huge = Buffer.from([0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x0f, 0, 0, 0]);
  expect(() => viewServiceV1.watch.decodeItem(huge)).toThrow(/do not fit/);
  expect(() => viewServiceV1.stats.decodeResponse(huge)).toThrow(/do not fit/);
});

test('bytes left over are an error', () => {
  expect(() => logServiceV1.barrier.decodeRequest(Buffer.alloc(5))).toThrow(/left over/);
});

test('a batch goes into a message without being copied', () => {
  const batch = Buffer.from('batch');
  const pieces = logServiceV1.append.encodeRequest({
    group: 1 as never,
    partitions: 0,
    usesReserve: false,
    batch,
  }) as Uint8Array[];
  expect(pieces[1]).toBe(batch);
  const payload = Buffer.concat(pieces);
  const decoded = logServiceV1.append.decodeRequest(payload);
  expect(decoded.batch.buffer).toBe(payload.buffer);
});
