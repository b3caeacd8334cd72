import { once } from 'node:events';
import { connect } from 'node:net';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import request from 'supertest';
import { GatewayServices } from '#apps/gateway';
import { Access } from '../../../apps/gateway/src/access/access.js';
import { GrpcClient, hangUp } from '../grpc/grpc-client.js';
import { SteppedTime } from '../support/stepped-time.js';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';

const time = new SteppedTime();
let gateway: TestGateway;
let services: GatewayServices;
beforeAll(async () => {
  gateway = await startTestGateway({ time });
  services = gateway.app.get(GatewayServices, { strict: false });
});
afterAll(() => gateway.stop());

/** Resolves when the gateway has handled all that has reached it so far. */
const roundTrip = (): Promise<unknown> => request(gateway.url).get('/healthz').set('connection', 'close');

/** Sends a request, and returns a function that leaves. */
type Caller = () => () => Promise<unknown>;

const caller =
  (port: () => number, text: string): Caller =>
  () => {
    const socket = connect(port(), '127.0.0.1').resume();
    socket.write(text);
    return () => once(socket.resetAndDestroy(), 'close');
  };

const http = (line: string, ...headers: readonly string[]): Caller =>
  caller(
    () => Number(new URL(gateway.url).port),
    [`${line} HTTP/1.1`, 'Host: localhost', ...headers, '', ''].join('\r\n'),
  );

const nest = (cmd: string): Caller => {
  const json = JSON.stringify({ id: '1', pattern: { cmd }, data: {} });
  return caller(() => gateway.nestPort, `${json.length}#${json}`);
};

const grpc =
  (method: string, message: object): Caller =>
  () => {
    const client = new GrpcClient(gateway.grpcPort);
    const stream = client.open(method, message);
    return async () => {
      hangUp(stream);
      // The answer on the same connection shows that the cancellation has arrived.
      await client.call('ListTopics');
      client.close();
    };
  };

/** Lets the caller leave while the gateway waits for a call of this method, and then lets the call go on. */
const leaveDuring = async (owner: object, method: string, call: Caller): Promise<void> => {
  const methods = owner as Record<string, (...args: unknown[]) => Promise<unknown>>;
  const original = methods[method].bind(owner);
  let leave: () => Promise<unknown>;
  await new Promise((resolve) => {
    const spy = jest.spyOn(methods, method).mockImplementation((...args) => {
      spy.mockRestore();
      const result = leave()
        .then(roundTrip)
        .then(() => original(...args));
      resolve(result);
      return result;
    });
    leave = call();
  });
  await roundTrip();
};

const WEB_SOCKET = [
  'Connection: Upgrade',
  'Upgrade: websocket',
  'Sec-WebSocket-Version: 13',
  `Sec-WebSocket-Key: ${Buffer.alloc(16).toString('base64')}`,
];

test.each([
  ['watch', 'REST', http('GET /v1/views/default/watch')],
  ['tail', 'REST', http('GET /v1/topics/default/tail')],
  ['tail', 'a WebSocket', http('GET /v1/topics/default/tail', ...WEB_SOCKET)],
  ['watch', 'Nest TCP', nest('watch')],
  ['tail', 'Nest TCP', nest('tail')],
  ['watch', 'gRPC', grpc('Watch', { view: 'default' })],
  ['tail', 'gRPC', grpc('Tail', { topic: 'default' })],
])('a %s over %s that its caller leaves before it has begun leaves no stream and no timer', async (kind, _, call) => {
  // The first caller may start a timer that all callers share.
  await leaveDuring(services, kind, call);
  const timers = time.pendingTimers;
  await leaveDuring(services, kind, call);
  expect({ streams: services.streams.count, timers: time.pendingTimers }).toEqual({ streams: 0, timers });
});

test('an upload whose caller leaves while its password is checked is not counted for ever', async () => {
  const access = gateway.app.get(Access, { strict: false });
  const guest = access.identifyNow(null, 'http')!;
  const identifyNow = jest.spyOn(access, 'identifyNow').mockImplementation((shown) => (shown === null ? guest : null));
  const login = { check: async () => guest };
  const identify = jest.spyOn(access, 'identify').mockImplementation(() => login.check());
  const upload = http('PUT /v1/views/default/entries/big', 'Authorization: Basic YTpi', 'Content-Length: 1000000');
  await leaveDuring(login, 'check', upload).finally(() => [identifyNow, identify].forEach((spy) => spy.mockRestore()));
  expect(services.arrivals['senders'].size).toBe(0);
});
