import { spawn, type ChildProcess } from 'node:child_process';
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { hasKafkaBroker, kafkaClassPath } from './kafka-brokers.js';

export const hasKafkaStreams =
  hasKafkaBroker && existsSync(join(homedir(), '.m2/repository/org/apache/kafka/kafka-streams/4.4.0'));

export const streamsClassPath = (folder: string): string =>
  kafkaClassPath(folder, join('test', 'bench', 'peers', 'kafka-streams.pom.xml'));

export interface WordCount {
  readonly classPath: string;
  readonly brokers: string;
  readonly stateFolder: string;
  /** The application's id. It reads the topic NAME-lines and writes NAME-counts. */
  readonly name: string;
  readonly settings: Readonly<Record<string, string | number>>;
  /** Options of Java's virtual machine. */
  readonly options?: readonly string[];
}

/** Starts an instance of the Kafka Streams application WordCount.java. It ends with this process at the latest. */
export const startWordCount = ({
  classPath,
  brokers,
  stateFolder,
  name,
  settings,
  options = [],
}: WordCount): ChildProcess => {
  const program = [join('test', 'e2e', 'kafka', 'clients', 'WordCount.java'), brokers, stateFolder, name];
  const pairs = Object.entries(settings).map(([setting, value]) => `${setting}=${value}`);
  const args = ['-Xmx512m', ...options, '-cp', classPath, ...program, ...pairs];
  const java = spawn('java', args, { stdio: ['pipe', 'ignore', 'pipe'] });
  // SLF4J announces at every start that nothing is logged.
  createInterface(java.stderr).on('line', (line) => {
    if (!line.startsWith('SLF4J')) process.stderr.write(`${line}\n`);
  });
  return java;
};
