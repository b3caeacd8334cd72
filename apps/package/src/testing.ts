/** `tideline/testing`: a node in the process of a test, for Jest, Vitest and others. */
import 'reflect-metadata';
import { mkdtempSync, rmSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { NestFactory } from '@nestjs/core';
import type { NestFastifyApplication } from '@nestjs/platform-fastify';
import { Doors } from '#apps/gateway';
import { StandaloneModule } from '#apps/standalone';
import { TidelineClient } from '#client';
import { HealthRegistry, PlatformModule, TidelineLogger, createHttpEdge, loadOptions } from '#platform';
import type { ViewType } from '#views';

const READY_POLL_MS = 5;

/** A file system in memory, where Linux has one. */
const MEMORY_FOLDER = '/dev/shm';
/** Free space that the folder needs. Containers often have less in /dev/shm than a log requires. */
const MEMORY_BYTES_MIN = 1024 ** 3;

const parentFolder = (): string => {
  try {
    const { bavail, bsize } = statfsSync(MEMORY_FOLDER);
    return bavail * bsize >= MEMORY_BYTES_MIN ? MEMORY_FOLDER : tmpdir();
  } catch {
    return tmpdir();
  }
};

export interface TestNodeOptions {
  /** Topics beside `default`, as the option `topics` takes them, e.g. `orders:4` or `sessions+archive`. */
  readonly topics?: readonly string[];
  /** Projections: classes marked with `@View`. */
  readonly views?: readonly ViewType[];
  /** More options of `tideline start`, by their names there, e.g. `{ 'kafka-topics': 'orders' }`. */
  readonly options?: Readonly<Record<string, string>>;
}

/** A private node on free ports of this machine. Its data are deleted when it stops. */
export interface TestNode {
  readonly client: TidelineClient;
  /** REST: http://127.0.0.1:PORT */
  readonly url: string;
  /** The address that `TidelineClient.connect({ addresses: [address] })` takes. */
  readonly address: string;
  /** The port for clients of `Transport.TCP`. */
  readonly nestPort: number;
  readonly redisPort: number;
  stop(): Promise<void>;
}

/** Starts a node and resolves when it accepts requests. */
export const startTestNode = async ({
  topics = [],
  views = [],
  options: more = {},
}: TestNodeOptions = {}): Promise<TestNode> => {
  const directory = mkdtempSync(join(parentFolder(), 'tideline-test-'));
  const given = {
    'data-dir': directory,
    'base-port': '0',
    durability: 'os',
    'catalog-url': 'sqlite::memory:',
    'log-level': 'error',
    topics: ['default', ...topics].join(),
    ...more,
  };
  const argv = Object.entries(given).map(([name, value]) => `--${name}=${value}`);
  const options = loadOptions({ app: 'standalone', argv, env: {}, readFile: () => '' });
  const logger = new TidelineLogger({ ...options, fields: {} });
  PlatformModule.forRoot(options, { logger });
  const edge = createHttpEdge(options);
  const app = await NestFactory.create<NestFastifyApplication>(
    StandaloneModule.forRoot(options, logger, { views }),
    edge.adapter,
    { logger, abortOnError: false },
  );
  app.useGlobalFilters(edge.filter);
  const stop = async (): Promise<void> => {
    await app.close();
    rmSync(directory, { recursive: true, force: true });
  };
  try {
    await app.listen(0, '127.0.0.1');
    const url = await app.getUrl();
    const health = app.get(HealthRegistry, { strict: false });
    while ((await health.ready({ verbose: false })).status !== 200)
      await new Promise((resolve) => setTimeout(resolve, READY_POLL_MS));
    const doors = app.get(Doors, { strict: false });
    const address = `127.0.0.1:${doors.portOf('native')}`;
    const client = await TidelineClient.connect({ addresses: [address] });
    return {
      client,
      address,
      url,
      nestPort: doors.portOf('nest'),
      redisPort: doors.portOf('redis'),
      stop: async () => {
        await client.close();
        await stop();
      },
    };
  } catch (error) {
    await stop();
    throw error;
  }
};
