import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Client, Metadata, credentials, status, type ServiceError } from '@grpc/grpc-js';
import { loadSync, type ServiceDefinition } from '@grpc/proto-loader';
import { startRealCluster, type RealCluster } from '../../support/real-cluster.js';
import { startTestGateway } from '../support/test-gateway.js';
import { GrpcClient, failureOf, type Answer } from './grpc-client.js';

let cluster: RealCluster;
let client: GrpcClient;
let port: number;

beforeAll(async () => {
  cluster = await startRealCluster({ nodes: 1 });
  port = cluster.launcher.gateways[0].basePort + 4;
  client = new GrpcClient(port);
});

afterAll(async () => {
  client.close();
  await cluster.stop();
});

test('topics are created, described, altered and deleted as over REST', async () => {
  const settings = { name: 'orders', partitions: 2, retention: { ms: 3_600_000 }, view: { defaultTtlMs: 60_000 } };
  const created = await client.call('CreateTopic', settings);
  expect(created).toMatchObject({ name: 'orders', retention: { ms: 3_600_000 }, view: { defaultTtlMs: 60_000 } });
  expect((created['partitions'] as Answer[]).map(({ leader }) => leader as number)).toEqual([1, 1]);
  expect(await client.call('CreateTopic', settings)).toMatchObject({ name: 'orders' });
  expect(await client.failure('CreateTopic', { name: 'orders', partitions: 3 })).toMatchObject({
    status: status.ALREADY_EXISTS,
    code: 'topic-exists',
  });
  const altered = await client.call('AlterTopic', { name: 'orders', retention: { state: true } });
  expect(altered).toMatchObject({ retention: { state: true } });
  const { topics } = await client.call('ListTopics');
  expect((topics as Answer[]).map(({ name }) => name as string).toSorted()).toEqual(['default', 'orders']);
  await client.call('DeleteTopic', { name: 'orders' });
  expect(await client.failure('DescribeTopic', { name: 'orders' })).toMatchObject({ code: 'unknown-topic' });
});

test('DescribeCluster lists the nodes with their addresses', async () => {
  const { nodes, node } = await client.call('DescribeCluster');
  expect(node).toBe(1);
  expect(nodes).toMatchObject([{ id: 1, state: 'up' }]);
  expect(nodes[0].addresses).toContainEqual({ service: 'grpc', address: `127.0.0.1:${port}` });
});

test('calls are counted in the same metric as REST requests', async () => {
  await client.call('Put', { key: 'counted', value: Buffer.from('x') });
  await client.failure('Get', { key: 'nobody' });
  const metrics = await (await fetch(`http://127.0.0.1:${port - 4}/metrics`)).text();
  expect(metrics).toMatch(/tideline_gateway_request_seconds_count\{[^}]*route="grpc Put",outcome="ok"\} 1\n/);
  expect(metrics).toMatch(/tideline_gateway_request_seconds_count\{[^}]*route="grpc Get",outcome="rejected"\} 1\n/);
});

test('the health service answers for the node and for the service', async () => {
  const { Check: check } = loadSync(resolve('apps/gateway/src/grpc/health.proto'), { enums: String })[
    'grpc.health.v1.Health'
  ] as unknown as { Check: ServiceDefinition[string] };
  const health = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  const ask = (service: string): Promise<unknown> =>
    new Promise((done) =>
      health.makeUnaryRequest(
        check.path,
        check.requestSerialize,
        check.responseDeserialize,
        { service },
        (error, answer) => done(error?.code ?? answer),
      ),
    );
  expect(await ask('')).toEqual({ status: 'SERVING' });
  expect(await ask('tideline.v1.Tideline')).toEqual({ status: 'SERVING' });
  expect(await ask('other')).toBe(status.NOT_FOUND);
  health.close();
});

test('users authenticate in the call metadata, and their rules apply', async () => {
  const send = (name: string, body: object, authorization = {}): Promise<Response> =>
    fetch(`http://127.0.0.1:${port - 4}/v1/users/${name}`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json', ...authorization },
      body: JSON.stringify(body),
    });
  const basic = (user: string): string => `Basic ${Buffer.from(`${user}:secret`).toString('base64')}`;
  await send('root', { password: 'secret', allow: ['admin'] });
  await send('ada', { password: 'secret', allow: ['read default'] }, { authorization: basic('root') });
  const as = (authorization: string): GrpcClient => {
    const metadata = new Metadata();
    metadata.set('authorization', authorization);
    return new GrpcClient(port, metadata);
  };
  const [root, ada, stranger] = [basic('root'), basic('ada'), 'Bearer nothing'].map(as);
  await root.call('Put', { key: 'secret', value: Buffer.from('1') });
  expect(await ada.call('Get', { key: 'secret' })).toMatchObject({ key: 'secret' });
  expect(await ada.failure('Put', { key: 'secret' })).toMatchObject({
    status: status.PERMISSION_DENIED,
    code: 'forbidden',
    outcome: 'rejected',
  });
  for (const unauthenticated of [stranger, client])
    expect(await unauthenticated.failure('Get', { key: 'secret' })).toMatchObject({
      status: status.UNAUTHENTICATED,
      code: 'unauthorized',
    });
  for (const each of [root, ada, stranger]) each.close();
});

test('TLS clients are served, plaintext ones are not, and a stop ends streams with shutting-down', async () => {
  const file = (name: string): string => resolve('test/support/certificates', name);
  const gateway = await startTestGateway({ argv: ['--tls-cert', file('first.pem'), '--tls-key', file('first.key')] });
  const secure = new GrpcClient(
    gateway.grpcPort,
    new Metadata(),
    credentials.createSsl(readFileSync(file('authority.pem'))),
  );
  await secure.call('Put', { key: 'greeting', value: Buffer.from('hello') });
  const plain = new GrpcClient(gateway.grpcPort);
  expect(await plain.failure('Get', { key: 'greeting' })).toMatchObject({ status: status.UNAVAILABLE });
  plain.close();
  const stream = secure.open('Watch');
  await new Promise((done) => stream.once('data', done));
  const ended = new Promise<ServiceError>((done) => stream.on('error', done as never));
  await gateway.stop();
  expect(failureOf(await ended)).toMatchObject({ status: status.UNAVAILABLE, code: 'shutting-down' });
  secure.close();
});
