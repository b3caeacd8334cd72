import { generateKeyPairSync } from 'node:crypto';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { Clock } from '#kernel';
import { ProviderKeys } from './provider-keys.js';

const key = (kid: string): object => ({
  kid,
  ...generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ format: 'jwk' }),
});
const KEYS = ['a', 'b'].map(key);

let provider: Server;
let issuer: string;
let keys: object[];
/** The issuer that the provider says it is. */
let reportedIssuer: string;
let rejection: { status: number; headers: Record<string, string> } | null;
let requestCount: number;
let nowMs: number;
let providerKeys: ProviderKeys;
beforeEach(async () => {
  provider = createServer(({ url }, response) => {
    requestCount++;
    if (rejection !== null) response.writeHead(rejection.status, rejection.headers).end();
    else if (url === '/keys') response.end(JSON.stringify({ keys }));
    else response.end(JSON.stringify({ issuer: reportedIssuer, jwks_uri: `${issuer}/keys` }));
  });
  await new Promise<void>((listening) => provider.listen(0, '127.0.0.1', listening));
  issuer = reportedIssuer = `http://127.0.0.1:${(provider.address() as AddressInfo).port}`;
  keys = [KEYS[0]];
  rejection = null;
  requestCount = 0;
  nowMs = 0;
  const clock: Clock = { monotonicMs: () => nowMs, wallMs: () => Date.UTC(2026, 0, 1) + nowMs };
  providerKeys = new ProviderKeys(issuer, clock);
});
afterEach(() => void provider.close());

const find = async (kid: string): Promise<unknown> =>
  providerKeys.find({ alg: 'ES256', kid }, { payload: '', signature: '' });
const notReady = (retryAfterMs: number, message = '') =>
  expect.objectContaining({
    code: 'not-ready',
    message: expect.stringContaining(message),
    details: { retryAfterMs },
  });

test('keys are fetched once, even for concurrent lookups', async () => {
  await Promise.all([find('a'), find('a'), find('a')]);
  await find('a');
  expect(requestCount).toBe(2);
});

test('a new key is not ready until the refetch interval has passed, and is then found', async () => {
  await find('a');
  keys = KEYS;
  nowMs = 1_000;
  await expect(find('b')).rejects.toEqual(notReady(4_000));
  nowMs = 5_000;
  await find('b');
});

test('an unknown key is rejected without a refetch for every lookup', async () => {
  await find('a');
  nowMs = 5_000;
  for (let i = 0; i < 3; i++) await expect(find('c')).rejects.toMatchObject({ code: 'ERR_JWKS_NO_MATCHING_KEY' });
  expect(requestCount).toBe(4);
});

test.each([
  ['seconds', '60'],
  ['a date', 'Thu, 01 Jan 2026 00:01:00 GMT'],
])("a provider's Retry-After is respected when given as %s", async (_form, retryAfter) => {
  rejection = { status: 429, headers: { 'retry-after': retryAfter } };
  for (let i = 0; i < 3; i++) await expect(find('a')).rejects.toEqual(notReady(60_000, 'status 429'));
  expect(requestCount).toBe(1);
  rejection = null;
  nowMs = 60_000;
  await find('a');
});

test('a provider that answers with an error is retried after five seconds', async () => {
  rejection = { status: 500, headers: {} };
  await expect(find('a')).rejects.toEqual(notReady(5_000, 'status 500'));
  rejection = null;
  nowMs = 5_000;
  await find('a');
});

test('keys are rejected if the provider reports a different issuer', async () => {
  reportedIssuer = 'https://example.org';
  await expect(find('a')).rejects.toEqual(notReady(5_000, 'it calls itself https://example.org'));
});
