import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ClientTCP } from '@nestjs/microservices';
import { firstValueFrom } from 'rxjs';
import type { TailRecord, TidelineClient } from '#client';
import type { LaunchedProcess } from '../../../apps/cli/src/cluster-launcher.js';
import { GrpcClient } from '../grpc/grpc-client.js';
import { KEYS, PORT_OF, TOPIC, isStandalone, kafkaAt } from './mixed-writes.js';

/** A change of one of KEYS as a reader got it: `key=value`, or `key=null` for a deletion. */
export type Change = string;
/** The key of the last record. */
export const END = 'end';

interface Shown {
  readonly key?: unknown;
  readonly value?: unknown;
  readonly outcome?: string;
  readonly op?: unknown;
}

const changesOf = (records: readonly Shown[]): Change[] =>
  records.filter(({ key }) => KEYS.includes(String(key))).map(({ key, value }) => `${key}=${value ?? null}`);

export const cli = async (node: LaunchedProcess, ...args: string[]): Promise<string> => {
  const env = { ...process.env, TIDELINE_ADDRESS: node.nativeAddress, TIDELINE_HTTP: node.httpAddress };
  const program = ['apps/cli/bin/tideline.cjs', '--timeout', '60s', ...args];
  return (await promisify(execFile)(process.execPath, program, { env, maxBuffer: 2 ** 28 })).stdout;
};

export const getJson = async <Answer>(node: LaunchedProcess, path: string): Promise<Answer> => {
  const response = await fetch(`${node.url}/v1/${path}`);
  if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
  return (await response.json()) as Answer;
};

/** Returns the records of a tail up to the one at the offset. */
export const tailUntil = async (client: TidelineClient, last: number, raw = false): Promise<TailRecord[]> => {
  const records: TailRecord[] = [];
  for await (const record of client.tail(TOPIC, { from: 'earliest', raw })) {
    records.push(record);
    if (record.offset === last) break;
  }
  return records;
};

const paged = async (last: number, page: (from: number) => Promise<unknown>): Promise<Shown[]> => {
  const all: Shown[] = [];
  for (let from = 0; from <= last;) {
    const { records, nextOffset } = (await page(from)) as { records?: Shown[]; nextOffset: number };
    all.push(...(records ?? []));
    from = nextOffset;
  }
  return all;
};

const newestFirst = async <Page extends { readonly cursor: string | null }>(node: LaunchedProcess, path: string) => {
  const pages: Page[] = [await getJson<Page>(node, path)];
  while (pages.at(-1)!.cursor !== null) pages.push(await getJson<Page>(node, `${path}&cursor=${pages.at(-1)!.cursor}`));
  return pages;
};

const linesOf = (text: string): Shown[] =>
  text
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as Shown);

const consumeKafka = async (node: LaunchedProcess, groupId: string, last: number): Promise<Shown[]> => {
  const records: Shown[] = [];
  const consumer = kafkaAt(node).consumer({ groupId, maxWaitTimeInMs: 100 });
  await consumer.subscribe({ topic: TOPIC, fromBeginning: true });
  await new Promise<void>((resolve, reject) => {
    consumer
      .run({
        eachMessage: async ({ message }) => {
          records.push(message);
          // Kafka's offsets are those of the log.
          if (Number(message.offset) === last) resolve();
        },
      })
      .catch(reject);
  });
  await consumer.disconnect();
  return records;
};

/** Reads the log up to the record at `last` with every kind of reader, and returns the changes that each one got. */
export const readEverywhere = async (
  {
    node,
    client,
    folder,
  }: { readonly node: LaunchedProcess; readonly client: TidelineClient; readonly folder: string },
  last: number,
): Promise<Record<string, Change[]>> => {
  const nest = new ClientTCP({ host: '127.0.0.1', port: node.basePort + PORT_OF.nest });
  const grpc = new GrpcClient(node.basePort + PORT_OF.grpc);
  const records = (query: string) => (from: number) => getJson(node, `topics/${TOPIC}/records?from=${from}&${query}`);
  const readers: Record<string, () => Promise<readonly Shown[]>> = {
    tail: () => tailUntil(client, last),
    fetch: () => paged(last, (from) => client.fetch(TOPIC, { from, maxBytes: 1 })),
    rest: () => paged(last, records('limit=7')),
    raw: async () =>
      (await paged(last, records('limit=1000&raw=true'))).filter(
        ({ op, outcome }) => (outcome ?? (op ? 'guard' : 'applied')) === 'applied',
      ),
    nest: () => paged(last, (from) => firstValueFrom(nest.send({ cmd: 'fetch' }, { topic: TOPIC, from }))),
    grpc: async () =>
      (await paged(last, (from) => grpc.call('Read', { from: String(from) }))).map(({ key, value }) => ({
        key,
        value: String(value ?? '') || null,
      })),
    search: async () => {
      const path = `topics/${TOPIC}/search?limit=50`;
      const pages = await newestFirst<{ records: Shown[]; cursor: string | null }>(node, path);
      return pages.flatMap((page) => page.records).reverse();
    },
    consume: async () => {
      const got: Shown[] = [];
      const stop = new AbortController();
      await client.consume(TOPIC, { group: `sdk-${last}`, signal: stop.signal }, (record) => {
        if (record.op === undefined) got.push(record);
        if (record.offset === last) stop.abort();
      });
      return got;
    },
    kafka: () => consumeKafka(node, `kafka-${last}`, last),
    export: async () => {
      const file = join(folder, 'log.jsonl');
      await cli(node, 'export', TOPIC, file, '--log');
      return linesOf(readFileSync(file, 'utf8')).filter(({ op }) => op === undefined);
    },
  };
  if (!isStandalone(node)) for (const name of ['consume', 'kafka']) delete readers[name];
  try {
    const read = Object.entries(readers).map(async ([name, reader]) => [name, changesOf(await reader())] as const);
    return Object.fromEntries(await Promise.all(read));
  } finally {
    nest.close();
    grpc.close();
  }
};

/** Returns the changes in a key's history, oldest first. A deletion that found no entry is one, too; a failed condition is none. */
export const historyOf = async (node: LaunchedProcess, key: string): Promise<Change[]> => {
  type Page = { versions: { change: string; command?: string; value?: string }[]; cursor: string | null };
  const pages = await newestFirst<Page>(node, `views/${TOPIC}/entries/${key}/history?limit=100`);
  return pages
    .flatMap(({ versions }) => versions)
    .filter(({ change, command }) => change !== 'none' || command === undefined)
    .map(({ change, value }) => `${key}=${change === 'unknown' ? change : (value ?? null)}`)
    .reverse();
};
