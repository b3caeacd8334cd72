import { spawn, spawnSync, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { type KafkaBrokers } from '../../../support/kafka-brokers.js';
import { SHORT_LIVED_JAVA } from '../../../support/short-life-flags.js';

/*
 * The programs beside this file take and print these lines:
 *
 *     → PRODUCER N TIMESTAMP          writes the value N to each of the producer's keys
 *     ← acknowledged PRODUCER
 *     ← TOPIC KEY PARTITION VALUE     a record that the read_committed consumer has got
 */

const FOLDER = 'test/e2e/kafka-topics/round-trip';
const PYTHON = process.env['TIDELINE_TEST_PYTHON'] ?? 'python3';
const KEYS_PER_PRODUCER = 8;
const PRODUCERS = ['java', 'transactional', 'librdkafka'];

export const KEYS = PRODUCERS.flatMap((name) => Array.from({ length: KEYS_PER_PRODUCER }, (_, i) => `${name}-${i}`));
export const hasLibrdkafka = spawnSync(PYTHON, ['-c', 'import confluent_kafka']).status === 0;

export interface Write {
  readonly n: number;
  readonly timestamp: number;
  /** The time from the timestamp to Kafka's acknowledgement. */
  readonly delayMs: number;
}

export interface Consumed {
  readonly partition: number;
  readonly value: any;
}

/** Kafka's own clients. Each producer writes its next records when the former ones are acknowledged, so each key's have one order. */
export class Traffic {
  /** The error output of a program that has ended. */
  failure: string | null = null;
  isFinished = false;
  private isFinishing = false;
  private readonly writes = new Map(PRODUCERS.map((name) => [name, [] as Write[]]));
  private readonly records = new Map<string, Consumed[]>();
  private readonly acknowledge = new Map<string, () => void>();
  private readonly programs: readonly ChildProcessWithoutNullStreams[];

  constructor(
    { addresses, classPath }: KafkaBrokers,
    private readonly pauseMs: number,
  ) {
    const args = [addresses, String(KEYS_PER_PRODUCER)];
    const java = this.start('java', [
      ...SHORT_LIVED_JAVA,
      '-Xmx256m',
      '-cp',
      classPath,
      `${FOLDER}/Clients.java`,
      ...args,
    ]);
    const python = this.start(PYTHON, [`${FOLDER}/producer.py`, ...args]);
    this.programs = [java, python];
    const producing = PRODUCERS.map((name) => this.produce(name, name === 'librdkafka' ? python : java));
    void Promise.all(producing).then(() => (this.isFinished = true));
  }

  acknowledged(key: string): readonly Write[] {
    return this.writes.get(key.split('-')[0])!;
  }

  consumed(topic: string, key: string): Consumed[] {
    const place = `${topic} ${key}`;
    if (!this.records.has(place)) this.records.set(place, []);
    return this.records.get(place)!;
  }

  /** Lets the producers end after their current writes. The consumer goes on. */
  finish(): void {
    this.isFinishing = true;
  }

  close(): void {
    this.finish();
    for (const program of this.programs) program.kill('SIGKILL');
  }

  private async produce(name: string, { stdin }: ChildProcessWithoutNullStreams): Promise<void> {
    for (let n = 1; !this.isFinishing; n++) {
      const timestamp = Date.now();
      stdin.write(`${name} ${n} ${timestamp}\n`);
      await new Promise<void>((resolve) => this.acknowledge.set(name, resolve));
      this.writes.get(name)!.push({ n, timestamp, delayMs: Date.now() - timestamp });
      await setTimeout(this.pauseMs);
    }
  }

  private start(command: string, args: readonly string[]): ChildProcessWithoutNullStreams {
    const program = spawn(command, args);
    let errors = '';
    program.stderr.on('data', (text) => (errors += text));
    program.stdin.on('error', () => undefined);
    program.on('close', () => (this.failure = `${command} has ended: ${errors}`));
    createInterface(program.stdout).on('line', (line) => {
      const [topic, key, partition, value] = line.split(' ');
      if (topic === 'acknowledged') this.acknowledge.get(key)!();
      else if (KEYS.includes(key))
        this.consumed(topic, key).push({ partition: Number(partition), value: JSON.parse(value) });
    });
    return program;
  }
}
