import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { tcpTransport } from '#net';
import { RespClient } from '../../support/resp-client.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';

const CONNECTIONS_MAX = 8;
const LIMIT = /has 8 connections \(--connections-max\)/;

let node: TestNode;
const sockets: Socket[] = [];
beforeAll(async () => {
  node = await startTestNode({ options: { 'connections-max': String(CONNECTIONS_MAX) } });
});
afterAll(async () => {
  for (const socket of sockets) socket.destroy();
  await node.stop();
});

const open = async (port: number): Promise<Socket> => {
  const socket = connect(port, '127.0.0.1').on('error', () => undefined);
  sockets.push(socket);
  await once(socket, 'connect');
  return socket;
};

const fill = async (port: number): Promise<number> => {
  for (let n = 0; n < CONNECTIONS_MAX; n++) await open(port);
  return port;
};

test('at its limit, the HTTP port answers /livez, and names the limit to other requests', async () => {
  await fill(Number(new URL(node.url).port));
  expect((await fetch(`${node.url}/livez`)).status).toBe(200);
  const refused = await fetch(`${node.url}/v1/topics`);
  expect([refused.status, await refused.json()]).toMatchObject([429, { detail: expect.stringMatching(LIMIT) }]);
});

test('the Redis port names the limit after the words of Redis', async () => {
  const redis = await RespClient.connect(await fill(node.redisPort));
  expect(String(await redis.ask(['PING']))).toMatch(/^Error: ERR max number of clients reached: .*--connections-max/);
  redis.close();
});

test('the native port names the limit', async () => {
  const port = await fill(Number(node.address.split(':')[1]));
  const hello = { nodeId: 0, clusterId: '', service: 'gateway', software: 'test', addresses: {} };
  await expect(tcpTransport.connect(`127.0.0.1:${port}`, hello, null)).rejects.toThrow(LIMIT);
});

test('the Nest port names the limit', async () => {
  const [said] = await once(await open(await fill(node.nestPort)), 'data');
  expect(String(said)).toMatch(LIMIT);
});

test('the gRPC port names the limit in a GOAWAY frame', async () => {
  const session = connectHttp2(`http://127.0.0.1:${await fill(node.grpcPort)}`).on('error', () => undefined);
  const [, , reason] = await once(session, 'goaway');
  expect(String(reason)).toMatch(LIMIT);
});

test('the Kafka port closes the connection, since its protocol has no word for a limit', async () => {
  const refused = (await open(await fill(node.kafkaPort))).resume();
  await once(refused, 'end');
  expect(refused.bytesRead).toBe(0);
});
