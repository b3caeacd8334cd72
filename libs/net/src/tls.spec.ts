import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Connection, Hello, Listener, Transport } from './connection.js';
import { serveCalls } from './service.js';
import { tcpTransport, tcpTransportWith } from './tcp-transport.js';
import type { TlsIdentity } from './tls.js';

const read = (name: string): Buffer => readFileSync(`test/support/certificates/${name}`);
const ca = read('authority.pem');
const identityOf = (name: string): TlsIdentity => ({
  options: { cert: read(`${name}.pem`), key: read(`${name}.key`), ca },
  onChange: () => () => undefined,
});
const withCertificate = (name: string): Transport => tcpTransportWith({ peers: { identity: identityOf(name) } });
const withKey = (letter: string): Transport => tcpTransportWith({ peers: { key: Buffer.alloc(32, letter) } });

const hello: Hello = { nodeId: 0, clusterId: '', service: 'log', software: 'test', addresses: {} };
const LIMITS = { timeoutMs: 2000 };
const connectTo = (transport: Transport, { address }: Listener): Promise<Connection> =>
  transport.connect(address, hello, null, LIMITS);

const outsiders: readonly [string, Transport][] = [
  ['without TLS', tcpTransport],
  ['without a certificate', tcpTransportWith({ client: { ca } })],
  ['with another key', withKey('b')],
];

describe.each([
  ['whose certificates the same authority has signed', withCertificate('first'), withCertificate('second'), outsiders],
  [
    'with the same key',
    withKey('a'),
    withKey('a'),
    [...outsiders, ['with a certificate', withCertificate('second')] as const],
  ],
])('nodes %s', (_how, one, other, refusedClients) => {
  let listener: Listener;
  beforeAll(async () => {
    listener = await one.listen({ host: '127.0.0.1', port: 0 }, hello, serveCalls('log', []));
  });
  afterAll(() => listener.close());

  test('reach each other', async () => {
    const connection = await connectTo(other, listener);
    expect(connection.remote.service).toBe('log');
    connection.close();
  });

  test.each(refusedClients)('refuse a client %s, and keep serving', async (_name, transport) => {
    await expect(connectTo(transport, listener)).rejects.toMatchObject({ code: 'connection-lost' });
    const noise = connect(listener.port, '127.0.0.1', () => noise.end('GET / HTTP/1.1\r\n\r\n'));
    noise.on('error', () => undefined);
    await new Promise((closed) => noise.on('close', closed).resume());
    (await connectTo(other, listener)).close();
  });
});

test('a node that authenticates peers by a shared key does not accept a certificate instead', async () => {
  const server = tcpTransportWith({ server: identityOf('first') });
  const listener = await server.listen({ host: '127.0.0.1', port: 0 }, hello, serveCalls('log', []));
  await expect(connectTo(withKey('a'), listener)).rejects.toMatchObject({ code: 'connection-lost' });
  await listener.close();
});
