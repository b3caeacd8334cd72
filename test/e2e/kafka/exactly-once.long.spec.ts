import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect } from '@jest/globals';
import { TidelineClient } from '#client';
import { startRealCluster } from '../../support/real-cluster.js';
import { untilTrue } from '../../support/until-true.js';
import { hasKafkaStreams, startWordCount, streamsClassPath } from '../../support/word-count.js';
import { testIf } from './programs.js';
import { connectToCoordinator } from './transaction-requests.js';

/** In each round an application is killed, and then a node: in turn the coordinator and another one. */
const ROUNDS = Number(process.env['TIDELINE_TEST_STREAMS_ROUNDS'] ?? 1);
const KAFKA_PORT_OFFSET = 5;
const WORDS = 50;
const WORDS_PER_LINE = 10;
const LINES_PER_APPEND = 4;
/** Lines are written while fewer words than this are uncounted, so the applications always have work and are never far behind. */
const BACKLOG_WORDS = 2_000;
const RECOVERY_MS = 90_000;
const SETTINGS = {
  'processing.guarantee': 'exactly_once_v2',
  'consumer.session.timeout.ms': 3_000,
  'consumer.heartbeat.interval.ms': 500,
  'producer.transaction.timeout.ms': 5_000,
};

/** Writes lines, and follows their words' counts. */
class Words {
  readonly written = new Map<string, number>();
  readonly counted = new Map<string, number>();
  /** The counts that do not follow their predecessors. */
  readonly wrong: string[] = [];
  writtenInAll = 0;
  countedInAll = 0;

  constructor(private readonly client: TidelineClient) {}

  async write(): Promise<void> {
    if (this.writtenInAll - this.countedInAll >= BACKLOG_WORDS) return;
    const nextWord = (): string => {
      const word = `w${(this.writtenInAll++ * 7) % WORDS}`;
      this.written.set(word, (this.written.get(word) ?? 0) + 1);
      return word;
    };
    const lines = Array.from({ length: LINES_PER_APPEND }, (_, line) => ({
      key: String(this.writtenInAll + line),
      value: Array.from({ length: WORDS_PER_LINE }, nextWord).join(' '),
    }));
    await this.client.append('words-lines', lines);
  }

  async follow(signal: AbortSignal): Promise<void> {
    for await (const { key, value } of this.client.tail('words-counts', { from: 'earliest', signal })) {
      const [word, count] = [String(key), Number(String(value))];
      const before = this.counted.get(word) ?? 0;
      if (count !== before + 1) this.wrong.push(`${word}: ${count} after ${before}`);
      this.counted.set(word, count);
      this.countedInAll++;
    }
  }

  /** Goes on writing until every word has been counted as often as it has been written by now, and once more. */
  async untilCaughtUp(what: string): Promise<void> {
    const before = new Map(this.written);
    const hasPassed = async (): Promise<boolean> => {
      await this.write();
      return this.counted.size === WORDS && [...before].every(([word, count]) => this.counted.get(word)! > count);
    };
    await untilTrue(`counts after ${what}`, hasPassed, RECOVERY_MS);
  }
}

const kill = async (application: ChildProcess): Promise<void> => {
  if (application.kill('SIGKILL')) await once(application, 'exit');
};

testIf(hasKafkaStreams)(
  'Kafka Streams with exactly_once_v2 counts every word once while applications and nodes are killed',
  async () => {
    const cluster = await startRealCluster({ killable: 'all', topics: 'words-lines:2,words-counts:2' });
    const { launcher, directory } = cluster;
    const ports = launcher.gateways.map(({ basePort }) => basePort + KAFKA_PORT_OFFSET);
    const brokers = ports.map((port) => `127.0.0.1:${port}`).join();
    const shared = { classPath: streamsClassPath(directory), brokers, name: 'words', settings: SETTINGS };
    const start = (state: string): ChildProcess =>
      startWordCount({ ...shared, stateFolder: join(directory, state), options: ['-XX:TieredStopAtLevel=1'] });
    const applications = [start('state-0'), start('state-1')];
    const client = await TidelineClient.connect({ addresses: cluster.addresses, timeoutMs: RECOVERY_MS });
    const words = new Words(client);
    const ending = new AbortController();
    const following = words.follow(ending.signal);
    try {
      await words.untilCaughtUp('the start');
      for (let round = 0; round < ROUNDS; round++) {
        await words.write();
        const turn = round % 2;
        await kill(applications[turn]);
        // The same folder gives the same transactional id, which fences the old one. With a new folder, the open transaction times out.
        applications[turn] = start(turn === 0 ? 'state-0' : `state-${round + 1}`);
        await words.untilCaughtUp('the death of an application');

        const coordinator = await connectToCoordinator(ports[0]);
        const node = launcher.gateways[(ports.indexOf(coordinator.socket.remotePort!) + turn) % ports.length];
        coordinator.close();
        await words.write();
        await node.stop('SIGKILL');
        await words.untilCaughtUp('the death of a node');
        node.start();
        await launcher.ready();
      }
      await untilTrue('the last counts', async () => words.countedInAll >= words.writtenInAll, RECOVERY_MS);
      expect(words.wrong).toEqual([]);
      expect(words.counted).toEqual(words.written);
      expect(applications.map(({ exitCode }) => exitCode)).toEqual([null, null]);
    } finally {
      ending.abort();
      await Promise.all([following, ...applications.map(kill)]);
      await client.close();
      await cluster.stop();
    }
  },
);
