import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { z } from 'zod';
import { events, topic } from '#views/package';
import { TokenServer } from '../../../libs/kafka-log/src/testing/index.js';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { reservePorts, type ReservedPorts } from '../../support/free-ports.js';
import { KafkaBrokers, hasKafkaBroker } from '../../support/kafka-brokers.js';
import { SHORT_LIVED_JAVA } from '../../support/short-life-flags.js';
import { KafkaTopics } from '../../support/kafka-topics.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';

const LISTENER = 'listener.name.sasl_plaintext.oauthbearer';
const CLASSES = 'org.apache.kafka.common.security.oauthbearer';
const SECTION = readFileSync('docs/kafka-connections.md', 'utf8').split('### OAUTHBEARER')[1];

const exampleIn = (language: string): string => SECTION.split(`\`\`\`${language}\n`)[1].split('```')[0];
const textAt = async ({ url }: TestNode, path: string): Promise<string> => (await fetch(url + path)).text();

const writeAndRead = async (node: TestNode, value: string): Promise<void> => {
  const path = '/v1/views/customers/entries/42';
  const written = await fetch(node.url + path, { method: 'PUT', body: value });
  expect([written.ok, await written.text()]).toEqual([true, expect.any(String)]);
  expect(await textAt(node, path)).toBe(value);
};

const untilHealthy = (node: TestNode): Promise<void> =>
  untilTrue(
    'a node without problems',
    async () =>
      !/token/.test(await textAt(node, '/v1/cluster')) && (await fetch(`${node.url}/v1/views/customers/entries`)).ok,
  );

if (hasKafkaBroker) {
  let folder: string;
  let ports: ReservedPorts;
  let server: TokenServer;
  let brokers: KafkaBrokers;
  let topics: KafkaTopics;

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'tideline-test-'));
    [ports, server] = await Promise.all([reservePorts(1), TokenServer.start()]);
    const extra = {
      'sasl.enabled.mechanisms': 'OAUTHBEARER',
      'offsets.topic.num.partitions': 1,
      'connections.max.reauth.ms': 2_000,
      'sasl.oauthbearer.jwks.endpoint.url': `${server.origin}/keys`,
      'sasl.oauthbearer.expected.issuer': server.origin,
      'sasl.oauthbearer.expected.audience': 'kafka',
      [`${LISTENER}.sasl.jaas.config`]: `${CLASSES}.OAuthBearerLoginModule required;`,
      [`${LISTENER}.sasl.server.callback.handler.class`]: `${CLASSES}.OAuthBearerValidatorCallbackHandler`,
    };
    const javaOptions = [...SHORT_LIVED_JAVA, `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=${server.origin}/keys`];
    brokers = await KafkaBrokers.start(ports.basePort, { extra, javaOptions });
    topics = new KafkaTopics(brokers.addresses);
    await topics.create(['customers', 'clicks'], 1);
  });
  beforeEach(() => {
    Object.assign(server, { lifetimeSeconds: 3, audience: 'kafka', failure: null });
    server.issued.length = 0;
  });
  afterAll(async () => {
    await Promise.all([topics?.close(), brokers?.remove(), server.close()]);
    ports.release();
    rmSync(folder, { recursive: true });
  });

  const write = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  };
  const start = async (more: Readonly<Record<string, string>>, views: readonly unknown[] = []): Promise<TestNode> => {
    const login = exampleIn('properties')
      .replace('https://login.example', server.origin)
      .replace('=line', `=${TokenServer.SECRET}`);
    const config = write(
      'client.properties',
      `${login}security.protocol=SASL_PLAINTEXT\nsasl.oauthbearer.extensions=pool=7`,
    );
    const kafka = `127.0.0.1:${ports.basePort + 20}`;
    const options = { kafka, 'kafka-config': config, 'kafka-topics': 'customers', 'kafka-write': 'true', ...more };
    const node = await startTestNode({ options, views });
    cleanups.push(() => node.stop());
    return node;
  };
  const untilReported = async (node: TestNode, problem: RegExp): Promise<void> => {
    await untilTrue(String(problem), async () => problem.test(await textAt(node, '/v1/cluster')));
    const shown = (await textAt(node, '/v1/cluster')) + (await textAt(node, '/readyz?verbose'));
    for (const secret of [TokenServer.SECRET, ...server.issued]) expect(shown).not.toContain(secret);
  };

  test('no write or read fails while tokens and logins expire, and a failing token server is reported until it heals', async () => {
    const [clicks, copies] = ['clicks', 'copies'].map((name) => topic(name, { events: { click: z.int() } }));
    const copying = events(clicks).to(copies, { name: 'copies', version: 1 });
    const node = await start({ 'kafka-follow': 'clicks', 'kafka-publish': 'copies' }, [copying]);
    const sent: string[] = [];
    const writeBoth = async (): Promise<void> => {
      const value = String(sent.length);
      sent.push(value);
      await writeAndRead(node, value);
      await node.client.append('clicks', [{ key: 'ann', type: 'click', value }]);
    };
    await untilHealthy(node);
    const tokens = server.issued.length + 4;
    await untilTrue('four further tokens', async () => {
      await writeBoth();
      return server.issued.length >= tokens;
    });
    server.failure = [503, TokenServer.SECRET];
    await untilReported(node, /the token server \S+ gives no token for Kafka: status 503/);
    server.failure = null;
    await untilHealthy(node);
    await writeBoth();
    const copied: string[] = [];
    await untilTrue(
      'the copies',
      async () => copied.push(...(await topics.take('copies')).map(({ value }) => String(value))) >= sent.length,
    );
    expect(copied).toEqual(sent);
  });

  test("a module's token that the broker refuses is reported until the module gives another", async () => {
    server.lifetimeSeconds = 3_600;
    const text = exampleIn('js').replace(/'\/var.*?'/, JSON.stringify(write('token', server.issue())));
    // The stated expiry makes the node read the file again soon.
    write('manual.mjs', text);
    const wrapper =
      "import read from './manual.mjs'; export default async () => ({ token: await read(), expiresAt: Date.now() + 4000 });";
    const node = await start({ 'kafka-token': write('token.mjs', wrapper) });
    server.audience = 'another';
    write('token', server.issue());
    await untilReported(node, /refuses the token: .*invalid_token/);
    server.audience = 'kafka';
    write('token', server.issue());
    await untilHealthy(node);
    await writeAndRead(node, 'by the module');
    expect(server.issued).toHaveLength(3);
  });
} else test.skip('a real Kafka needs Java, and its libraries in the local Maven repository', () => undefined);
