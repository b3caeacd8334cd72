import { Metadata } from '@grpc/grpc-js';
import { ClientTCP } from '@nestjs/microservices';
import { firstValueFrom } from 'rxjs';
import type { Transacted } from '#api';
import { partitionOf } from '#kernel';
import type { TestNode } from '../../../apps/package/src/testing.js';
import { GrpcClient, failureOf, type Answer } from '../grpc/grpc-client.js';

export interface Command {
  readonly topic: string;
  readonly key?: string;
  readonly value?: string | null;
  readonly type?: string;
  readonly ttlMs?: number;
  readonly op?: { readonly name: string; readonly args: readonly string[] };
}

/** The body of `POST /v1/transactions`, with the idempotency key. */
export interface Body {
  readonly conditions?: readonly { topic: string; key: string; ifMatch?: string; ifNoneMatch?: string }[];
  readonly commands?: readonly Command[];
  readonly consumed?: { group: string; topic: string; partition: number; offset: number };
  readonly idempotencyKey?: string;
  readonly allOrNothing?: boolean;
}

export interface Login {
  readonly user: string;
  readonly password: string;
}

/** Sends a transaction through one door. It rejects with an object that has `code`, `outcome`, `message` and `details`. */
export type Door = (
  node: Pick<TestNode, 'url' | 'nestPort' | 'grpcPort'>,
  body: Body,
  login?: Login,
) => Promise<Transacted>;

export const basic = ({ user, password }: Login): string =>
  `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`;

export const rest = async (
  { url }: { readonly url: string },
  { idempotencyKey, ...body }: Body,
  login?: Login,
): Promise<Transacted> => {
  const headers = {
    'content-type': 'application/json',
    ...(idempotencyKey && { 'idempotency-key': idempotencyKey }),
    ...(login && { authorization: basic(login) }),
  };
  const response = await fetch(`${url}/v1/transactions`, { method: 'POST', headers, body: JSON.stringify(body) });
  const answer = (await response.json()) as Transacted & { readonly detail: string };
  if (response.ok) return answer;
  throw Object.assign(new Error(answer.detail), answer);
};

const nestTcp: Door = async ({ nestPort }, body, login) => {
  const client = new ClientTCP({ host: '127.0.0.1', port: nestPort });
  try {
    if (login) await firstValueFrom(client.send({ cmd: 'login' }, login));
    return await firstValueFrom(client.send<Transacted>({ cmd: 'transact' }, body));
  } finally {
    client.close();
  }
};

const grpc: Door = async ({ grpcPort }, { conditions = [], commands = [], ...others }, login) => {
  const metadata = new Metadata();
  if (login) metadata.set('authorization', basic(login));
  const client = new GrpcClient(grpcPort, metadata);
  const request = {
    ...others,
    conditions: conditions.map(({ topic, ...condition }) => ({ topic, condition })),
    commands: commands.map(({ topic, value, ...record }) => ({
      topic,
      record: { ...record, tombstone: value === null, ...(value && { value: Buffer.from(value) }) },
    })),
  };
  const { skipped = false, results = [] } = await client
    .call('Transact', request)
    .catch((error) => Promise.reject(failureOf(error)))
    .finally(() => client.close());
  const resultOf = ({ outcome: { ok = false, result, ...failure }, ...place }: Answer) => ({
    partition: 0,
    ...place,
    ok,
    ...failure,
    ...(result && { result: Object.values(result)[0] }),
  });
  return { skipped, results: results.map(resultOf) };
};

export const DOORS: readonly (readonly [string, Door])[] = [
  ['REST', rest],
  ['Nest TCP', nestTcp],
  ['gRPC', grpc],
];

let keySets = 0;

/** Returns a new key for each partition of a topic that has so many. */
export const keysApart = (partitions: number): string[] => {
  const prefix = `k${++keySets}`;
  return Array.from({ length: partitions }, (_, partition) => {
    for (let i = 0; ; i++)
      if (partitionOf(Buffer.from(`${prefix}-${i}`), partitions) === partition) return `${prefix}-${i}`;
  });
};
