/**
 * Runs the containers of the files in deploy/ as processes, with the image's command and the files' variables. Only what a container
 * engine provides is replaced: host names become ports of the loopback address, and mounts become folders.
 */
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { get as getPlain } from 'node:http';
import { get as getOverTls } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';
import { parse, parseAllDocuments } from 'yaml';
import { TidelineClient, type TidelineClientOptions } from '#client';
import { loadOptions } from '#platform';
import { reservePorts } from '../support/free-ports.js';
import { TestProcess } from '../support/test-process.js';

type Variables = Record<string, string>;

interface Container {
  /** The name under which the engine lets other containers find it. */
  readonly host: string;
  readonly variables: Variables;
  readonly mounts: readonly string[];
}

const CERTIFICATES = 'test/support/certificates';
const ca = readFileSync(join(CERTIFICATES, 'authority.pem'));
const PASSWORD = 'a password for this test';
const VIEW = `import { Apply, View } from 'tideline/views';
@View({ topic: 'default', name: 'writes', version: 1 })
export class Writes { @Apply() any(count: number | null): number { return (count ?? 0) + 1; } }
`;

const dockerfile = readFileSync('Dockerfile', 'utf8');
const instruction = (name: string): string[] => JSON.parse(new RegExp(`^${name} (.*)$`, 'm').exec(dockerfile)![1]);
const [program, ...args] = [...instruction('ENTRYPOINT'), ...instruction('CMD')].map((word) =>
  word.replace(/^dist\//, 'dist/image/'),
);
const IMAGE_VARIABLES: Variables = Object.fromEntries(
  [...dockerfile.matchAll(/^(?:ENV|   ) (\w+)=(\S+)/gm)].map(([, name, value]) => [name, value]),
);

const cleanUps: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
}, 60_000);

/** Asks as a kubelet does, which does not verify certificates. */
const answers = (url: string): Promise<boolean> =>
  new Promise((resolve) => {
    const get = url.startsWith('https') ? getOverTls : getPlain;
    get(url, { agent: false, rejectUnauthorized: false }, (response) =>
      resolve(response.resume().statusCode === 200),
    ).on('error', () => resolve(false));
  });

/** Starts the containers, waits for their probes, and checks that views work before and after one node stops. */
const tryCluster = async (
  containers: readonly Container[],
  probes: readonly { readonly scheme: string; readonly port: number; readonly path: string }[],
  credentials: Partial<TidelineClientOptions> = {},
): Promise<void> => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-deploy-'));
  const { basePort, release } = await reservePorts(containers.length);
  cleanUps.push(release, () => rmSync(folder, { recursive: true, force: true }));
  const portOf = (host: string, port: number): number =>
    basePort + 100 * containers.findIndex((one) => one.host === host) + port - 7400;
  const children = containers.map(({ host, variables, mounts }) => {
    const env = { ...IMAGE_VARIABLES, ...variables };
    // The unchanged variables must be valid together, for the address that a container listens on.
    const options = loadOptions({ app: 'standalone', argv: [], env, readFile: () => '' });
    expect(options.advertiseHost).toBe(host);
    expect(options.join.map((address) => address.host)).toEqual(containers.map((one) => one.host));
    const root = join(folder, host);
    for (const mount of mounts) mkdirSync(join(root, mount), { recursive: true });
    writeFileSync(join(root, 'views/writes.ts'), VIEW);
    if (mounts.includes('/secrets')) {
      copyFileSync(join(CERTIFICATES, 'first.pem'), join(root, 'secrets/node.pem'));
      copyFileSync(join(CERTIFICATES, 'first.key'), join(root, 'secrets/node.key'));
      writeFileSync(join(root, 'secrets/admin-password'), PASSWORD);
      writeFileSync(join(root, 'secrets/join-secret'), 'a'.repeat(64));
    }
    for (const [name, value] of Object.entries(env))
      if (mounts.some((mount) => value.startsWith(mount))) env[name] = root + value;
    const child = new TestProcess([program, ...args], {
      name: host,
      env: {
        ...env,
        PATH: process.env['PATH'],
        TIDELINE_BIND: '127.0.0.1',
        TIDELINE_ADVERTISE_HOST: '127.0.0.1',
        TIDELINE_BASE_PORT: String(portOf(host, 7400)),
        TIDELINE_JOIN: options.join.map((peer) => `127.0.0.1:${portOf(peer.host, peer.port)}`).join(),
      },
    });
    cleanUps.push(() => child.stop());
    return child;
  });
  for (const [i, { host }] of containers.entries())
    for (const { scheme, port, path } of probes)
      await children[i].until(() => answers(`${scheme.toLowerCase()}://127.0.0.1:${portOf(host, port)}${path}`));
  const addresses = containers.map(({ host }) => `127.0.0.1:${portOf(host, 7401)}`);
  const client = await TidelineClient.connect({ addresses, timeoutMs: 30_000, ...credentials });
  cleanUps.push(() => client.close());
  expect(client.cluster.nodes).toHaveLength(3);
  await client.set('default', 'k', '1');
  expect(await children[0].stop()).toBe(0);
  await client.set('default', 'k', '2');
  expect(await client.view('writes').get('k')).toBe(2);
};

// The image's entry point needs setsid.
const onLinux = process.platform === 'linux' ? test : test.skip;

onLinux(
  'the nodes of deploy/compose.yml form a cluster with the given views',
  async () => {
    const containersWith = (given: Variables): Container[] => {
      const text = readFileSync('deploy/compose.yml', 'utf8').replaceAll(
        /\$\{(\w+):([-+])([^}]*)\}/g,
        (_all, name: string, sign: string, word: string) =>
          sign === '-' ? (given[name] ?? word) : name in given ? word : '',
      );
      const { services } = parse(text, { merge: true }) as {
        services: Record<string, { environment: Record<string, string | null>; volumes: string[] }>;
      };
      return Object.entries(services).map(([host, { environment, volumes }]) => ({
        host,
        variables: Object.fromEntries(Object.entries(environment).map(([name, value]) => [name, value ?? ''])),
        mounts: volumes.map((volume) => volume.split(':')[1]),
      }));
    };
    expect(
      loadOptions({ app: 'standalone', argv: [], env: containersWith({})[0].variables, readFile: () => '' }).views,
    ).toBeNull();
    await tryCluster(containersWith({ VIEWS: './views' }), [{ scheme: 'HTTP', port: 7400, path: '/readyz' }]);
  },
  180_000,
);

onLinux(
  'the pods of deploy/kubernetes.yaml form a secured cluster with the given views, and pass their probes',
  async () => {
    const resources = parseAllDocuments(readFileSync('deploy/kubernetes.yaml', 'utf8')).map((one) => one.toJS());
    const { metadata, spec } = resources.find(({ kind }) => kind === 'StatefulSet');
    expect(resources.find((one) => one.metadata.name === spec.serviceName).spec).toMatchObject({
      clusterIP: 'None',
      publishNotReadyAddresses: true,
      selector: spec.template.metadata.labels,
    });
    const [container] = spec.template.spec.containers;
    const pods = Array.from({ length: spec.replicas }, (_, index): Container => {
      const pod = `${metadata.name}-${index}`;
      const fields: Variables = { 'metadata.name': pod, 'metadata.namespace': 'shop' };
      const variables: Variables = {};
      for (const { name, value, valueFrom } of container.env)
        variables[name] =
          (value as string | undefined)?.replaceAll(/\$\((\w+)\)/g, (_all, other: string) => variables[other]) ??
          fields[valueFrom.fieldRef.fieldPath];
      return {
        host: `${pod}.${spec.serviceName}.shop.svc.cluster.local`,
        variables: { ...variables, TIDELINE_VIEWS: '/views' },
        mounts: container.volumeMounts.map(({ mountPath }: Variables) => mountPath),
      };
    });
    const probes = ['startupProbe', 'livenessProbe', 'readinessProbe'].map((name) => container[name].httpGet);
    await tryCluster(pods, probes, { tls: { ca }, user: 'admin', password: PASSWORD });
  },
  180_000,
);
