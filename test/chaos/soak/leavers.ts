import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { fetch as kafkaFetch, joinGroup, writeRequest } from '#kafka';
import { randomBelow } from '#kernel';
import { service } from '../../e2e/grpc/grpc-client.js';
import type { Application } from '../life/application.js';
import { PORTS } from '../life/site.js';
import { watchedViews, type Visit } from './visit.js';

/** A caller leaves at once, while the node prepares its answer, or in the middle of a stream. */
const STAYS_MS = [0, 0, 2, 10, 300];

const anyOf = <T>({ rng }: Application, items: readonly T[]): T => items[randomBelow(rng, items.length)];

/** Sends the request on a new connection, and leaves. Half of the callers reset the connection, as one with unread bytes does. */
const sendAndLeave = async (app: Application, address: string, request: string | Uint8Array): Promise<void> => {
  const [host, port] = address.split(':');
  const socket = connect(Number(port), host).resume();
  await once(socket, 'connect');
  socket.on('error', () => undefined);
  await new Promise((resolve) => socket.write(request, resolve));
  const stayMs = anyOf(app, STAYS_MS);
  if (stayMs > 0) await pause(stayMs);
  if (anyOf(app, [true, false]) && socket.readyState === 'open') socket.resetAndDestroy();
  else socket.destroy();
};

const leavers = (port: number, requestsOf: (app: Application) => readonly (string | Uint8Array)[]): Visit => ({
  everyTurns: 2,
  run: (app, node) => Promise.all(requestsOf(app).map((request) => sendAndLeave(app, node.addressAt(port), request))),
});

const http = (line: string, ...headers: readonly string[]): string =>
  [`${line} HTTP/1.1`, 'Host: localhost', ...headers, '', ''].join('\r\n');

const WEB_SOCKET = [
  'Connection: Upgrade',
  'Upgrade: websocket',
  'Sec-WebSocket-Version: 13',
  `Sec-WebSocket-Key: ${Buffer.alloc(16).toString('base64')}`,
];

const restRequests = (app: Application): string[] => [
  http(`GET /v1/views/${anyOf(app, watchedViews())}/watch`),
  http('GET /v1/topics/payments/tail?from=earliest'),
  http('GET /v1/topics/payments/tail', ...WEB_SOCKET),
  http(`GET /v1/views/${anyOf(app, watchedViews())}/entries`),
  http(`GET /v1/views/${app.newKey('unknown')}/watch`),
  `${http('PUT /v1/views/default/entries/cut', 'Content-Length: 100000')}the beginning`,
];

const nest = (cmd: string, data: object): string => {
  const json = JSON.stringify({ id: cmd, pattern: { cmd }, data });
  return `${json.length}#${json}`;
};

const nestRequests = (app: Application): string[] => [
  nest('watch', { view: anyOf(app, watchedViews()) }),
  nest('tail', { topic: 'payments' }),
  nest('scan', { view: anyOf(app, watchedViews()) }),
];

const redisRequests = (app: Application): string[] => {
  const key = app.newKey('awaited');
  return [
    `BLPOP ${key} 0\r\n`,
    `XREAD BLOCK 0 STREAMS ${key}-stream $\r\n`,
    `SUBSCRIBE ${key} __keyspace@0__:${key}\r\nPSUBSCRIBE ${key}*\r\n`,
    `WATCH ${key}\r\nMULTI\r\nSET ${key} 1\r\n`,
    `HELLO 3\r\nCLIENT TRACKING ON\r\nGET ${key}\r\n`,
  ];
};

const kafkaRequests = (app: Application): Uint8Array[] => {
  const header = { correlationId: 1, clientId: app.newKey('client') };
  const topics = [{ name: 'quiet', partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1024 }] }];
  const member = { memberId: '', protocolType: 'consumer', protocols: [{ name: 'range', metadata: Buffer.alloc(0) }] };
  return [
    writeRequest(kafkaFetch, { ...header, version: 12 }, { maxWaitMs: 600_000, minBytes: 1, maxBytes: 1024, topics }),
    // The answer only gives the caller an id with which to join, so no group remains.
    writeRequest(
      joinGroup,
      { ...header, version: 5 },
      { groupId: app.newKey('unjoined'), sessionTimeoutMs: 6_000, ...member },
    ),
  ];
};

const grpcLeavers: Visit = {
  everyTurns: 2,
  run: async (app, node) => {
    const session = connectHttp2(`http://${node.addressAt(PORTS.grpc)}`);
    await once(session, 'connect');
    session.on('error', () => undefined);
    const requests = {
      Watch: { view: anyOf(app, watchedViews()) },
      Tail: { topic: 'payments' },
      Scan: { view: 'payments' },
    };
    const calls = Object.entries(requests).map(([method, request]) => {
      const message = service[method].requestSerialize(request);
      const head = Buffer.alloc(5);
      head.writeUInt32BE(message.length, 1);
      const headers = { ':method': 'POST', ':path': service[method].path, 'content-type': 'application/grpc' };
      const call = session.request({ ...headers, te: 'trailers' }).on('error', () => undefined);
      return call.resume().end(Buffer.concat([head, message]));
    });
    await pause(anyOf(app, STAYS_MS));
    // One call is cancelled, and the others end with their connection.
    anyOf(app, calls).destroy();
    await pause(anyOf(app, STAYS_MS));
    session.destroy();
  },
};

/** Callers of each protocol that leave before the node has answered, or while it answers. */
export const LEAVERS: Readonly<Record<string, Visit>> = {
  'REST callers that leave': leavers(PORTS.http, restRequests),
  'Nest callers that leave': leavers(PORTS.nest, nestRequests),
  'Redis callers that leave': leavers(PORTS.redis, redisRequests),
  'Kafka callers that leave': leavers(PORTS.kafka, kafkaRequests),
  'gRPC callers that leave': grpcLeavers,
};
