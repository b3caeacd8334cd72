import { spawn, type ChildProcess } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { freeBasePort } from '../support/free-ports.js';
import { KafkaBrokers, hasKafkaBroker, kafkaClassPath } from '../support/kafka-brokers.js';
import type { Benchmark, BenchmarkSettings, Contender, PeerName, Sample } from './bench.js';
import { measuringCpu, stopAll } from './processes.js';
import { startTideline } from './tideline-cluster.js';
import { RELEASE } from './release.js';

const KAFKA_PORT = 5;
export const KAFKA_NODES = 3;

/** Three servers for Kafka's clients: Tideline's nodes or Kafka's brokers. */
export interface KafkaServers extends Pick<Contender, 'description' | 'stop'> {
  /** The libraries of Kafka's client and tools. */
  readonly classPath: string;
  /** The addresses in the form that `bootstrap.servers` has. */
  readonly brokers: string;
  readonly pids: readonly number[];
}

const startNodes = async ({ directory, release }: BenchmarkSettings): Promise<KafkaServers> => {
  const { launcher, description, stop } = await startTideline(directory, { release });
  const brokers = launcher.gateways.map(({ basePort }) => `127.0.0.1:${basePort + KAFKA_PORT}`).join();
  const pids = launcher.processes.map(({ pid }) => pid);
  return { classPath: kafkaClassPath(directory), brokers, pids, description, stop };
};

const startPeer = async (peer: PeerName): Promise<KafkaServers | null> => {
  if (!hasKafkaBroker) return null;
  const isSynced = peer === 'kafka';
  const extra: Record<string, number> = isSynced ? { 'log.flush.interval.messages': 1 } : {};
  const kafka = await KafkaBrokers.start(await freeBasePort(1), { brokers: KAFKA_NODES, extra });
  const description = `Kafka ×${KAFKA_NODES}, ${isSynced ? 'synced' : 'not synced'}`;
  return {
    classPath: kafka.classPath,
    brokers: kafka.addresses,
    pids: kafka.pids,
    description,
    stop: () => kafka.remove(),
  };
};

/** Returns the sides of a benchmark that puts the same load on Tideline and on its peers. */
export const onKafkaServers = (
  contender: (servers: KafkaServers, which: string, settings: BenchmarkSettings) => Promise<Contender>,
): Pick<Benchmark, 'peers' | 'ours' | 'peer'> => {
  const orStop = (servers: KafkaServers, which: string, settings: BenchmarkSettings): Promise<Contender> =>
    contender(servers, which, settings).catch(async (error: unknown) => {
      await servers.stop();
      throw error;
    });
  return {
    peers: ['kafka', 'kafka-unsynced', RELEASE.version],
    ours: async (settings, which) => orStop(await startNodes(settings), which, settings),
    peer: async (settings, which, peer) => {
      const servers = await startPeer(peer);
      return servers && orStop(servers, which, settings);
    },
  };
};

/** One Java process that runs the commands of KafkaLoad.java. It lasts for all runs, so that its JIT compiler is warm. */
export class KafkaLoad {
  private readonly java: ChildProcess;
  private readonly lines: AsyncIterator<string>;

  constructor(private readonly servers: KafkaServers) {
    const args = ['-Xmx1g', '-cp', servers.classPath, join('test', 'bench', 'KafkaLoad.java'), servers.brokers];
    // Kafka's logger would write its errors among the answers.
    this.java = spawn('java', ['-Dlog4j2.level=OFF', ...args], { stdio: ['pipe', 'pipe', 'inherit'] });
    this.lines = createInterface(this.java.stdout!)[Symbol.asyncIterator]();
  }

  /** Runs a command. The sample's value is its records per second. */
  async ask(...words: readonly (string | number)[]): Promise<Sample & { readonly seconds: number }> {
    this.java.stdin!.write(`${words.join(' ')}\n`);
    const { value, done } = await this.lines.next();
    if (done) throw new Error('KafkaLoad.java has ended');
    const [operations, seconds, ...latencies] = value.split(' ').map(Number);
    const [p50Ms, p99Ms] = latencies;
    return { value: operations / seconds, operations, seconds, ...(latencies.length > 0 && { p50Ms, p99Ms }) };
  }

  /** Runs a command, and adds the CPU time per record of all servers together and of Java. */
  async measure(...words: readonly (string | number)[]): Promise<Sample> {
    const { cpuUs, ...sample } = await measuringCpu(this.servers.pids, () => this.ask(...words), this.java.pid);
    return { ...sample, cpuUs: { servers: cpuUs!['servers'], load: cpuUs!['load'] } };
  }

  contender(run: Contender['run']): Contender {
    const stop = async (): Promise<void> => {
      await stopAll([this.java]);
      await this.servers.stop();
    };
    return { description: this.servers.description, run, stop };
  }
}
