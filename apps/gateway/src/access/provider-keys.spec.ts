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
let calledSelf: string;
let rejection: { status: number; headers: Record<string, string> } | null;
let questions: number;
let nowMs: number;
let provided: ProviderKeys;
beforeEach(async () => {
  provider = createServer(({ url }, response) => {
    questions++;
    if (rejection !== null) response.writeHead(rejection.status, rejection.headers).end();
    else if (url === '/keys') response.end(JSON.stringify({ keys }));
    else response.end(JSON.stringify({ issuer: calledSelf, jwks_uri: `${issuer}/keys` }));
  });
  await new Promise<void>((listening) => provider.listen(0, '127.0.0.1', listening));
  issuer = calledSelf = `http://127.0.0.1:${(provider.address() as AddressInfo).port}`;
  keys = [KEYS[0]];
  rejection = null;
  questions = 0;
  nowMs = 0;
  const clock: Clock = { monotonicMs: () => nowMs, wallMs: () => Date.UTC(2026, 0, 1) + nowMs };
  provided = new ProviderKeys(issuer, clock);
});
afterEach(() => void provider.close());

const find = async (kid: string): Promise<unknown> =>
  provided.find({ alg: 'ES256', kid }, { payload: '', signature: '' });
const notReady = (retryAfterMs: number, message = '') =>
  expect.objectContaining({
    code: 'not-ready',
    message: expect.stringContaining(message),
    details: { retryAfterMs },
  });

test('keys are asked for once, also when many wait for them', async () => {
  await Promise.all([find('a'), find('a'), find('a')]);
  await find('a');
  expect(questions).toBe(2);
});

test('a token with a new key waits until the provider may be asked again, and is good then', async () => {
  await find('a');
  keys = KEYS;
  nowMs = 1_000;
  await expect(find('b')).rejects.toEqual(notReady(4_000));
  nowMs = 5_000;
  await find('b');
});

test('a key that the provider does not have is refused, and it is not asked for that each time', async () => {
  await find('a');
  nowMs = 5_000;
  for (let i = 0; i < 3; i++) await expect(find('c')).rejects.toMatchObject({ code: 'ERR_JWKS_NO_MATCHING_KEY' });
  expect(questions).toBe(4);
});

test.each([
  ['seconds', '60'],
  ['a date', 'Thu, 01 Jan 2026 00:01:00 GMT'],
])('a provider that wants to be left alone is, for %s', async (_form, retryAfter) => {
  rejection = { status: 429, headers: { 'retry-after': retryAfter } };
  for (let i = 0; i < 3; i++) await expect(find('a')).rejects.toEqual(notReady(60_000, 'status 429'));
  expect(questions).toBe(1);
  rejection = null;
  nowMs = 60_000;
  await find('a');
});

test('a provider that answers with an error is asked again a little later', async () => {
  rejection = { status: 500, headers: {} };
  await expect(find('a')).rejects.toEqual(notReady(5_000, 'status 500'));
  rejection = null;
  nowMs = 5_000;
  await find('a');
});

test('keys of a provider with another name are not taken', async () => {
  calledSelf = 'https://example.org';
  await expect(find('a')).rejects.toEqual(notReady(5_000, 'it calls itself https://example.org'));
});
