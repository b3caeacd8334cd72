import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from '@jest/globals';
import { parse } from 'yaml';
import { formatAddress } from './address.js';
import { APPS, OPTION_NAMES, type AppName } from './option-table.js';
import { envOf, loadOptions, type TidelineOptions } from './options.js';

const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..', '..');
const read = (path: string): string => readFileSync(join(root, path), 'utf8');

interface Service {
  readonly image?: string;
  readonly command?: readonly string[];
  readonly hostname?: string;
  readonly environment?: Readonly<Record<string, string>>;
  readonly depends_on?: Readonly<Record<string, unknown>>;
  readonly volumes?: readonly string[];
  readonly ports?: readonly string[];
}

interface ComposeFile {
  readonly services: Readonly<Record<string, Service>>;
  readonly volumes: Readonly<Record<string, unknown>>;
}

const VIEWS_MOUNT = '${VIEWS:-./deploy}:/views:ro';

describe('docker-compose.yml', () => {
  const compose = parse(read('docker-compose.yml'), { merge: true }) as ComposeFile;
  const tidelineServices = Object.entries(compose.services).filter(([, service]) => service.image === 'tideline');

  /** Replaces `${NAME:-default}` and `${NAME:+word}` as docker compose does when NAME is not set. */
  const environmentOf = (service: Service): Record<string, string> =>
    Object.fromEntries(
      Object.entries(service.environment ?? {}).map(([name, value]) => [
        name,
        value.replace(/\$\{[A-Z_]+:(?:-([^}]*)|\+[^}]*)\}/g, '$1'),
      ]),
    );

  const optionsOf = (name: string, service: Service): TidelineOptions => {
    const app = /^dist\/apps\/([a-z-]+)\/src\/main\.js$/.exec(service.command?.[0] ?? '')?.[1];
    expect(APPS).toContain(app);
    return loadOptions({ app: app as AppName, argv: [], env: environmentOf(service), cwd: '/app', hostname: name });
  };

  const options = new Map(tidelineServices.map(([name, service]) => [name, optionsOf(name, service)]));
  const servicesOf = (app: AppName) => [...options].filter(([, value]) => value.app === app);

  test('has three log nodes, two materializers, a gateway and Postgres', () => {
    expect(servicesOf('raft-log')).toHaveLength(3);
    expect(servicesOf('materializer')).toHaveLength(2);
    expect(servicesOf('gateway')).toHaveLength(1);
    expect(compose.services.catalog.image).toMatch(/^postgres:/);
  });

  test('uses options that exist', () => {
    const known = new Set(OPTION_NAMES.map((name) => envOf(name)));
    for (const [, service] of tidelineServices) {
      const used = Object.keys(service.environment ?? {});
      expect(used.filter((name) => !known.has(name))).toEqual([]);
    }
  });

  test('has join lists, advertised hosts and catalog URLs that match its services', () => {
    const logs = servicesOf('raft-log').map(([name, { logPort }]) => formatAddress({ host: name, port: logPort }));
    for (const value of options.values()) expect(value.join.map(formatAddress)).toEqual(logs);
    for (const [name, value] of [...servicesOf('raft-log'), ...servicesOf('materializer')])
      expect(value.advertiseHost).toBe(name);
    for (const [, value] of servicesOf('materializer')) {
      const url = new URL(value.catalogUrl);
      const { POSTGRES_USER, POSTGRES_DB, POSTGRES_PASSWORD } = environmentOf(compose.services.catalog);
      expect([url.hostname, url.username, url.password, url.pathname.slice(1)]).toEqual([
        'catalog',
        POSTGRES_USER,
        POSTGRES_PASSWORD,
        POSTGRES_DB,
      ]);
    }
  });

  test('tells Kafka clients the published port, and gives the materializers the folder in VIEWS', () => {
    const [[, { kafkaAdvertised, kafkaPort }]] = servicesOf('gateway');
    expect(compose.services.gateway.ports).toContain(`${formatAddress(kafkaAdvertised!)}:${kafkaPort}`);
    for (const [name, { views }] of servicesOf('materializer')) {
      expect(views).toBeNull();
      expect(compose.services[name].environment).toMatchObject({ TIDELINE_VIEWS: '${VIEWS:+/views}' });
      expect(compose.services[name].volumes).toContain(VIEWS_MOUNT);
    }
  });

  test('refers only to defined services and volumes, and publishes only the gateway, on loopback', () => {
    for (const [name, service] of Object.entries(compose.services)) {
      for (const other of Object.keys(service.depends_on ?? {})) expect(compose.services).toHaveProperty([other]);
      for (const volume of service.volumes?.filter((each) => each !== VIEWS_MOUNT) ?? [])
        expect(compose.volumes).toHaveProperty([volume.split(':')[0]]);
      expect(service.ports?.length ?? 0).toBe(name === 'gateway' ? 6 : 0);
      for (const port of service.ports ?? []) expect(port).toMatch(/^127\.0\.0\.1:/);
      if (service.hostname !== undefined) expect(service.hostname).toBe(name);
    }
  });
});

describe('the image', () => {
  test('sets options that exist, and exposes the ports of the table', () => {
    const dockerfile = read('Dockerfile');
    const known = new Set<string>(OPTION_NAMES.map((name) => envOf(name)));
    const used = dockerfile.match(/TIDELINE_[A-Z_]+(?=[=|])/g) ?? [];
    expect(used.length).toBeGreaterThan(0);
    expect(used.filter((name) => !known.has(name))).toEqual([]);
    const defaults = loadOptions({ app: 'standalone', argv: [], env: {}, cwd: root, readFile: () => '' });
    const { httpPort, nativePort, nestPort, respPort, grpcPort, kafkaPort, logPort, peerPort, viewPort } = defaults;
    const ports = [httpPort, nativePort, nestPort, respPort, grpcPort, kafkaPort, logPort, peerPort, viewPort];
    expect(/^EXPOSE (.*)$/m.exec(dockerfile)?.[1].split(' ').map(Number)).toEqual(ports);
  });
});

describe('docs/dependencies.md', () => {
  test('has a line for every dependency', () => {
    const document = read('docs/dependencies.md');
    const { dependencies, devDependencies } = JSON.parse(read('package.json')) as Record<
      string,
      Record<string, string>
    >;
    for (const name of Object.keys({ ...dependencies, ...devDependencies })) {
      expect(document).toContain(`\`${name}\``);
    }
  });
});
