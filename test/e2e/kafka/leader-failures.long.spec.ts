import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { startRealCluster } from '../../support/real-cluster.js';
import { hasJava, javaArguments } from './java.js';

const TOPIC = 'numbers';
const KAFKA_PORT_OFFSET = 5;
const NUMBERS = 6_000;
const PER_SECOND = 1_000;
/** After each this many acknowledgements the leader is killed or frozen, in turn. */
const FAILURES_EVERY = 2_000;
const FROZEN_MS = 4_000;

(hasJava ? test : test.skip)(
  'records acknowledged to a Java producer are stored once and in order while leaders are killed and frozen',
  async () => {
    const cluster = await startRealCluster({ killable: 'all', topics: TOPIC });
    const { launcher } = cluster;
    try {
      const brokers = launcher.gateways.map(({ basePort }) => `127.0.0.1:${basePort + KAFKA_PORT_OFFSET}`);
      const java = spawn('java', javaArguments('Numbers.java', brokers.join(','), TOPIC, NUMBERS, PER_SECOND), {
        stdio: ['ignore', 'pipe', 'ignore'],
      });
      const ended = once(java, 'close');
      const acknowledged: string[] = [];
      let failures = Promise.resolve();
      const failLeader = async (isFrozen: boolean): Promise<void> => {
        const leader = await cluster.leader(TOPIC);
        if (isFrozen) {
          leader.kill('SIGSTOP');
          await new Promise((resolve) => setTimeout(resolve, FROZEN_MS));
          leader.kill('SIGCONT');
        } else {
          await leader.stop('SIGKILL');
          leader.start();
        }
        await launcher.ready();
      };
      for await (const line of createInterface(java.stdout)) {
        acknowledged.push(line);
        if (acknowledged.length % FAILURES_EVERY === 0 && acknowledged.length < NUMBERS) {
          const isFrozen = (acknowledged.length / FAILURES_EVERY) % 2 === 0;
          failures = failures.then(() => failLeader(isFrozen));
        }
      }
      await Promise.all([ended, failures]);
      const numbers = Array.from({ length: NUMBERS }, (_, number) => String(number));
      expect(acknowledged.filter((line) => line.startsWith('failed'))).toEqual([]);
      expect(new Set(acknowledged)).toEqual(new Set(numbers));
      expect(await valuesOf(cluster.addresses)).toEqual(numbers);
    } finally {
      await cluster.stop();
    }
  },
);

const valuesOf = async (addresses: readonly string[]): Promise<string[]> => {
  const client = await TidelineClient.connect({ addresses });
  try {
    const values: string[] = [];
    for await (const { value } of client.tail(TOPIC, { from: 'earliest' })) {
      values.push(String(value));
      if (values.length >= NUMBERS) break;
    }
    return values;
  } finally {
    await client.close();
  }
};
