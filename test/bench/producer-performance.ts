import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { FULL_SIZE_SECONDS, type Sample } from './bench.js';
import { measuringCpu, stopAll } from './processes.js';

/** A load from Kafka's own ProducerPerformance tool. */
export interface ProducerLoad {
  /** The libraries of Kafka's tools. */
  readonly classPath: string;
  /** The addresses in the form that `bootstrap.servers` has. */
  readonly brokers: string;
  readonly topic: string;
  /** Settings of the producer besides its defaults. */
  readonly settings: readonly string[];
  /** Process ids, with the leader's first. */
  readonly servers: readonly number[];
}

const RECORD_BYTES = 100;
/** More records than the tool can send before it is stopped. */
const RECORDS = 2_000_000_000;
/** Time for Java's JIT compiler. Each run has a new process. */
const JAVA_WARM_UP_SECONDS = 10;

/** The tool prints a line a second: `54321 records sent, 54267.7 records/sec (5.18 MB/sec), 604.1 ms avg latency, …`. */
const COUNT = /^(\d+) records sent/;

export const runProducerPerformance = async (load: ProducerLoad, seconds: number): Promise<Sample> => {
  const args = [
    ['-Xmx512m', '-cp', load.classPath, 'org.apache.kafka.tools.ProducerPerformance'],
    ['--topic', load.topic, '--num-records', RECORDS, '--record-size', RECORD_BYTES, '--throughput', -1],
    ['--reporting-interval', 1000, '--command-property', `bootstrap.servers=${load.brokers}`, ...load.settings],
  ];
  const java = spawn('java', args.flat().map(String), { stdio: ['ignore', 'pipe', 'ignore'] });
  const lines = createInterface(java.stdout)[Symbol.asyncIterator]();
  /** Counts the acknowledged records up to the first line after `ms`. */
  const countFor = async (ms: number): Promise<{ readonly records: number; readonly seconds: number }> => {
    const beganMs = performance.now();
    let records = 0;
    while (performance.now() - beganMs < ms) {
      const { value, done } = await lines.next();
      if (done) throw new Error('ProducerPerformance has ended');
      records += Number(COUNT.exec(value)?.[1] ?? 0);
    }
    return { records, seconds: (performance.now() - beganMs) / 1000 };
  };
  try {
    await countFor(1000 * (seconds < FULL_SIZE_SECONDS ? seconds : JAVA_WARM_UP_SECONDS));
    const measured = async (): Promise<Sample> => {
      const counted = await countFor(1000 * seconds);
      return { value: counted.records / counted.seconds, operations: counted.records };
    };
    return await measuringCpu(load.servers, measured, java.pid);
  } finally {
    await stopAll([java]);
  }
};
