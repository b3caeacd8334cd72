import { constants, generateKeyPairSync, sign, type KeyObject } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import request from 'supertest';
import { EventReader } from '../support/event-source.js';
import { untilTrue } from '../../support/until-true.js';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';

interface Signer {
  readonly kid: string;
  readonly alg: string;
  readonly privateKey: KeyObject;
  readonly publicKey: KeyObject;
}
const RSA = generateKeyPairSync('rsa', { modulusLength: 2048 });
const ED = generateKeyPairSync('ed25519');
const SIGNERS: readonly Signer[] = [
  { kid: 'rsa', alg: 'RS256', ...RSA },
  { kid: 'ec', alg: 'ES256', ...generateKeyPairSync('ec', { namedCurve: 'P-256' }) },
  { kid: 'ed', alg: 'EdDSA', ...ED },
  { kid: 'ed', alg: 'Ed25519', ...ED },
  { kid: 'rsa', alg: 'RS512', ...RSA },
  { kid: 'rsa', alg: 'PS256', ...RSA },
  { kid: 'rsa', alg: 'PS384', ...RSA },
  { kid: 'ec384', alg: 'ES384', ...generateKeyPairSync('ec', { namedCurve: 'P-384' }) },
  { kid: 'ec521', alg: 'ES512', ...generateKeyPairSync('ec', { namedCurve: 'P-521' }) },
];
const [rsa] = SIGNERS;
const OTHER_RSA = generateKeyPairSync('rsa', { modulusLength: 2048 });

let provider: Server;
let issuer: string;
let gateway: TestGateway;
beforeAll(async () => {
  provider = createServer(({ url }, response) => {
    const signers = [...new Map(SIGNERS.map((signer) => [signer.kid, signer])).values()];
    const keys = signers.map(({ kid, publicKey }) => ({ kid, use: 'sig', ...publicKey.export({ format: 'jwk' }) }));
    const answers: Record<string, object> = {
      '/.well-known/openid-configuration': { issuer, jwks_uri: `${issuer}/keys` },
      '/keys': { keys: [...keys, { kid: 'other', use: 'enc', kty: 'unheard of' }] },
    };
    response.end(JSON.stringify(answers[url ?? '']));
  });
  await new Promise<void>((listening) => provider.listen(0, '127.0.0.1', listening));
  issuer = `http://127.0.0.1:${(provider.address() as AddressInfo).port}`;
  gateway = await startTestGateway({ argv: ['--jwt-issuer', issuer] });
});
afterAll(async () => {
  await gateway.stop();
  provider.close();
});

const encoded = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url');
let claims: Record<string, unknown>;
beforeEach(() => {
  const exp = Math.ceil(Date.now() / 1000) + 60;
  claims = { iss: issuer, aud: 'tideline', sub: 'ada', exp, tideline: ['read,write default'] };
});
const token = (changes: object = {}, { kid, alg, privateKey }: Signer = rsa, head: object = {}): string => {
  const signed = `${encoded({ kid, alg, ...head })}.${encoded({ ...claims, ...changes })}`;
  const hash = alg.startsWith('Ed') ? null : `sha${alg.slice(2)}`;
  const padding = alg.startsWith('PS') && {
    padding: constants.RSA_PKCS1_PSS_PADDING,
    saltLength: constants.RSA_PSS_SALTLEN_DIGEST,
  };
  const signature = sign(hash, Buffer.from(signed), { key: privateKey, dsaEncoding: 'ieee-p1363', ...padding });
  return `${signed}.${signature.toString('base64url')}`;
};
const whoIs = (credential: string) =>
  request(gateway.server).get('/v1/login').set('authorization', `Bearer ${credential}`);

test.each(SIGNERS)('a token signed with $alg authenticates the provider’s user', async (signer) => {
  expect((await whoIs(token({}, signer)).expect(200)).body).toEqual({ user: 'jwt:ada' });
  const path = '/v1/views/default/entries/a';
  const ada = { authorization: `Bearer ${token({ aud: ['other', 'tideline'] }, signer)}` };
  await request(gateway.server).put(path).set(ada).send('1').expect(200);
  await request(gateway.server).get('/v1/views/wide/entries/a').set(ada).expect(403);
  await request(gateway.server).get(path).expect(401);
});

test.each([
  ['is over', () => token({ exp: 1_700_000_000 }), 'expired at 2023-11-14T22:13:20.000Z'],
  ['has no end', () => token({ exp: undefined }), 'has no claim exp'],
  ['has not begun', () => token({ nbf: 4_000_000_000 }), 'has a claim nbf that does not hold: 4000000000'],
  ['is for somebody else', () => token({ aud: 'account' }), 'is for the audience account, not for tideline'],
  ['is of another issuer', () => token({ iss: `${issuer}/` }), 'is of the issuer'],
  [
    'is not signed',
    () => `${token({}, rsa, { alg: 'none' }).split('.').slice(0, 2).join('.')}.AA`,
    'is signed with none, not with one of RS256, ',
  ],
  ['says that its key is of another kind', () => token({}, rsa, { alg: 'HS256' }), 'is signed with HS256, not with'],
  ['is signed with another key', () => token({}, { ...rsa, ...OTHER_RSA }), 'has a wrong signature'],
  [
    'was changed',
    () => token().replace(/\.[\w-]+\./, `.${encoded({ ...claims, sub: 'eve' })}.`),
    'has a wrong signature',
  ],
])('a token that %s is rejected with the reason', async (_what, make, why) => {
  const { body } = await whoIs(make()).expect(401);
  expect(body).toMatchObject({ code: 'unauthorized', detail: expect.stringContaining(`the token ${why}`) });
});

test('--jwt-audience and --jwt-claim are applied, and claim values that are not rules are ignored', async () => {
  const client = '6f1c2a8e-0b7d-4f6e-9a53-0c7f3d1e2b4a';
  const other = await startTestGateway({
    argv: ['--jwt-issuer', issuer, '--jwt-audience', `${client},api`, '--jwt-claim', 'roles', '--tls-elsewhere'],
  });
  try {
    const read = (credential: string) =>
      request(other.server).get('/v1/views/default/entries/a').set('authorization', `Bearer ${credential}`);
    const roles = ['offline_access', 'read,write:default'];
    await read(token({ aud: client, roles })).expect(404);
    await read(token({ aud: 'api', roles: 'read default' })).expect(404);
    await read(token({ aud: 'api', roles: ['write:default'] })).expect(403);
    const { body } = await read(token({ aud: 'api', roles: ['offline_access'] })).expect(403);
    expect(body.detail).toContain('the claim roles of the token: offline_access is none of');
    await read(token({ roles })).expect(401);
    // A proxy terminates TLS, so the cookie is Secure.
    const login = await request(other.server)
      .post('/v1/login')
      .send({ password: token({ aud: 'api', roles }) });
    expect(login.headers['set-cookie'][0]).toMatch(/; Secure$/);
  } finally {
    await other.stop();
  }
});

describe('a token whose claim names a user of the cluster', () => {
  const client = '1093-abc.apps.googleusercontent.com';
  /** The claims of an ID token of Google. */
  const google = {
    aud: client,
    azp: client,
    sub: '110169',
    email: 'ada@example.org',
    email_verified: true,
    tideline: undefined,
  };
  let other: TestGateway;
  const start = async (claim: string): Promise<void> => {
    const argv = [
      '--jwt-issuer',
      issuer,
      '--jwt-audience',
      client,
      '--jwt-user',
      claim,
      '--admin-password-file',
      passwordFile,
    ];
    other = await startTestGateway({ argv });
    const login = () => request(other.server).get('/v1/login').auth('admin', 'of the admin');
    await untilTrue('the first user', async () => (await login()).status === 200);
  };
  const directory = mkdtempSync(join(tmpdir(), 'tideline-'));
  const passwordFile = join(directory, 'password');
  beforeAll(() => writeFileSync(passwordFile, 'of the admin'));
  afterEach(() => other.stop());
  afterAll(() => rmSync(directory, { recursive: true }));
  const setUser = (name: string, allow: readonly string[]) =>
    request(other.server).put(`/v1/users/${name}`).auth('admin', 'of the admin').send({ allow }).expect(204);
  const read = (credential: string, view = 'default') =>
    request(other.server).get(`/v1/views/${view}/entries/a`).set('authorization', `Bearer ${credential}`);

  test('has the rules of that user, also when they change', async () => {
    await start('email');
    await read(token(google)).expect(403, /no user of that name/);
    await setUser('ada@example.org', ['read default']);
    await read(token(google)).expect(404);
    await read(token(google), 'wide').expect(403);
    await read(token({ ...google, tideline: ['admin'] }), 'wide').expect(403);
    await setUser('ada@example.org', ['read wide']);
    await untilTrue('the changed rules', async () => (await read(token(google), 'wide')).status === 404);
    await read(token(google)).expect(403);
    await request(other.server).delete('/v1/users/ada@example.org').auth('admin', 'of the admin').expect(204);
    await untilTrue('the changed rules', async () => (await read(token(google), 'wide')).status === 403);
  });

  test.each([
    ['false', { email_verified: false }, 'an address that its issuer has not verified'],
    ['not there', { email_verified: undefined }, 'an address that its issuer has not verified'],
    ['true, but the address is missing', { email: undefined }, 'has no claim email'],
  ])('is rejected if email_verified is %s', async (_what, changes, why) => {
    await start('email');
    await setUser('ada@example.org', ['read default']);
    const { body } = await read(token({ ...google, ...changes })).expect(401);
    expect(body.detail).toContain(why);
  });

  test('may name the user by another claim', async () => {
    await start('sub');
    await setUser('110169', ['read default']);
    await read(token({ ...google, email_verified: false })).expect(404);
  });
});

describe('a browser', () => {
  const logIn = (credential: object) => request(gateway.server).post('/v1/login').send(credential);
  const cookieOf = ({ headers }: { readonly headers: Record<string, unknown> }): string =>
    (headers['set-cookie'] as readonly string[])[0];

  test('is logged in with a token, for as long as the token lasts', async () => {
    const login = await logIn({ password: token({ exp: Math.ceil(Date.now() / 1000) + 60 }) }).expect(200);
    expect(login.body).toEqual({ user: 'jwt:ada' });
    const [, seconds] = /; Max-Age=(\d+); HttpOnly; SameSite=Strict/.exec(cookieOf(login))!;
    expect(Number(seconds)).toBeGreaterThan(0);
    expect(Number(seconds)).toBeLessThanOrEqual(60);
    const browser = (path: string) => request(gateway.server).get(path).set('cookie', cookieOf(login).split(';')[0]);
    expect((await browser('/v1/login').expect(200)).body).toEqual({ user: 'jwt:ada' });
    await browser('/v1/views/wide/entries/a').expect(403);
  });

  test('stays logged in for half a day at most', async () => {
    const login = await logIn({ password: token({ exp: Math.ceil(Date.now() / 1000) + 86_400 }) }).expect(200);
    expect(cookieOf(login)).toContain('; Max-Age=43200;');
  });

  test('cannot log in with an expired token, or with one too long for a cookie', async () => {
    const expired = token({ exp: Math.floor(Date.now() / 1000) - 60 });
    await logIn({ password: expired }).expect(401);
    await request(gateway.server).get('/v1/login').set('cookie', `tideline-login=${expired}`).expect(401);
    const long = await logIn({ password: token({ photo: 'x'.repeat(4000) }) }).expect(400);
    expect(long.body.detail).toMatch(/browsers keep/);
  });
});

test('a stream ends when its token expires', async () => {
  const exp = Math.ceil(Date.now() / 1000) + 1;
  const events = new EventReader(`${gateway.url}/v1/topics/default/tail?from=latest`, {
    authorization: `Bearer ${token({ exp })}`,
  });
  await events.opened();
  const [{ event, data }] = await events.first(1);
  expect([event, JSON.parse(data).code]).toEqual(['end', 'unauthorized']);
});
