import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createHttpServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo, Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { connect, createServer } from 'node:tls';
import { ClientProperties } from './client-properties.js';
import { SchemaRegistry } from './schemas/schema-registry.js';
import { TokenServer } from './testing/index.js';

let directory: string;
let cleanups: (() => unknown)[];
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'tideline-test-'));
  cleanups = [() => rmSync(directory, { recursive: true })];
});
afterEach(async () => {
  for (const cleanup of cleanups) await cleanup();
});

/** The file that Confluent Cloud gives a client for Node, Python, Go or .NET has these settings. */
const CLOUD = [
  'bootstrap.servers=broker.example:9092',
  'security.protocol=SASL_SSL',
  'sasl.mechanisms=PLAIN',
  'sasl.username=KEY',
  'sasl.password=hunter2+/=',
  'session.timeout.ms=45000',
];

const propertiesOf = (...lines: readonly string[]): ClientProperties => {
  const file = join(directory, 'client.properties');
  writeFileSync(file, lines.join('\n'));
  return new ClientProperties(file);
};
const pathOf = (name: string): string => resolve('test/support/certificates', name);
const pemOf = (name: string): string => readFileSync(pathOf(name), 'utf8');
const inline = (name: string): string => pemOf(name).replaceAll(/\r?\n/g, '\\n');
const portOf = async (server: Server): Promise<number> => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  cleanups.push(() => server.close());
  return (server.address() as AddressInfo).port;
};

test("Confluent Cloud's file yields the brokers' login and the registry's", () => {
  const registry = ['schema.registry.url=https://registry.example', 'basic.auth.credentials.source=USER_INFO'];
  const properties = propertiesOf(...CLOUD, ...registry, 'basic.auth.user.info=ann:secret');
  expect([properties.access([]), properties.registry(), properties.warnings]).toEqual([
    {
      seeds: [{ host: 'broker.example', port: 9092 }],
      tls: {},
      sasl: { mechanism: 'PLAIN', username: 'KEY', password: 'hunter2+/=' },
    },
    { urls: ['https://registry.example/'], login: 'ann:secret', tls: {} },
    [],
  ]);
});

test('brokers may have the other name and no port, and a backslash in a password is no escape', () => {
  const lines = ['metadata.broker.list=a, [::1], b:1', 'sasl.password=a\\tb\\', 'security.protocol=sasl_plaintext'];
  expect(propertiesOf(...lines, 'sasl.mechanism=scram-sha-256', 'sasl.username=SHOP\\tide').access([])).toEqual({
    seeds: [
      { host: 'a', port: 9092 },
      { host: '::1', port: 9092 },
      { host: 'b', port: 1 },
    ],
    tls: null,
    sasl: { mechanism: 'SCRAM-SHA-256', username: 'SHOP\\tide', password: 'a\\tb\\' },
  });
});

test("Java's names count first", () => {
  const java = [
    'sasl.jaas.config=M required username=ann password=line;',
    `ssl.truststore.certificates=${inline('authority.pem')}`,
  ];
  expect(propertiesOf(...CLOUD, ...java, 'ssl.ca.location=absent.pem').access([])).toMatchObject({
    tls: { ca: pemOf('authority.pem') },
    sasl: { username: 'ann', password: 'line' },
  });
});

describe('TLS', () => {
  const CA = `ssl.ca.location=${pathOf('authority.pem')}`;
  const UNTRUSTED = 'SELF_SIGNED_CERT_IN_CHAIN';
  /** Returns what a server says of the client, or the code of the client's error. */
  const handshake = async (properties: ClientProperties, servername = 'localhost'): Promise<string> => {
    const own = { cert: pemOf('first.pem'), key: pemOf('first.key'), ca: pemOf('authority.pem') };
    const server = createServer({ ...own, requestCert: true, rejectUnauthorized: false }, (socket) =>
      socket.on('error', () => undefined).end(socket.authorized ? 'known' : 'anonymous'),
    );
    const socket = connect({ ...properties.access([]).tls, host: '127.0.0.1', port: await portOf(server), servername });
    return text(socket).catch(({ code }: NodeJS.ErrnoException) => code!);
  };

  test.each([
    ['a file of authorities', [CA], 'anonymous'],
    ['another authority', [`ssl.ca.location=${pathOf('second-authority.pem')}`], UNTRUSTED],
    ["the system's authorities", ['ssl.ca.location=probe'], UNTRUSTED],
    [
      "a client's certificate",
      [CA, `ssl.certificate.location=${pathOf('second.pem')}`, `ssl.key.location=${pathOf('second.key')}`],
      'known',
    ],
    [
      'certificates within the file',
      [
        `ssl.ca.pem=${inline('authority.pem')}`,
        `ssl.certificate.pem=${inline('second.pem')}`,
        `ssl.key.pem=${inline('second.key')}`,
      ],
      'known',
    ],
  ])('takes %s', async (_, lines, outcome) => {
    const properties = propertiesOf(...CLOUD, ...lines);
    expect([await handshake(properties), properties.warnings]).toEqual([outcome, []]);
  });

  test('trusts only those files of a folder that OpenSSL would find', async () => {
    copyFileSync(pathOf('authority.pem'), join(directory, 'authority.pem'));
    const properties = propertiesOf(...CLOUD, `ssl.ca.location=${directory}`);
    expect(() => properties.access([])).toThrow(/ssl\.ca\.location .* openssl rehash/);
    copyFileSync(pathOf('second-authority.pem'), join(directory, '0000000a.0'));
    expect(await handshake(properties)).toBe(UNTRUSTED);
    copyFileSync(pathOf('authority.pem'), join(directory, '0000000b.0'));
    expect(await handshake(properties)).toBe('anonymous');
  });

  test("checks a broker's certificate against the lists of revoked ones", async () => {
    const properties = propertiesOf(...CLOUD, CA, `ssl.crl.location=${pathOf('unrelated.crl')}`);
    expect(await handshake(properties)).toBe('UNABLE_TO_GET_CRL');
  });

  test('keeps to the given algorithms', () => {
    const lines = ['ssl.cipher.suites=ECDHE+AESGCM', 'ssl.curves.list=P-384', 'ssl.sigalgs.list=ECDSA+SHA384'];
    expect(propertiesOf(...CLOUD, ...lines).access([]).tls).toEqual({
      ciphers: 'ECDHE+AESGCM',
      ecdhCurve: 'P-384',
      sigalgs: 'ECDSA+SHA384',
    });
  });

  test.each([
    [[CA], 'ERR_TLS_CERT_ALTNAME_INVALID', null],
    [[CA, 'ssl.endpoint.identification.algorithm=https'], 'ERR_TLS_CERT_ALTNAME_INVALID', null],
    [[CA, 'ssl.endpoint.identification.algorithm=none'], 'anonymous', /algorithm .* a certificate for any host/],
    [[CA, 'ssl.endpoint.identification.algorithm='], 'anonymous', /algorithm .* a certificate for any host/],
    [['ssl.endpoint.identification.algorithm=none'], UNTRUSTED, /any host/],
    [['enable.ssl.certificate.verification=false'], 'anonymous', /verification .* takes any certificate/],
    [['enable.ssl.certificate.verification=true'], UNTRUSTED, null],
    [['ssl.ca.certificate.stores=Root'], UNTRUSTED, /stores .* is ignored/],
    [['ssl.cipher.suites=TLS_A,TLS_B'], UNTRUSTED, /suites .* is ignored/],
  ])('checks less only on request, and then warns: case %#', async (lines, outcome, warning) => {
    const properties = propertiesOf(...CLOUD, ...lines);
    expect(await handshake(properties, 'elsewhere.example')).toBe(outcome);
    expect(properties.warnings).toEqual(warning === null ? [] : [expect.stringMatching(warning)]);
  });

  const CERTIFICATE = `ssl.certificate.location=${pathOf('second.pem')}`;
  test.each([
    [/ssl\.ca\.location .* cannot be read: ENOENT/, ['ssl.ca.location=absent.pem']],
    [/ssl\.ca\.pem .* is not PEM$/, ['ssl.ca.pem=hunter2']],
    [/ssl\.key\.location .* is missing/, [CERTIFICATE]],
    [/ssl\.certificate\.location .* is missing/, [`ssl.key.location=${pathOf('second.key')}`]],
    [/ssl\.key\.location .* is PEM, but should be the path of a file$/, [`ssl.key.location=${inline('second.key')}`]],
    [/ssl\.\* .* cannot be used: .*mismatch$/, [CERTIFICATE, `ssl.key.location=${pathOf('first.key')}`]],
  ])('refuses a setting that it cannot use, and shows no secret: %s', (message, lines) => {
    expect(() => propertiesOf(...CLOUD, ...lines).access([])).toThrow(message);
  });

  test("only warns of such a setting in a file that works without librdkafka's names", () => {
    const properties = propertiesOf('bootstrap.servers=a:1', 'security.protocol=SSL', 'ssl.ca.location=absent.pem');
    expect([properties.access([]).tls, properties.warnings]).toEqual([
      {},
      [expect.stringMatching(/ssl\.ca\.location .* ENOENT.* goes on without librdkafka's ssl\.\*/)],
    ]);
  });

  test("has the registry's settings apart from the brokers'", () => {
    const properties = propertiesOf(...CLOUD, 'schema.registry.url=https://a', `schema.registry.${CA}`);
    expect([properties.access([]).tls, properties.registry()!.tls]).toEqual([{}, { ca: pemOf('authority.pem') }]);
  });
});

describe('the registry', () => {
  /** Returns the headers that the registry has got. It redirects the request to another origin, which must get no credentials. */
  const headersFor = async (...lines: readonly string[]): Promise<IncomingHttpHeaders> => {
    const seen: IncomingHttpHeaders[] = [];
    const serve = (status: number, location: string): Promise<number> =>
      portOf(
        createHttpServer(({ headers }, response) => {
          seen.push(headers);
          response.writeHead(status, { location, connection: 'close' }).end('{}');
        }),
      );
    const port = await serve(307, `http://127.0.0.1:${await serve(404, '')}`);
    const properties = propertiesOf(...lines, `schema.registry.url=http://127.0.0.1:${port}`);
    await new SchemaRegistry(properties.registry(properties.access([]).sasl)!).latest('orders-value');
    expect(Object.keys(seen[1])).toEqual(['host', 'connection']);
    return seen[0];
  };
  const tokenServer = async (): Promise<TokenServer> => {
    const server = await TokenServer.start();
    cleanups.push(() => server.close());
    return server;
  };

  test("gets the brokers' login only with SASL_INHERIT", async () => {
    expect((await headersFor(...CLOUD)).authorization).toBeUndefined();
    const { authorization } = await headersFor(...CLOUD, 'basic.auth.credentials.source=SASL_INHERIT');
    expect(authorization).toBe(`Basic ${btoa('KEY:hunter2+/=')}`);
  });

  test('gets a fixed token', async () => {
    const lines = ['bearer.auth.credentials.source=STATIC_TOKEN', 'schema.registry.bearer.auth.token=abc'];
    expect((await headersFor(...CLOUD, ...lines)).authorization).toBe('Bearer abc');
  });

  test('gets a token of its own, with its cluster and the identity pool', async () => {
    const server = await tokenServer();
    const settings = [
      'credentials.source=OAUTHBEARER',
      `issuer.endpoint.url=${server.origin}/token`,
      'client.id=tide',
      `client.secret=${TokenServer.SECRET}`,
      'scope=schemas',
      'logical.cluster=lsrc-1',
      'identity.pool.id=pool-1',
    ];
    expect(await headersFor(...CLOUD, ...settings.map((line) => `bearer.auth.${line}`))).toMatchObject({
      authorization: `Bearer ${server.issued[0]}`,
      'target-sr-cluster': 'lsrc-1',
      'confluent-identity-pool-id': 'pool-1',
    });
    expect(server.requests.map(({ form }) => form)).toEqual(['grant_type=client_credentials&scope=schemas']);
  });

  test("gets the brokers' token and identity pool with SASL_OAUTHBEARER_INHERIT", async () => {
    const server = await tokenServer();
    const settings = [
      `token.endpoint.url=${server.origin}/token`,
      'client.id=tide',
      `client.secret=${TokenServer.SECRET}`,
      'extensions=logicalCluster=lkc-1,identityPoolId=pool-2',
    ].map((line) => `sasl.oauthbearer.${line}`);
    const lines = ['sasl.mechanisms=OAUTHBEARER', 'bearer.auth.credentials.source=SASL_OAUTHBEARER_INHERIT'];
    expect(await headersFor(...CLOUD, ...settings, ...lines)).toMatchObject({
      authorization: `Bearer ${server.issued[0]}`,
      'confluent-identity-pool-id': 'pool-2',
    });
  });

  test.each([
    ['STATIC_TOKEN', /bearer\.auth\.token .* is missing/],
    ['OAUTHBEARER', /bearer\.auth\.issuer\.endpoint\.url .* is missing/],
    ['SASL_OAUTHBEARER_INHERIT', /but the brokers' mechanism is not OAUTHBEARER/],
    ['CUSTOM', /is CUSTOM; known are STATIC_TOKEN/],
  ])('refuses the source of tokens %s by name', async (source, message) => {
    await expect(headersFor(...CLOUD, `bearer.auth.credentials.source=${source}`)).rejects.toThrow(message);
  });
});
