import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { systemClock, systemScheduler } from '#kernel';
import { ClientProperties } from './client-properties.js';
import { KafkaCommandLog } from './kafka-command-log.js';
import { ScriptedBroker } from './testing/index.js';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'tideline-test-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

const write = (name: string, text: string): string => {
  const path = join(directory, name);
  writeFileSync(path, text);
  return path;
};
const accessOf = (...lines: readonly string[]) =>
  new ClientProperties(write('client.properties', lines.join('\n'))).access([]);

/** In a properties file, a backslash begins an escape. */
const escaped = (path: string): string => path.replaceAll('\\', '\\\\');

test('a Java client properties file yields the brokers and the SASL login', () => {
  const access = accessOf(
    '# a comment',
    'bootstrap.servers = one.example:9092, two.example:9093',
    'security.protocol=SASL_PLAINTEXT',
    'sasl.mechanism: SCRAM-SHA-512',
    'sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \\',
    '    username="tide" \\',
    '    password="li\\\\"ne=1";',
    'group.id=passed-over',
  );
  expect(access).toEqual({
    seeds: [
      { host: 'one.example', port: 9092 },
      { host: 'two.example', port: 9093 },
    ],
    tls: null,
    sasl: { mechanism: 'SCRAM-SHA-512', username: 'tide', password: 'li"ne=1' },
  });
});

test('a PEM truststore is read, and for other formats the error says how to convert them', () => {
  const pem = '-----BEGIN CERTIFICATE-----\n…\n-----END CERTIFICATE-----\n';
  const lines = (file: string) => [
    'bootstrap.servers=a:1',
    'security.protocol=SSL',
    `ssl.truststore.location=${escaped(file)}`,
  ];
  expect(accessOf(...lines(write('ca.pem', pem))).tls).toMatchObject({ ca: expect.stringContaining('BEGIN') });
  expect(() => accessOf(...lines(write('trust.jks', '\xfe\xed')))).toThrow(/keytool -exportcert .*trust\.jks/);
});

test.each([
  [['security.protocol=SSL'], /bootstrap\.servers in .* is missing/],
  [['bootstrap.servers=a:port'], /no HOST:PORT/],
  [['bootstrap.servers=a:1', 'security.protocol=TLS'], /security\.protocol .* is TLS/],
  [['bootstrap.servers=a:1', 'security.protocol=SASL_SSL'], /sasl\.mechanism .* is GSSAPI; known are PLAIN/],
  [
    ['bootstrap.servers=a:1', 'security.protocol=SASL_SSL', 'sasl.mechanism=PLAIN'],
    /sasl\.username .* is missing, and sasl\.jaas\.config has no username/,
  ],
])('an invalid property is refused by name: %j', (lines, message) => {
  expect(() => accessOf(...lines)).toThrow(message);
});

test('the log connects over TLS, and refuses a certificate signed by an untrusted authority', async () => {
  const file = (name: string): string => resolve('test/support/certificates', name);
  const broker = await ScriptedBroker.start({
    cert: readFileSync(file('first.pem')),
    key: readFileSync(file('first.key')),
  });
  broker.create('orders', 2);
  const open = (authority: string): KafkaCommandLog => {
    const { host, port } = broker.address;
    const store = `ssl.truststore.location=${escaped(file(authority))}`;
    const access = accessOf(`bootstrap.servers=${host}:${port}`, 'security.protocol=SSL', store);
    return new KafkaCommandLog({
      access,
      topics: ['orders'],
      isWritable: false,
      clock: systemClock,
      scheduler: systemScheduler,
    });
  };
  const log = open('authority.pem');
  const untrusting = open('second-authority.pem');
  try {
    expect(await log.topic('orders')).toMatchObject({ partitions: 2 });
    await expect(untrusting.topic('orders')).rejects.toMatchObject({ code: 'not-ready' });
    expect(untrusting.problems).toHaveLength(1);
  } finally {
    await Promise.all([log.close(), untrusting.close()]);
    await broker.close();
  }
});

test('a password in the URL of the schema registry is a login, and stays out of messages', () => {
  const registryOf = (url: string) =>
    new ClientProperties(write('client.properties', `schema.registry.url=${url}`)).registry();
  expect(registryOf('https://ada:hunter%402@registry/v1')).toEqual({
    urls: ['https://registry/v1'],
    tls: {},
    login: 'ada:hunter@2',
  });
  expect(() => registryOf('https://ada:hunter2@registry:port')).toThrow(/client\.properties is no URL$/);
});

test.each([`username='tide' password='li"ne';`, `username=tide password='li"ne' ;`])(
  'a login is read as Java reads it: %s',
  (login) => {
    const lines = [
      '# from C:\\kafka\\',
      'security.protocol=SASL_SSL ',
      'bootstrap.servers=a:1',
      'sasl.mechanism=PLAIN',
    ];
    expect(accessOf(...lines, `sasl.jaas.config=PlainLoginModule required ${login}`)).toMatchObject({
      tls: {},
      sasl: { username: 'tide', password: 'li"ne' },
    });
  },
);

test('a certificate on continued lines gets its line ends back, for brokers and for the registry', () => {
  const pem = readFileSync(resolve('test/support/certificates/authority.pem'), 'utf8');
  const setting = `ssl.truststore.certificates=${pem.trim().replaceAll('\n', ' \\\n')}`;
  expect(accessOf('bootstrap.servers=a:1', 'security.protocol=SSL', setting).tls).toEqual({ ca: pem });
  const file = write('client.properties', `schema.registry.url=https://a, https://b\nschema.registry.${setting}`);
  expect(new ClientProperties(file).registry()).toEqual({
    urls: ['https://a/', 'https://b/'],
    login: null,
    tls: { ca: pem },
  });
});

test('lost schemas are ids, GUIDs or subjects, and anything else is refused', () => {
  const lostOf = (text: string) =>
    new ClientProperties(
      write('client.properties', `schema.registry.url=https://a\ntideline.lost.schemas=${text}`),
    ).registry()!.lost;
  const names = ['17', '00000000-0000-0000-0000-000000000007', 'shop.orders-key'];
  expect(lostOf(names.join(', '))).toEqual(names);
  expect(() => lostOf('17 18')).toThrow('has "17 18", but takes ids');
});

test('compression.type chooses the codec, and one that cannot be written gives a warning and no error', () => {
  const [known, unknown, absent] = ['compression.type=LZ4', 'compression.type=brotli', ''].map(
    (line) => new ClientProperties(write('client.properties', `bootstrap.servers=127.0.0.1:1\n${line}`)),
  );
  expect([known.access([]).codec, known.compressionWarning, absent.compressionWarning]).toEqual(['lz4', null, null]);
  expect(unknown.access([]).codec).toBeUndefined();
  expect(unknown.compressionWarning).toMatch(/is brotli, .* uncompressed. Choose one of none, gzip, snappy, lz4/);
});
