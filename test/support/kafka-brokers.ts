/**
 * Test brokers: a real Kafka in KRaft mode on 127.0.0.1, by Java and Maven. Besides specs, people can start them:
 *
 *     node dist/test/support/kafka-brokers.js start   BASE_PORT [BROKERS] [property=value …]
 *     node dist/test/support/kafka-brokers.js stop    BASE_PORT [NODE]     ends them; their data stay
 *     node dist/test/support/kafka-brokers.js kill    BASE_PORT NODE       as a crash
 *     node dist/test/support/kafka-brokers.js pause   BASE_PORT NODE       connected and silent; `resume` goes on
 *     node dist/test/support/kafka-brokers.js revive  BASE_PORT            starts those that do not run
 *     node dist/test/support/kafka-brokers.js remove  BASE_PORT            ends them and deletes their data
 *
 * Node n, from 1, listens at BASE_PORT + n − 1, for SASL (PLAIN, SCRAM; user `tide`, password `line`) at + 20, for the quorum at + 40.
 */
import { spawn, spawnSync, type ChildProcess, type SpawnOptions } from 'node:child_process';
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { SHORT_LIVED_JAVA } from './short-life-flags.js';
import { untilTrue } from './until-true.js';

const START_TIMEOUT_MS = 120_000;
/** Nodes that end together wait for a quorum that is gone. */
const STOP_TIMEOUT_MS = 10_000;
const HEAP_MB = 512;
const CLUSTER_ID = 'dGlkZWxpbmUta2Fma2EtMQ';
const USER = 'tide';
const PASSWORD = 'line';
const POM = join('test', 'support', 'kafka-broker.pom.xml');

/** Whether Java and Maven are here, and Maven has a broker already: tests fetch nothing. */
export const hasKafkaBroker =
  existsSync(join(homedir(), '.m2/repository/org/apache/kafka/kafka_2.13/4.4.0')) &&
  ['java', 'mvn'].every((program) => spawnSync(program, ['-version']).status === 0);

interface BrokerNode {
  readonly id: number;
  readonly config: string;
  pid: number | null;
}

type Properties = Readonly<Record<string, string | number | boolean>>;

interface State {
  readonly basePort: number;
  readonly folder: string;
  readonly classPath: string;
  readonly extra: Properties;
  readonly javaOptions?: readonly string[];
  readonly nodes: readonly BrokerNode[];
}

/** Brokers that were started together. They outlive the process that started them until `stop` or `remove`. */
export class KafkaBrokers {
  private constructor(private readonly state: State) {}

  static async start(
    basePort: number,
    { brokers = 1, extra = {} as Properties, javaOptions = [] as readonly string[] } = {},
  ): Promise<KafkaBrokers> {
    const folder = folderOf(basePort);
    if (existsSync(folder)) throw new Error(`there are brokers at ${basePort} already`);
    mkdirSync(folder);
    const nodes = Array.from({ length: brokers }, (_, i) => {
      return { id: i + 1, config: join(folder, `node-${i + 1}.properties`), pid: null };
    });
    const all = new KafkaBrokers({ basePort, folder, classPath: kafkaClassPath(folder), extra, javaOptions, nodes });
    for (const { id, config } of nodes) {
      const lines = Object.entries(all.propertiesOf(id)).map(([name, value]) => `${name}=${value}`);
      writeFileSync(config, `${lines.join('\n')}\n`);
    }
    await Promise.all(nodes.map((node) => all.format(node)));
    await all.revive();
    return all;
  }

  static at(basePort: number): KafkaBrokers {
    return new KafkaBrokers(JSON.parse(readFileSync(join(folderOf(basePort), 'state.json'), 'utf8')) as State);
  }

  /** The addresses in the form that `bootstrap.servers` wants. */
  get addresses(): string {
    return this.state.nodes.map(({ id }) => `127.0.0.1:${this.portOf(id)}`).join();
  }

  get classPath(): string {
    return this.state.classPath;
  }

  get pids(): readonly number[] {
    return this.state.nodes.flatMap(({ pid }) => pid ?? []);
  }

  private portOf(id: number): number {
    return this.state.basePort + id - 1;
  }

  /** Starts the nodes that do not run, and resolves when they accept connections. */
  async revive(): Promise<void> {
    const down = this.state.nodes.filter((node) => !runs(node));
    for (const node of down) {
      const log = openSync(`${node.config}.log`, 'a');
      const options: SpawnOptions = { stdio: ['ignore', log, log], detached: true };
      const child = java(
        this.state.classPath,
        [...(this.state.javaOptions ?? []), 'kafka.Kafka', node.config],
        options,
      );
      closeSync(log);
      child.unref();
      node.pid = child.pid ?? null;
    }
    writeFileSync(join(this.state.folder, 'state.json'), JSON.stringify(this.state));
    await Promise.all(
      down.map((node) => {
        const accepted = async (): Promise<boolean> => {
          if (!runs(node)) throw new Error(`node ${node.id} has ended; see ${node.config}.log`);
          return accepts(this.portOf(node.id));
        };
        return untilTrue(`node ${node.id} to accept connections`, accepted, START_TIMEOUT_MS);
      }),
    );
  }

  signal(id: number, signal: NodeJS.Signals): void {
    const node = this.state.nodes.find((each) => each.id === id);
    if (node === undefined || !runs(node)) throw new Error(`node ${id} does not run`);
    process.kill(node.pid!, signal);
  }

  async stop(only?: number): Promise<void> {
    const nodes = this.state.nodes.filter(({ id }) => only === undefined || id === only);
    const signalAll = (signal: NodeJS.Signals): void => {
      for (const node of nodes) if (runs(node)) this.signal(node.id, signal);
    };
    signalAll('SIGCONT');
    signalAll('SIGTERM');
    await untilTrue('the brokers to end', async () => !nodes.some(runs), STOP_TIMEOUT_MS).catch(() => undefined);
    signalAll('SIGKILL');
  }

  async remove(): Promise<void> {
    // Their data are deleted, so an orderly end would only take time.
    for (const node of this.state.nodes) if (runs(node)) this.signal(node.id, 'SIGKILL');
    await untilTrue('the brokers to end', async () => !this.state.nodes.some(runs));
    rmSync(this.state.folder, { recursive: true, force: true });
  }

  /** Runs a tool by `runKafkaTool` with these brokers' classes. */
  tool(args: readonly string[], input = ''): Promise<string> {
    return runKafkaTool(this.state.classPath, [...SHORT_LIVED_JAVA, ...args], input);
  }

  private format({ config }: BrokerNode): Promise<string> {
    const users = ['256', '512'].flatMap((bits) => ['-S', `SCRAM-SHA-${bits}=[name=${USER},password=${PASSWORD}]`]);
    return this.tool(['kafka.tools.StorageTool', 'format', '-t', CLUSTER_ID, '-c', config, ...users]);
  }

  private propertiesOf(id: number): Properties {
    const { basePort, folder, nodes, extra } = this.state;
    const port = this.portOf(id);
    const copies = Math.min(3, nodes.length);
    const inSync = Math.min(2, nodes.length);
    const login = (module: string, more = ''): string =>
      `org.apache.kafka.common.security.${module} required username="${USER}" password="${PASSWORD}"${more};`;
    return {
      'process.roles': 'broker,controller',
      'node.id': id,
      'controller.quorum.voters': nodes.map((node) => `${node.id}@127.0.0.1:${basePort + 39 + node.id}`).join(),
      'controller.listener.names': 'CONTROLLER',
      listeners: `PLAINTEXT://127.0.0.1:${port},SASL_PLAINTEXT://127.0.0.1:${port + 20},CONTROLLER://127.0.0.1:${port + 40}`,
      'advertised.listeners': `PLAINTEXT://127.0.0.1:${port},SASL_PLAINTEXT://127.0.0.1:${port + 20}`,
      'listener.security.protocol.map':
        'PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL',
      'inter.broker.listener.name': 'PLAINTEXT',
      'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
      'listener.name.sasl_plaintext.plain.sasl.jaas.config': login(
        'plain.PlainLoginModule',
        ` user_${USER}="${PASSWORD}"`,
      ),
      'listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config': login('scram.ScramLoginModule'),
      'listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config': login('scram.ScramLoginModule'),
      'log.dirs': join(folder, `node-${id}`),
      'offsets.topic.replication.factor': copies,
      'transaction.state.log.replication.factor': copies,
      'transaction.state.log.min.isr': inSync,
      'transaction.state.log.num.partitions': 4,
      'default.replication.factor': copies,
      'min.insync.replicas': inSync,
      'auto.create.topics.enable': false,
      // Compaction and deletion happen within seconds where a test's topic asks for them.
      'log.cleaner.backoff.ms': 500,
      'log.cleaner.dedupe.buffer.size': 16 * 1024 * 1024,
      'log.retention.check.interval.ms': 1000,
      'log.initial.task.delay.ms': 500,
      'log.segment.delete.delay.ms': 1000,
      ...extra,
    };
  }
}

const folderOf = (basePort: number): string => join(tmpdir(), `kafka-brokers-${basePort}`);

/** The libraries of the broker and of Kafka's tools, or those of another pom, as Maven has them; a file in the folder names them, too. */
export const kafkaClassPath = (folder: string, pom = POM): string => {
  const file = join(folder, 'class-path');
  const args = ['-o', '-q', '-f', pom, 'dependency:build-classpath', `-Dmdep.outputFile=${file}`];
  const { status, stdout } = spawnSync('mvn', args, {
    encoding: 'utf8',
    env: { MAVEN_OPTS: SHORT_LIVED_JAVA.join(' '), ...process.env },
  });
  if (status !== 0) throw new Error(`Maven does not find the libraries of ${pom}: ${stdout}`);
  return readFileSync(file, 'utf8').trim();
};

const java = (classPath: string, args: readonly string[], options: SpawnOptions): ChildProcess =>
  spawn('java', [`-Xmx${HEAP_MB}m`, '-cp', classPath, ...args], options);

/** Runs one of Kafka's tools, such as org.apache.kafka.tools.TopicCommand, with this as its input. Resolves with what it printed. */
export const runKafkaTool = (classPath: string, args: readonly string[], input = ''): Promise<string> => {
  const child = java(classPath, args, { stdio: ['pipe', 'pipe', 'pipe'] });
  child.stdin!.end(input);
  return outputOf(child);
};

/** Whether the node's Java process still runs. Its pid may have been reused since. */
const runs = ({ pid, config }: BrokerNode): boolean => {
  if (pid === null) return false;
  const line = spawnSync('ps', ['-o', 'stat=,args=', '-ww', '-p', String(pid)], { encoding: 'utf8' }).stdout;
  return line !== '' && !line.startsWith('Z') && line.includes(config);
};

const accepts = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect({ host: '127.0.0.1', port });
    socket.on('connect', () => {
      socket.destroy();
      resolve(true);
    });
    socket.on('error', () => resolve(false));
  });

const outputOf = (child: ChildProcess): Promise<string> =>
  new Promise((resolve, reject) => {
    let text = '';
    let errors = '';
    child.stdout!.on('data', (data) => (text += data));
    child.stderr!.on('data', (data) => (errors += data));
    child.on('error', reject);
    child.on('exit', (code) => (code === 0 ? resolve(text) : reject(new Error(`Java ended with ${code}: ${errors}`))));
  });

const main = async ([command, port, ...rest]: readonly string[]): Promise<void> => {
  const basePort = Number(port);
  if (command === 'start') {
    const pairs = rest.filter((arg) => arg.includes('=')).map((arg) => arg.split(/=(.*)/s, 2));
    const brokers = Number(rest.find((arg) => !arg.includes('=')) ?? 1);
    console.log((await KafkaBrokers.start(basePort, { brokers, extra: Object.fromEntries(pairs) })).addresses);
    return;
  }
  const brokers = KafkaBrokers.at(basePort);
  const id = rest[0] === undefined ? undefined : Number(rest[0]);
  if (command === 'stop') await brokers.stop(id);
  else if (command === 'revive') await brokers.revive();
  else if (command === 'remove') await brokers.remove();
  else if (command === 'kill') brokers.signal(id!, 'SIGKILL');
  else if (command === 'pause') brokers.signal(id!, 'SIGSTOP');
  else if (command === 'resume') brokers.signal(id!, 'SIGCONT');
  else throw new Error(`no such command: ${command}`);
};

if (process.argv[1] !== undefined && import.meta.url === pathToFileURL(process.argv[1]).href)
  await main(process.argv.slice(2));
