/**
 * Runs the containers of docker-compose.yml and of the files in deploy/ as processes, with their commands and variables. Only what a container
 * engine provides is replaced: host names become ports of the loopback address, and mounts become folders.
 */
import { execFileSync } from 'node:child_process';
import {
  copyFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { get as getPlain } from 'node:http';
import { get as getOverTls } from 'node:https';
import { tmpdir } from 'node:os';
import { basename, delimiter, join, resolve } from 'node:path';
import { afterAll, afterEach, expect, test } from '@jest/globals';
import { parse, parseAllDocuments } from 'yaml';
import { TidelineClient, type TidelineClientOptions } from '#client';
import { loadOptions, type AppName } from '#platform';
import { Repository } from '../../libs/view-files/src/testing/index.js';
import { reservePorts } from '../support/free-ports.js';
import { TestProcess } from '../support/test-process.js';

type Variables = Record<string, string>;

interface Container {
  /** The name under which the engine lets other containers find it. */
  readonly host: string;
  readonly variables: Variables;
  /** The volume of each mounted path. Containers that name the same volume share its folder. */
  readonly mounts: Variables;
}

/** A container that runs a command to its end. */
interface Job extends Omit<Container, 'host'> {
  readonly command: readonly string[];
}

interface Deployment {
  readonly nodes: readonly Container[];
  readonly probes: readonly { readonly scheme: string; readonly port: number; readonly path: string }[];
  readonly credentials?: Partial<TidelineClientOptions>;
  /** What the engine runs in a node's container before it stops it. */
  readonly preStop?: readonly string[];
  readonly backup: readonly Job[];
  readonly restore: Job;
}

const CERTIFICATES = 'test/support/certificates';
const ca = readFileSync(join(CERTIFICATES, 'authority.pem'));
const POSTGRES_URL = 'postgres://tideline:secret@127.0.0.1/shop';
const PASSWORD = 'a password for this test';
const VIEW = `import { Apply, View, topic } from 'tideline/views';
import { next, user } from '@app/shared';
export const users = topic('users', { value: user, partitions: 1 });
@View({ topic: 'default', name: 'writes', version: 1 })
export class Writes { @Apply() any(count: number | null): number { return next(count); } }
`;

const dockerfile = readFileSync('Dockerfile', 'utf8');
const instruction = (name: string): string[] => JSON.parse(new RegExp(`^${name} (.*)$`, 'm').exec(dockerfile)![1]);
const inImage = (words: readonly string[]): string[] => words.map((word) => word.replace(/^dist\//, 'dist/image/'));
const [program, ...args] = inImage([...instruction('ENTRYPOINT'), ...instruction('CMD')]);
const IMAGE_VARIABLES: Variables = Object.fromEntries(
  [...dockerfile.matchAll(/^(?:ENV|   ) (\w+)=(\S+)/gm)].map(([, name, value]) => [name, value]),
);

const [, LINKED_PROGRAM, LINKED_NAME] = /ln -s \/app\/(\S+) \/usr\/local\/bin\/(\S+)/.exec(dockerfile)!;

const applications = new Map<boolean, Repository>();
afterAll(() => applications.forEach((application) => application.remove()));

/** Follows the Dockerfile's instructions. `--views` takes an application that leaves a timer running, and a release does not. */
const bundleOfViews = ({ leavesTimer }: { readonly leavesTimer: boolean }): string => {
  let application = applications.get(leavesTimer);
  if (application === undefined) {
    application = new Repository({
      'tsconfig.json': { compilerOptions: { paths: { '@app/shared': ['./libs/shared'] } } },
      'src/views.ts': VIEW,
      'libs/shared/index.ts': `import { number, nullish, object, parse, string } from 'valibot';
export const user = object({ email: string() });
export const next = (count: unknown) => parse(nullish(number(), 0), count) + 1;
${leavesTimer ? 'setInterval(() => undefined, 1000);' : ''}`,
      'node_modules/valibot': `-> ${resolve('node_modules/valibot')}`,
    });
    applications.set(leavesTimer, application);
    const words = /npx tideline (bundle .*)/.exec(dockerfile)![1].split(' ');
    const said = execFileSync(process.execPath, [resolve(LINKED_PROGRAM), ...words], {
      cwd: application.root,
      encoding: 'utf8',
      timeout: 120_000,
    });
    expect(said).toBe('views-bundle has 1 topic, 1 view and 1 package\n');
    for (const name of ['src', 'libs', 'node_modules']) application.remove(name);
  }
  return application.path(/^# +COPY (\S+)/m.exec(dockerfile)![1]);
};

const cleanUps: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

/** Asks as a kubelet does, which does not verify certificates. */
const answers = (url: string): Promise<boolean> =>
  new Promise((answer) => {
    const get = url.startsWith('https') ? getOverTls : getPlain;
    get(url, { agent: false, rejectUnauthorized: false }, (response) =>
      answer(response.resume().statusCode === 200),
    ).on('error', () => answer(false));
  });

/** Stands in for a container engine. */
class Engine {
  private readonly folder = mkdtempSync(join(tmpdir(), 'tideline-deploy-'));

  constructor(
    private readonly nodes: readonly Container[],
    private readonly basePort: number,
  ) {
    cleanUps.push(() => rmSync(this.folder, { recursive: true, force: true }));
    mkdirSync(join(this.folder, 'bin'));
    symlinkSync(resolve(LINKED_PROGRAM), join(this.folder, 'bin', LINKED_NAME));
  }

  /** A Service's name leads to the last node. */
  addressOf(host: string, port: number): string {
    const index = this.nodes.findIndex((one) => one.host === host);
    return `127.0.0.1:${this.basePort + 100 * (index < 0 ? this.nodes.length - 1 : index) + port - 7400}`;
  }

  /** Fills the container's volumes. Returns a function that replaces a mounted path by the volume's folder. */
  private mount({ mounts }: Pick<Container, 'mounts'>): (value: string) => string {
    const folderOf = (path: string): string => join(this.folder, 'volumes', mounts[path]);
    for (const path of Object.keys(mounts)) mkdirSync(folderOf(path), { recursive: true });
    if ('/views' in mounts) cpSync(bundleOfViews({ leavesTimer: true }), folderOf('/views'), { recursive: true });
    if ('/release' in mounts) cpSync(bundleOfViews({ leavesTimer: false }), folderOf('/release'), { recursive: true });
    if ('/secrets' in mounts) {
      // The manual's certificate is its own authority.
      writeFileSync(
        join(folderOf('/secrets'), 'node.pem'),
        Buffer.concat([readFileSync(join(CERTIFICATES, 'first.pem')), ca]),
      );
      copyFileSync(join(CERTIFICATES, 'first.key'), join(folderOf('/secrets'), 'node.key'));
      writeFileSync(join(folderOf('/secrets'), 'admin-password'), `${PASSWORD}\n`);
      writeFileSync(join(folderOf('/secrets'), 'join-secret'), 'a'.repeat(64));
    }
    return (value) => {
      const path = Object.keys(mounts).find((mounted) => value.startsWith(mounted));
      return path === undefined ? value : folderOf(path) + value.slice(path.length);
    };
  }

  private spawn(name: string, { command, ...container }: Job, replaced: Variables): TestProcess {
    const mounted = this.mount(container);
    const given = Object.entries({ ...IMAGE_VARIABLES, ...container.variables }).map(([key, value]) => [
      key,
      mounted(value),
    ]);
    const PATH = [join(this.folder, 'bin'), process.env['PATH']].join(delimiter);
    const child = new TestProcess(command.map(mounted), {
      name,
      env: { ...Object.fromEntries(given), ...replaced, PATH },
    });
    cleanUps.push(() => child.stop());
    return child;
  }

  startNode({ host, ...container }: Container): TestProcess {
    // The unchanged variables must be valid together, for the address that a container listens on.
    const options = loadOptions({
      app: 'standalone',
      argv: [],
      env: { ...IMAGE_VARIABLES, ...container.variables },
      readFile: () => '',
    });
    expect(options.advertiseHost).toBe(host);
    expect(options.join.map((address) => address.host)).toEqual(this.nodes.map((one) => one.host));
    return this.spawn(
      host,
      { ...container, command: [program, ...args] },
      {
        ...this.loopbackOf(host),
        TIDELINE_JOIN: options.join.map((peer) => this.addressOf(peer.host, peer.port)).join(),
      },
    );
  }

  /** Starts one of the separate programs. The first container is the only log node. */
  startProgram({ host, ...container }: Container, command: readonly string[], replaced: Variables = {}): TestProcess {
    return this.spawn(
      host,
      { ...container, command: inImage([...instruction('ENTRYPOINT'), ...command]) },
      { ...this.loopbackOf(host), TIDELINE_JOIN: this.addressOf(this.nodes[0].host, 7410), ...replaced },
    );
  }

  private loopbackOf(host: string): Variables {
    const TIDELINE_BASE_PORT = this.addressOf(host, 7400).split(':')[1];
    return { TIDELINE_BIND: '127.0.0.1', TIDELINE_ADVERTISE_HOST: '127.0.0.1', TIDELINE_BASE_PORT };
  }

  async run(job: Job): Promise<void> {
    const addresses = job.variables['TIDELINE_ADDRESS']?.replaceAll(
      /([\w.-]+):(\d+)/g,
      (_all, host: string, port: string) => this.addressOf(host, Number(port)),
    );
    expect(await this.spawn(job.command.join(' '), job, addresses ? { TIDELINE_ADDRESS: addresses } : {}).ended).toBe(
      0,
    );
  }

  removeDataVolumes(): void {
    for (const { mounts } of this.nodes)
      rmSync(join(this.folder, 'volumes', mounts['/var/lib/tideline']), { recursive: true });
  }
}

/** Starts the nodes, checks that views work before and after one stops, takes a backup without that node, and restores it. */
const tryDeployment = async ({ nodes, probes, credentials, preStop, backup, restore }: Deployment): Promise<void> => {
  const { basePort, release } = await reservePorts(nodes.length);
  cleanUps.push(release);
  const engine = new Engine(nodes, basePort);
  const start = async (): Promise<[TestProcess[], TidelineClient]> => {
    const children = nodes.map((node) => engine.startNode(node));
    for (const [i, { host }] of nodes.entries())
      for (const { scheme, port, path } of probes)
        await children[i].until(() => answers(`${scheme.toLowerCase()}://${engine.addressOf(host, port)}${path}`));
    const addresses = nodes.map(({ host }) => engine.addressOf(host, 7401)).reverse();
    const connected = await TidelineClient.connect({ addresses, timeoutMs: 30_000, ...credentials });
    cleanUps.push(() => connected.close());
    expect(connected.cluster.nodes).toHaveLength(3);
    return [children, connected];
  };
  const [children, client] = await start();
  await client.set('default', 'k', '1');
  if (preStop) await engine.run({ ...nodes[0], command: preStop });
  expect(await children[0].stop()).toBe(0);
  await client.set('default', 'k', '2');
  expect(await client.view('writes').get('k')).toBe(2);

  for (const job of backup) await engine.run(job);
  await client.set('default', 'k', 'lost');
  await client.close();
  await Promise.all(children.map((child) => child.stop()));
  engine.removeDataVolumes();
  await engine.run(restore);
  const [, restored] = await start();
  await restored.set('default', 'k', '3');
  expect(await restored.view('writes').get('k')).toBe(3);
};

const composeServices = (file: string, given: Variables = {}) => {
  const text = readFileSync(file, 'utf8').replaceAll(
    /\$\{(\w+):([-+?])([^}]*)\}/g,
    (_all, name: string, sign: string, word: string) =>
      sign === '+' ? (name in given ? word : '') : (given[name] ?? word),
  );
  return parse(text, { merge: true }).services as Record<
    string,
    {
      build?: string;
      image: string;
      entrypoint?: string[];
      command?: string[];
      environment: Record<string, string | null>;
      volumes?: string[];
    }
  >;
};

/** Returns the services of a Compose file after a second file has added its variables and volumes. */
const overriddenServices = (file: string, override: string): ReturnType<typeof composeServices> => {
  const given = { SECRETS: './secrets', TIDELINE_PASSWORD: PASSWORD };
  const services = composeServices(file, given);
  for (const [name, { environment, volumes = [] }] of Object.entries(composeServices(override, given))) {
    Object.assign(services[name].environment, environment);
    services[name].volumes = [...(services[name].volumes ?? []), ...volumes];
  }
  return services;
};

const containerOf = ({
  environment,
  volumes = [],
}: ReturnType<typeof composeServices>[string]): Omit<Container, 'host'> => ({
  variables: Object.fromEntries(Object.entries(environment).map(([name, value]) => [name, value ?? ''])),
  mounts: Object.fromEntries(volumes.map((volume) => [volume.split(':')[1], basename(volume.split(':')[0])])),
});

/** Returns the services of a Compose file that start with these variables, and have this option. */
const servicesWith = (option: 'views' | 'postgres' | 'deploys', file: string, given: Variables): string[] =>
  Object.entries(composeServices(file, given)).flatMap(([name, service]) => {
    if (service.image !== 'tideline' || service.entrypoint !== undefined) return [];
    const app = (service.command?.[0].split('/')[2] ?? 'standalone') as AppName;
    const { variables: env, mounts } = containerOf(service);
    const options = loadOptions({ app, argv: [], env, readFile: () => '' });
    if (options.views) expect(mounts[options.views]).toBe('views');
    return options[option] ? [name] : [];
  });

test.each([
  ['docker-compose.yml', ['materializer-1', 'materializer-2'], ['gateway']],
  ['deploy/compose.yml', ['node-1', 'node-2', 'node-3'], []],
])(
  '%s passes the views and the database to all programs that need them, and needs neither',
  (file, hosts, gateways) => {
    const given = { VIEWS: './views', TIDELINE_POSTGRES: POSTGRES_URL };
    expect(servicesWith('views', file, given)).toEqual([...hosts, ...gateways]);
    expect(servicesWith('postgres', file, given)).toEqual(hosts);
    expect([servicesWith('views', file, {}), servicesWith('postgres', file, {})]).toEqual([[], []]);
  },
);

test.each(['docker-compose.yml', 'deploy/compose.yml'])('one service of %s builds the image', (file) => {
  expect(Object.values(composeServices(file)).flatMap(({ build, image }) => (build ? [image] : []))).toEqual([
    'tideline',
  ]);
});

// The image's entry point needs setsid.
const onLinux = process.platform === 'linux' ? test : test.skip;

onLinux(
  "the nodes of deploy/compose.yml form a cluster with the given views, which the manual's commands back up and restore",
  async () => {
    const { variables: env } = containerOf(composeServices('deploy/compose.yml')['node-1']);
    expect(loadOptions({ app: 'standalone', argv: [], env, readFile: () => '' }).views).toBeNull();
    const { cli, ...nodes } = composeServices('deploy/compose.yml', { VIEWS: './views' });
    const [backup, verify, restore] = [
      ...readFileSync('docs/backup.md', 'utf8').matchAll(/^docker compose run --rm cli ([^#\n]*)/gm),
    ].map(([, words]): Job => ({ ...containerOf(cli), command: [...cli.entrypoint!, ...words.trim().split(' ')] }));
    await tryDeployment({
      nodes: Object.entries(nodes).map(([host, service]) => ({ host, ...containerOf(service) })),
      probes: [{ scheme: 'HTTP', port: 7400, path: '/readyz' }],
      backup: [backup, verify],
      restore,
    });
  },
);

onLinux('the gateway of docker-compose.yml checks writes, and reads the views of a materializer', async () => {
  // One program of each kind shows that. SQLite stands in for the catalog's server.
  const services = composeServices('docker-compose.yml', { VIEWS: './views' });
  const containers = ['log-1', 'materializer-1', 'gateway'].map((host) => ({ host, ...containerOf(services[host]) }));
  const { basePort, release } = await reservePorts(containers.length);
  cleanUps.push(release);
  const engine = new Engine(containers, basePort);
  const children = containers.map((each) =>
    engine.startProgram(each, services[each.host].command!, {
      ...('TIDELINE_CATALOG_URL' in each.variables && { TIDELINE_CATALOG_URL: 'sqlite::memory:' }),
    }),
  );
  for (const [i, { host }] of containers.entries())
    await children[i].until(() => answers(`http://${engine.addressOf(host, 7400)}/readyz`));
  await children[2].until(() => answers(`http://${engine.addressOf('gateway', 7400)}/v1/topics/users`));
  const client = await TidelineClient.connect({ addresses: [engine.addressOf('gateway', 7401)], timeoutMs: 30_000 });
  cleanUps.push(() => client.close());
  await client.set('users', 'ann', '{"email":"ann@example.com"}');
  await expect(client.set('users', 'bob', '{"email":5}')).rejects.toThrow(/email/);
  await client.set('default', 'k', '1');
  expect(await client.view('writes').get('k')).toBe(1);
});

const ADMIN = { tls: { ca }, user: 'admin', password: PASSWORD };

/** Waits for the containers, deploys the bundle from the command line's container, and reads its view through the last container. */
const tryRelease = async (engine: Engine, started: ReadonlyMap<string, TestProcess>, cli: Job): Promise<void> => {
  for (const [host, child] of started)
    await child.until(async () => {
      const address = engine.addressOf(host, 7400);
      return (await answers(`https://${address}/readyz`)) || answers(`http://${address}/readyz`);
    });
  await engine.run({ ...cli, mounts: { ...cli.mounts, '/release': 'release' } });
  const addresses = [engine.addressOf([...started.keys()].at(-1)!, 7401)];
  await expect(TidelineClient.connect({ addresses, tls: { ca } })).rejects.toMatchObject({ code: 'unauthorized' });
  const client = await TidelineClient.connect({ addresses, timeoutMs: 30_000, ...ADMIN });
  cleanUps.push(() => client.close());
  await expect(client.set('users', 'bob', '{"email":5}')).rejects.toThrow(/email/);
  await client.set('default', 'k', '1');
  expect(await client.view('writes').get('k')).toBe(1);
};

/** The command line of deploy/compose-deploys.yml, with the manual's command. */
const deployJob = (): Job => {
  const { cli } = overriddenServices('deploy/compose.yml', 'deploy/compose-deploys.yml');
  const [, words] = /^docker compose run .*:\/release:ro cli (.*)/m.exec(readFileSync('docs/operations.md', 'utf8'))!;
  return { ...containerOf(cli), command: [...cli.entrypoint!, ...words.split(' ')] };
};

test('the Compose files take no releases by themselves', () => {
  for (const file of ['docker-compose.yml', 'deploy/compose.yml'])
    expect(servicesWith('deploys', file, {})).toEqual([]);
});

onLinux('with deploy/compose-deploys.yml, the nodes ask for credentials and take a release', async () => {
  const { cli: _cli, ...services } = overriddenServices('deploy/compose.yml', 'deploy/compose-deploys.yml');
  const nodes = Object.entries(services).map(([host, service]) => ({ host, ...containerOf(service) }));
  const { basePort, release } = await reservePorts(nodes.length);
  cleanUps.push(release);
  const engine = new Engine(nodes, basePort);
  await tryRelease(engine, new Map(nodes.map((node) => [node.host, engine.startNode(node)])), deployJob());
});

onLinux('with deploy/programs-deploys.yml, the programs ask for credentials and take a release', async () => {
  const services = overriddenServices('docker-compose.yml', 'deploy/programs-deploys.yml');
  const containers = ['log-1', 'materializer-1', 'gateway'].map((host) => ({ host, ...containerOf(services[host]) }));
  const { basePort, release } = await reservePorts(containers.length);
  cleanUps.push(release);
  const engine = new Engine(containers, basePort);
  const started = containers.map((each): [string, TestProcess] => {
    const replaced: Variables =
      'TIDELINE_CATALOG_URL' in each.variables ? { TIDELINE_CATALOG_URL: 'sqlite::memory:' } : {};
    return [each.host, engine.startProgram(each, services[each.host].command!, replaced)];
  });
  const job = deployJob();
  const variables = { ...job.variables, TIDELINE_ADDRESS: 'gateway:7401' };
  await tryRelease(engine, new Map(started), { ...job, variables });
});

const resources = ['', '-backup', '-restore'].flatMap((name) =>
  parseAllDocuments(readFileSync(`deploy/kubernetes${name}.yaml`, 'utf8')).map((one) => one.toJS()),
);
const resourceOf = (wanted: string) => resources.find(({ kind }) => kind === wanted);

interface PodSpec {
  readonly containers: readonly {
    readonly command?: readonly string[];
    readonly env: readonly { name: string; value?: string; valueFrom?: { fieldRef?: { fieldPath: string } } }[];
    readonly volumeMounts: readonly Variables[];
  }[];
  readonly volumes: readonly { name: string; persistentVolumeClaim?: { claimName: string } }[];
}

/** Describes the container of a pod in the namespace `shop`. A volume that the pod does not list is a claim of its StatefulSet. */
const containerOfPod = (pod: string, { containers: [{ command = [], env, volumeMounts }], volumes }: PodSpec): Job => {
  const fields: Variables = { 'metadata.name': pod, 'metadata.namespace': 'shop' };
  const variables: Variables = {};
  const expanded = (text: string): string =>
    text.replaceAll(/\$\$|\$\((\w+)\)/g, (_all, name?: string) => (name ? variables[name] : '$'));
  for (const { name, value, valueFrom } of env)
    // The secret of these tests lacks the optional keys, whose variables then stay unset.
    if (value !== undefined) variables[name] = expanded(value);
    else if (valueFrom!.fieldRef !== undefined) variables[name] = fields[valueFrom!.fieldRef.fieldPath];
  const volumeOf = (name: string): string =>
    volumes.find((one) => one.name === name)?.persistentVolumeClaim?.claimName ?? `${name}-${pod}`;
  const mounts = Object.fromEntries(volumeMounts.map(({ name, mountPath }) => [mountPath, volumeOf(name)]));
  return { command: command.map(expanded), variables, mounts };
};

test('every pod meets the Pod Security level restricted', () => {
  const pods = resources.flatMap(({ spec }) => (spec.jobTemplate?.spec ?? spec).template?.spec ?? []);
  expect(pods).toHaveLength(3);
  for (const { securityContext, containers, initContainers = [], volumes, ...others } of pods) {
    expect(securityContext).toMatchObject({
      runAsNonRoot: true,
      runAsUser: 1000,
      seccompProfile: { type: 'RuntimeDefault' },
    });
    expect(JSON.stringify([others, containers])).not.toMatch(/"host(Network|PID|IPC|Port)"/);
    for (const container of [...containers, ...initContainers])
      expect(container.securityContext).toEqual({ allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } });
    for (const volume of volumes)
      expect(Object.keys(volume).join()).toMatch(/^name,(secret|configMap|persistentVolumeClaim)$/);
  }
});

test("pods take the database's URL from an optional key of the secret, which the manual names", () => {
  expect(resourceOf('StatefulSet').spec.template.spec.containers[0].env).toContainEqual({
    name: 'TIDELINE_POSTGRES',
    valueFrom: { secretKeyRef: { name: 'tideline', key: 'postgres-url', optional: true } },
  });
  expect(readFileSync('docs/operations.md', 'utf8')).toContain('--from-file=postgres-url');
});

test('pods take releases only when asked, and then have what that needs', () => {
  const { variables } = containerOfPod('tideline-0', resourceOf('StatefulSet').spec.template.spec);
  const optionsOf = (env: Variables) => loadOptions({ app: 'standalone', argv: [], env, readFile: () => '' });
  expect(optionsOf(variables).deploys).toBe(false);
  expect(optionsOf({ ...variables, TIDELINE_DEPLOYS: 'true' })).toMatchObject({
    deploys: true,
    insecure: false,
    joinSecretFile: '/secrets/join-secret',
  });
});

test("pods accept the Service's names in other namespaces, which the manual's certificate has", () => {
  const { variables: env } = containerOfPod('tideline-0', resourceOf('StatefulSet').spec.template.spec);
  expect(loadOptions({ app: 'standalone', argv: [], env, readFile: () => '' }).allowedHosts).toEqual([
    'tideline.shop',
    'tideline.shop.svc',
  ]);
  expect(readFileSync('docs/operations.md', 'utf8')).toContain(
    'DNS:tideline.default,DNS:tideline.default.svc,DNS:tideline.default.svc.cluster.local,',
  );
});

onLinux(
  'the pods of deploy/kubernetes.yaml form a secured cluster with the given views, which its jobs back up and restore',
  async () => {
    const { metadata, spec } = resourceOf('StatefulSet');
    expect(resources.find((one) => one.metadata.name === spec.serviceName).spec).toMatchObject({
      clusterIP: 'None',
      publishNotReadyAddresses: true,
      selector: spec.template.metadata.labels,
    });
    const nodes = Array.from({ length: spec.replicas }, (_, index): Container => {
      const pod = `${metadata.name}-${index}`;
      const { variables, mounts } = containerOfPod(pod, spec.template.spec);
      return {
        host: `${pod}.${spec.serviceName}.shop.svc.cluster.local`,
        variables: { ...variables, TIDELINE_VIEWS: '/views' },
        mounts,
      };
    });
    const [container] = spec.template.spec.containers;
    await tryDeployment({
      nodes,
      probes: ['startupProbe', 'livenessProbe', 'readinessProbe'].map((name) => container[name].httpGet),
      credentials: ADMIN,
      preStop: container.lifecycle.preStop.exec.command,
      backup: [containerOfPod('backup', resourceOf('CronJob').spec.jobTemplate.spec.template.spec)],
      restore: containerOfPod('restore', resourceOf('Job').spec.template.spec),
    });
  },
);
