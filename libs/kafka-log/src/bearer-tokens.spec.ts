import { beforeEach, describe, expect, test } from '@jest/globals';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TidelineError } from '#kernel';
import { VirtualTime, cleanups } from '../../kernel/src/testing/index.js';
import { BearerTokens, type IssuedToken } from './bearer-tokens.js';
import { ClientProperties } from './client-properties.js';
import { prepareLogin, type BearerAccount } from './sasl-client.js';
import { TokenServer } from './testing/index.js';
import { TokenModule } from './token-module.js';

let directory: string;
let time: VirtualTime;
beforeEach(() => {
  time = new VirtualTime();
  directory = mkdtempSync(join(tmpdir(), 'tideline-test-'));
  cleanups.push(() => rmSync(directory, { recursive: true }));
});

const write = (name: string, text: string): string => {
  writeFileSync(join(directory, name), text);
  return join(directory, name);
};

describe('a token', () => {
  let calls: number;
  let answer: () => Promise<IssuedToken>;
  let tokens: BearerTokens;
  const numbered = async (): Promise<IssuedToken> => ({ token: `t${calls}`, lifetimeMs: 60_000 });
  beforeEach(() => {
    calls = 0;
    answer = numbered;
    const issue = (): Promise<IssuedToken> => {
      calls++;
      return answer();
    };
    tokens = new BearerTokens({ name: 'the source', issue, reset: () => undefined }, { clock: time, scheduler: time });
  });

  test('is shared by all logins, and renewed after half of its lifetime', async () => {
    expect(await Promise.all([tokens.current(), tokens.current()])).toEqual(['t1', 't1']);
    time.pass(29_999);
    expect(await tokens.current()).toBe('t1');
    time.pass(1);
    expect(await tokens.current()).toBe('t2');
    expect(time.pendingTimers).toBe(0);
  });

  test('without a stated expiry has that of its JWT, or is used for a second', async () => {
    const claims = Buffer.from(JSON.stringify({ exp: time.wallMs() / 1000 + 100 })).toString('base64url');
    answer = async () => ({ token: calls === 1 ? `a.${claims}.b` : 'opaque' });
    const counts = [];
    for (const ms of [0, 49_999, 1, 999, 1]) {
      time.pass(ms);
      await tokens.current();
      counts.push(calls);
    }
    expect(counts).toEqual([1, 1, 2, 2, 3]);
  });

  test.each([
    ['down', () => Promise.reject(new Error('down'))],
    ['no answer within 10000 ms', () => new Promise<never>(() => undefined)],
  ])('serves until it expires while its source fails, which is asked again after a pause: %s', async (reason, fail) => {
    await tokens.current();
    answer = fail;
    time.pass(30_000);
    expect(await time.until(tokens.current(), 500)).toBe('t1');
    await time.advance(30_000);
    await expect(time.until(tokens.current())).rejects.toThrow(`the source gives no token for Kafka: ${reason}`);
    answer = numbered;
    await expect(tokens.current()).rejects.toMatchObject({ code: 'not-ready' });
    time.pass(500);
    expect(await tokens.current()).toBe('t4');
  });

  test('that a broker refuses stays out of the error, and is replaced', async () => {
    const login = await prepareLogin({ mechanism: 'OAUTHBEARER', tokens, extensions: ['pool=7'] });
    const sent: string[] = [];
    const refused = login.run(async (message) => {
      if (sent.push(String(message)) === 1) return Buffer.from('{"status":"invalid_token"}');
      throw new TidelineError('unauthorized', 't1 is revoked');
    });
    await expect(refused).rejects.toThrow(/^… is revoked$/);
    expect(sent).toEqual(['n,,\x01auth=Bearer t1\x01pool=7\x01\x01', '\x01']);
    await expect(tokens.current()).rejects.toMatchObject({ code: 'unauthorized' });
    time.pass(250);
    expect(await tokens.current()).toBe('t2');
  });
});

describe('client credentials', () => {
  const { SECRET } = TokenServer;
  const O = 'sasl.oauthbearer.';
  const JAAS = `sasl.jaas.config=OAuthBearerLoginModule required clientId="tide" clientSecret="${SECRET}"`;
  let server: TokenServer;
  const start = async (tls?: object): Promise<void> => {
    const started = (server = await TokenServer.start(tls));
    cleanups.push(() => started.close());
  };
  beforeEach(() => start());
  const accountOf = (lines: readonly string[], tokenFile: string | null = null): BearerAccount => {
    const base = ['bootstrap.servers=a:1', 'security.protocol=SASL_SSL', 'sasl.mechanisms=OAUTHBEARER'];
    const text = [...base, `${O}token.endpoint.url=${server.origin}/token?key=hunter2`, ...lines].join('\n');
    return new ClientProperties(write('client.properties', text)).access([], tokenFile).sasl as BearerAccount;
  };

  test.each([
    ['JAAS', [`${JAAS} scope="a b" extension_pool="7" extension_cluster='c';`]],
    [
      'Kafka 4',
      [
        `${O}client.credentials.client.id=tide`,
        `${O}client.credentials.client.secret=${SECRET}`,
        `${O}scope=a b`,
        'sasl.jaas.config=M required clientId=former extension_pool=7 extension_cluster=c;',
      ],
    ],
    [
      'librdkafka',
      [`${O}client.id=tide`, `${O}client.secret=${SECRET}`, `${O}scope=a b`, `${O}extensions=pool=7,cluster=c`],
    ],
  ])('are read in the spelling of %s', async (_, lines) => {
    const { tokens, extensions } = accountOf(lines);
    expect([await tokens.current()]).toEqual(server.issued);
    expect(server.requests).toEqual([{ login: `tide:${SECRET}`, form: 'grant_type=client_credentials&scope=a+b' }]);
    expect(extensions).toEqual(['pool=7', 'cluster=c']);
  });

  test('go only to a trusted server, and are URL-encoded on request', async () => {
    const folder = 'test/support/certificates';
    await start({ cert: readFileSync(`${folder}/first.pem`), key: readFileSync(`${folder}/first.key`) });
    await expect(accountOf([JAAS]).tokens.current()).rejects.toThrow(/certificate/);
    await accountOf([
      `${JAAS} ssl.truststore.location="${folder}/authority.pem";`,
      `${O}header.urlencode=true`,
    ]).tokens.current();
    expect(server.requests).toEqual([{ login: 'tide:hunter2%2B%2F', form: 'grant_type=client_credentials' }]);
    await accountOf([JAAS, `https.ca.location=${folder}/authority.pem`]).tokens.current();
    expect(server.issued).toHaveLength(2);
  });

  test.each([
    ['status 401, invalid_client', 401, '{"error":"invalid_client","error_description":"hunter2"}'],
    ['status 400', 400, '{"error":"hunter2"}'],
    ['status 302', 302, 'null'],
    ['its answer has no token', 200, 'access_token=hunter2'],
    ['its answer has more than 1048576 bytes', 200, ' '.repeat(2 ** 20 + 1)],
  ])('stay out of the error: %s', async (reason, status, body) => {
    server.failure = [status, body];
    await expect(accountOf([JAAS]).tokens.current()).rejects.toMatchObject({
      message: `the token server ${server.origin}/token gives no token for Kafka: ${reason}`,
    });
  });

  test.each([
    [[`${O}token.endpoint.url=`], null, /endpoint\.url .* is missing.*kafka-token/],
    [[`${O}token.endpoint.url=file:/token`], null, /is no URL of http or https/],
    [[`${O}client.id=tide`], null, /client\.secret .* is missing, .* no clientSecret/],
    [[`${JAAS} extension_auth="x";`], null, /extension .* other than auth/],
    [[], 'missing.mjs', /missing\.mjs, which is no file/],
    [['sasl.mechanism=PLAIN'], 'token.mjs', /is PLAIN, but kafka-token needs OAUTHBEARER/],
    [['security.protocol=SSL'], 'token.mjs', /is SSL, but kafka-token needs SASL/],
  ])('or a module are refused by name: %j, %s', (lines, tokenFile, message) => {
    expect(() => accountOf(lines, tokenFile)).toThrow(message);
  });
});

describe('a module', () => {
  const tokensOf = (text: string, name = 'token.mjs'): BearerTokens => {
    const tokens = new BearerTokens(new TokenModule(write(name, text)), { clock: time, scheduler: time });
    cleanups.push(() => tokens.close());
    return tokens;
  };

  test.each([
    ['a.mjs', 'export default () => `t${++n}\\n`', 1_000],
    ['a.cjs', 'module.exports = async () => ({ token: `t${++n}`, expiresAt: 1700000060000 })', 30_000],
    ['b.cjs', 'exports.default = () => ({ token: `t${++n}`, expiresAt: new Date(1700000060000) })', 30_000],
  ])('gives tokens and keeps its state: %s, %s', async (name, text, renewalMs) => {
    const tokens = tokensOf(`let n = 0; ${text}`, name);
    await tokens.current();
    time.pass(renewalMs - 1);
    expect(await tokens.current()).toBe('t1');
    time.pass(1);
    expect(await tokens.current()).toBe('t2');
  });

  test.each([
    ['"t"', /its default export is no function$/],
    ['() => {}', /its answer has no token$/],
    ['() => "Bearer t"', /no spaces$/],
    ['() => ({ token: "t", expiresAt: 1700000060 })', /has expired at 1970/],
    ['() => ({ token: "t", expiresAt: "soon" })', /expiresAt is neither/],
    ['() => { throw new Error(`key ${"k".repeat(40)} is wrong\\nmore`) }', /: key … is wrong$/],
    ['() => new Promise(() => setImmediate(() => { throw new Error("stray") }))', /: stray$/],
    ['() => process.exit(3)', /exited with code 3$/],
  ])('fails with the reason: %s', async (text, reason) => {
    await expect(tokensOf(`export default ${text}`).current()).rejects.toThrow(reason);
  });

  test('that never returns is stopped, and loaded again', async () => {
    const tokens = tokensOf('let n = 0; export default () => { while (n > 0); return `t${++n}`; }');
    await tokens.current();
    time.pass(2_000);
    await expect(time.until(tokens.current())).rejects.toThrow(/no answer within/);
    time.pass(250);
    expect(await tokens.current()).toBe('t1');
  });
});
