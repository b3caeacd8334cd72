import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { request } from 'node:https';
import type { TLSSocket } from 'node:tls';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { ClientTCP } from '@nestjs/microservices';
import { lastValueFrom } from 'rxjs';
import { TidelineClient } from '#client';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';

const CERTIFICATES = resolve('test/support/certificates');
const ca = readFileSync(join(CERTIFICATES, 'authority.pem'));
const folder = mkdtempSync(join(tmpdir(), 'tideline-tls-'));
const cert = join(folder, 'cert.pem');
const key = join(folder, 'key.pem');

const installCertificate = (name: 'first' | 'second'): void => {
  copyFileSync(join(CERTIFICATES, `${name}.key`), key);
  copyFileSync(join(CERTIFICATES, `${name}.pem`), cert);
};

let gateway: TestGateway;
beforeAll(async () => {
  installCertificate('first');
  gateway = await startTestGateway({ argv: ['--tls-cert', cert, '--tls-key', key] });
});
afterAll(async () => {
  await gateway.stop();
  rmSync(folder, { recursive: true });
});

/** Returns the common name of the certificate that a new connection gets. */
const certificateName = (): Promise<string> =>
  new Promise((done, fail) => {
    const outgoing = request(gateway.url.replace('http:', 'https:'), { ca, agent: false }, (response) => {
      const { subject } = (response.socket as TLSSocket).getPeerCertificate();
      response.resume().on('end', () => done(String(subject.CN)));
    });
    outgoing.on('error', fail).end();
  });

test('REST, SDK and Nest clients connect over TLS, and a plaintext SDK client is refused', async () => {
  expect(await certificateName()).toBe('first');
  const addresses = [`127.0.0.1:${gateway.nativePort}`];
  const client = await TidelineClient.connect({ addresses, tls: { ca } });
  await client.set('default', 'greeting', 'hello');
  expect((await client.get('default', 'greeting'))?.text()).toBe('hello');
  await client.close();
  const plain = TidelineClient.connect({ addresses, timeoutMs: 300 });
  await expect(plain).rejects.toMatchObject({ code: 'connection-lost' });
  const nest = new ClientTCP({ host: '127.0.0.1', port: gateway.nestPort, tlsOptions: { ca } });
  const answer = await lastValueFrom(nest.send({ cmd: 'get' }, { key: 'greeting' }));
  expect(answer).toMatchObject({ value: 'hello' });
  nest.close();
});

test('a replaced certificate is used for new connections, and connected clients keep working', async () => {
  const client = await TidelineClient.connect({ addresses: [`127.0.0.1:${gateway.nativePort}`], tls: { ca } });
  installCertificate('second');
  while ((await certificateName()) !== 'second') await new Promise((next) => setTimeout(next, 50));
  await client.set('default', 'still', 'here');
  await client.close();
});
