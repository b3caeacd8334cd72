import { connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { gzipSync } from 'node:zlib';
import { fetch, writeRequest } from '#kafka';
import { THIS_PROGRAM, asGroupId, asOffset } from '#kernel';
import { FRAME_HEADER_BYTES, FrameType, encodeHello, gatewayServiceV1, writeFrameHeader } from '#wire';
import { service } from '../../e2e/grpc/grpc-client.js';
import { MIB } from './capped-node.js';

/* The requests of clients that ask for much and read nothing, or that never finish what they send. */

export const times = <T>(count: number, make: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, index) => make(index));

/** Connects and sends the parts. The socket reads nothing. */
export const sendOnly = (port: number, ...parts: readonly (Uint8Array | string)[]): Promise<Socket> =>
  new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => resolve(socket)).pause();
    socket.on('error', () => resolve(socket));
    for (const part of parts) socket.write(part);
  });

export const httpGet = (path: string): string => `GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`;

export const nestMessage = (id: number, cmd: string, data: object): string => {
  const text = JSON.stringify({ id: String(id), pattern: { cmd }, data });
  return `${text.length}#${text}`;
};

export const kafkaFetch = (name: string, partitions: number): Buffer => {
  const asked = times(partitions, (partition) => ({ partition, fetchOffset: 0, partitionMaxBytes: MIB }));
  const request = { maxWaitMs: 500, minBytes: 1, maxBytes: 50 * MIB, topics: [{ name, partitions: asked }] };
  return writeRequest(fetch, { version: 12, correlationId: 1, clientId: 'test' }, request);
};

/** Returns the header of a native frame. */
export const nativeHeader = (type: FrameType, method: number, id: number, payloadBytes: number): Buffer => {
  const header = Buffer.alloc(FRAME_HEADER_BYTES);
  writeFrameHeader(header, 0, { type, method, id, argument: type === FrameType.Hello ? 0 : 4 * MIB, payloadBytes });
  return header;
};

const nativeFrame = (
  type: FrameType,
  method: number,
  id: number,
  payload: Uint8Array | readonly Uint8Array[],
): Buffer => {
  const bytes = Buffer.concat([payload].flat());
  return Buffer.concat([nativeHeader(type, method, id, bytes.length), bytes]);
};

const hello = { nodeId: 0, clusterId: '', service: 'gateway', software: 'test', addresses: {}, program: THIS_PROGRAM };
export const NATIVE_HELLO = nativeFrame(FrameType.Hello, 0, 0, encodeHello(hello));

export const nativeGet = (id: number, key: string): Buffer => {
  const { get } = gatewayServiceV1;
  const read = { consistency: 'linearizable', minOffset: 0, maxLagMs: 0, timeoutMs: 0, pin: '' } as const;
  const request = { view: 'default', partition: null, key: Buffer.from(key), ...read };
  return nativeFrame(FrameType.Request, get.method, id, get.encodeRequest(request, THIS_PROGRAM.level));
};

export const nativeTail = (id: number, topic: string, partition: number): Buffer => {
  const { tail } = gatewayServiceV1;
  const request = { topic, partition, topicGroup: asGroupId(0), from: asOffset(1), raw: false };
  return nativeFrame(FrameType.StreamOpen, tail.method, id, tail.encodeRequest(request, THIS_PROGRAM.level));
};

/** Makes `count` gRPC calls on one connection. Their answers are not read; with `isCut`, their last byte is never sent. */
export const grpcCalls = (
  port: number,
  count: number,
  {
    method,
    request,
    isPacked = false,
    isCut = false,
  }: { method: string; request: object; isPacked?: boolean; isCut?: boolean },
): { destroy(): void } => {
  const plain = service[method].requestSerialize(request);
  const message = isPacked ? gzipSync(plain) : plain;
  const head = Buffer.from([Number(isPacked), 0, 0, 0, 0]);
  head.writeUInt32BE(message.length, 1);
  const session = connectHttp2(`http://127.0.0.1:${port}`, { maxSessionMemory: 100_000 }).on('error', () => undefined);
  const headers = {
    ':method': 'POST',
    ':path': service[method].path,
    'content-type': 'application/grpc',
    te: 'trailers',
  };
  for (let i = 0; i < count; i++) {
    const call = session.request({ ...headers, ...(isPacked && { 'grpc-encoding': 'gzip' }) });
    call.on('error', () => undefined).write(head);
    if (isCut) call.write(message.subarray(0, -1));
    else call.end(message);
  }
  return session;
};
