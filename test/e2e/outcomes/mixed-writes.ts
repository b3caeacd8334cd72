import { ClientTCP } from '@nestjs/microservices';
import { Kafka, Partitioners, logLevel } from 'kafkajs';
import { firstValueFrom } from 'rxjs';
import type { TidelineClient } from '#client';
import { SeededRng, randomBelow } from '#kernel';
import type { LaunchedProcess } from '../../../apps/cli/src/cluster-launcher.js';
import { GrpcClient } from '../grpc/grpc-client.js';
import { RespClient } from '../../support/resp-client.js';

export const TOPIC = 'default';
/** The keys whose entries follow from plain records. Keys that begin with `command` are also written by commands. */
export const KEYS = ['a', 'b', 'c', 'd'];
export const PORT_OF = { nest: 2, redis: 3, grpc: 4, kafka: 5 } as const;

/** A separate gateway has neither a Kafka port nor consumer groups. */
export const isStandalone = ({ app }: LaunchedProcess): boolean => app === 'standalone';

export const kafkaAt = ({ basePort }: LaunchedProcess): Kafka =>
  new Kafka({
    brokers: [`127.0.0.1:${basePort + PORT_OF.kafka}`],
    logLevel: logLevel.NOTHING,
    connectionTimeout: 20_000,
  });

/** Resolves with whether the write was accepted. An error other than a failed condition rejects. */
const isAccepted = (write: Promise<unknown>): Promise<boolean> =>
  write.then(
    () => true,
    (error: { readonly code?: unknown; readonly metadata?: { get(name: string): unknown[] } }) => {
      if (String(error.metadata?.get('tideline-code') ?? error.code) === 'condition-failed') return false;
      throw error;
    },
  );

/** Writes a seeded mix through every door, and remembers what it was told. No value is written twice. */
export class MixedWrites {
  readonly accepted = new Set<string>();
  readonly rejected = new Set<string>();
  private readonly rng = new SeededRng(35);
  private count = 0;

  constructor(private readonly client: TidelineClient) {}

  private note(value: string, wasAccepted: boolean): void {
    (wasAccepted ? this.accepted : this.rejected).add(value);
  }

  /** Makes each kind of write `rounds` times. The writes of a round are concurrent, so that they share batches. */
  async write(node: LaunchedProcess, rounds: number): Promise<void> {
    const { client } = this;
    const nest = new ClientTCP({ host: '127.0.0.1', port: node.basePort + PORT_OF.nest });
    const grpc = new GrpcClient(node.basePort + PORT_OF.grpc);
    const [redis, scripts] = await Promise.all([1, 2].map(() => RespClient.connect(node.basePort + PORT_OF.redis)));
    const producer = kafkaAt(node).producer({ createPartitioner: Partitioners.DefaultPartitioner });
    if (isStandalone(node)) await producer.connect();
    const rest = async (path: string, init: RequestInit): Promise<boolean> => {
      const response = await fetch(`${node.url}/v1/views/${TOPIC}/${path}`, init);
      if (!response.ok && response.status !== 412) throw new Error(await response.text());
      return response.ok;
    };
    const kinds: readonly ((key: string, value: string, exists: boolean) => Promise<boolean | null>)[] = [
      (key, value) => isAccepted(client.set(TOPIC, key, value)),
      (key) => client.del(TOPIC, key).then(() => null),
      (key, value, exists) => isAccepted(client.set(TOPIC, key, value, conditionOf(exists))),
      (key) => isAccepted(client.del(TOPIC, key, { ifPresent: true })).then(() => null),
      (key, value, exists) => {
        const conditions = [{ key: this.key(), ...conditionOf(exists) }];
        return isAccepted(client.transaction(TOPIC, { conditions, commands: [{ key, type: 'paid', value }] }));
      },
      (key, body, exists) =>
        rest(`entries/${key}`, { method: 'PUT', body, headers: { [exists ? 'if-match' : 'if-none-match']: '*' } }),
      (key) => rest(`entries/${key}`, { method: 'DELETE', headers: { 'if-match': '"1"' } }).then(() => null),
      (key, value, exists) =>
        rest('transactions', {
          method: 'POST',
          headers: { 'content-type': 'application/json', 'idempotency-key': value },
          body: JSON.stringify({ conditions: [{ key, ...tagOf(exists) }], commands: [{ key: this.key(), value }] }),
        }),
      (key, value, exists) => {
        const transaction = { conditions: [{ key, ...tagOf(exists) }], commands: [{ key, value }] };
        return isAccepted(firstValueFrom(nest.send({ cmd: 'transaction' }, transaction)));
      },
      (key, value) => isAccepted(grpc.call('Put', { key, value: Buffer.from(value), ifNoneMatch: '*' })),
      async (key, value) =>
        isStandalone(node) ? isAccepted(producer.send({ topic: TOPIC, messages: [{ key, value }] })) : null,
      (_key, value, exists) => this.watchedSet(redis, [value], exists),
      async (_key, value, exists) => {
        const script = "if ARGV[2] == 'false' then error('no') end return redis.call('append', KEYS[1], ARGV[1])";
        return !((await scripts.ask(['EVAL', script, '1', 'command-script', value, String(exists)])) instanceof Error);
      },
    ];
    try {
      for (let round = 0; round < rounds; round++) {
        await Promise.all(
          kinds.map(async (kind) => {
            const value = `<${this.count++}>`;
            const wasAccepted = await kind(this.key(), value, randomBelow(this.rng, 2) === 0);
            if (wasAccepted !== null) this.note(value, wasAccepted);
          }),
        );
      }
    } finally {
      for (const each of [nest, grpc, redis, scripts]) each.close();
      await producer.disconnect();
    }
  }

  /** Writes two transactions that are too long for one batch. The first is rejected. */
  async writeLong(node: LaunchedProcess): Promise<void> {
    const redis = await RespClient.connect(node.basePort + PORT_OF.redis);
    for (const holds of [false, true]) {
      const values = Array.from({ length: 18 }, () => `<${this.count++}>`);
      const wasAccepted = await this.watchedSet(
        redis,
        values.map((value) => value.padEnd(1_000_000, '.')),
        holds,
      );
      for (const value of values) this.note(value, wasAccepted);
    }
    redis.close();
  }

  /** Runs a Redis transaction under WATCH. Unless it `holds`, the watched key changes in between. */
  private async watchedSet(redis: RespClient, values: readonly string[], holds: boolean): Promise<boolean> {
    await redis.ask(['WATCH', 'command-watched']);
    if (!holds) await this.client.set(TOPIC, 'command-watched', 'changed');
    await redis.ask(['MULTI']);
    for (const value of values) await redis.ask(['SET', 'command-set', value]);
    const reply = await redis.ask(['EXEC']);
    if (reply instanceof Error) throw reply;
    return reply !== null;
  }

  private key(): string {
    return KEYS[randomBelow(this.rng, KEYS.length)];
  }
}

const conditionOf = (exists: boolean) => (exists ? { ifPresent: true } : { ifAbsent: true });
const tagOf = (exists: boolean) => (exists ? { ifMatch: '*' } : { ifNoneMatch: '*' });
