/** `tideline/testing`: a node in the process of a test, for Jest, Vitest and others. */
import 'reflect-metadata';
import { mkdtempSync, rmSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { INestApplication } from '@nestjs/common';
import { Doors } from '#apps/gateway';
import { TopicCreation, ViewHost } from '#apps/materializer';
import { StandaloneModule } from '#apps/standalone';
import { TidelineClient, type TidelineClientOptions } from '#client';
import {
  DURATION_MS_MAX,
  DURATION_SYNTAX,
  TidelineError,
  parseDurationMs,
  pause,
  systemScheduler,
  type Clock,
} from '#kernel';
import { createApp, loadOptions, openPlatform } from '#platform';
import { isDeclaredTopic, unknownFieldProblems } from '#views';
import { TestClock } from './test-clock.js';
import { TestWaits } from './test-waits.js';

/** A shorter advance is waited out: a node takes so small a jump for a drift, and corrects it gradually. */
const JUMP_MS_MIN = 1_100;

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
  /** Views and declared topics. Other values are skipped, so the list may be `Object.values(views)` of a module. */
  readonly views?: readonly unknown[];
  /** More options of `tideline start`, by their names there, e.g. `{ 'kafka-topics': 'orders' }`. */
  readonly options?: Readonly<Record<string, string>>;
  /** The option `operators` of the node's `client`. Give it your application's, so that tests refuse the same queries. Default `plain`. */
  readonly operators?: TidelineClientOptions['operators'];
  /**
   * Gets the warnings about queries, each once: no index serves a query, the rows of a view without a schema lack its field, or
   * a topic's `by`, `unique` or `belongsTo` names a field that its schema lacks, or a constraint names a list. By default they go to `console.warn`.
   * To fail a test run on them, collect them, and expect none at its end.
   */
  readonly onQueryWarning?: (text: string) => void;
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
  readonly kafkaPort: number;
  readonly grpcPort: number;
  /** The node's clock. Other clients take it as their option `clock`, so that their records' timestamps follow `advance`. */
  readonly clock: Clock;
  /**
   * Puts the clock forward by ms or by a duration such as `30m`. Resolves when the entries that expire meanwhile are removed, and have
   * reached the topic of `expiredTo`, and when the timers of streams have sent their records. Idempotency keys age too. The application's timers and `Date` do not
   * move, nor does the time of an external Kafka.
   */
  advance(duration: number | string): Promise<void>;
  /** Resolves when a consumer group has committed all records of its partitions. After `timeoutMs`, 30,000 by default, it rejects. */
  caughtUp(group: string, options?: { readonly timeoutMs?: number }): Promise<void>;
  /** Resolves when the streams, and the views with `publishTo`, have appended what follows from all writes so far. */
  drained(): Promise<void>;
  /** Closes `client`, stops the node and deletes its data. With the option `postgres`, it also drops its slot and its publication, if the database answers. */
  stop(): Promise<void>;
}

const durationMsOf = (duration: number | string): number => {
  const ms = typeof duration === 'string' ? parseDurationMs(duration) : duration;
  if (ms !== undefined && Number.isInteger(ms) && ms >= 0 && ms <= DURATION_MS_MAX) return ms;
  throw new TidelineError('bad-request', `advance takes a whole number of ms, or ${DURATION_SYNTAX}; not ${duration}`);
};

// oxlint-disable-next-line no-console -- Test runners show the console beside the test that has written to it.
const printWarning = (text: string): void => console.warn(`tideline: ${text}`);

/** Starts a node and resolves when it accepts requests. Errors: `bad-option`, also for a view that cannot be hosted · `timeout` */
export const startTestNode = async ({
  topics = [],
  views = [],
  options: more = {},
  operators = 'plain',
  onQueryWarning = printWarning,
}: TestNodeOptions = {}): Promise<TestNode> => {
  if ('tls-cert' in more)
    throw new TidelineError('bad-option', 'tls-cert: a test node listens on this machine only, and has no TLS');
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
  const clock = new TestClock();
  let app: INestApplication | undefined;
  const stop = async (): Promise<void> => {
    // A data directory that the caller has given stays, and a later node on it needs the slot.
    if (given['data-dir'] === directory) await app?.get(ViewHost, { strict: false }).intake?.discard();
    await app?.close();
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  };
  try {
    const options = loadOptions({ app: 'standalone', argv, env: {}, readFile: () => '' });
    const platform = openPlatform(options, { clock });
    app = await createApp(platform, StandaloneModule.forRoot(platform, { views }));
    app.get(ViewHost, { strict: false }).hints.warn = onQueryWarning;
    app.get(TopicCreation, { strict: false }).isTestNode = true;
    for (const declared of views.filter(isDeclaredTopic))
      for (const problem of unknownFieldProblems(declared)) onQueryWarning(`topic ${declared.name}: ${problem}`);
    await app.listen(0, '127.0.0.1');
    const url = await app.getUrl();
    const waits = new TestWaits(app);
    await waits.ready(options.topics);
    const doors = app.get(Doors, { strict: false });
    const address = `127.0.0.1:${doors.portOf('native')}`;
    const client = await TidelineClient.connect({ addresses: [address], clock, operators });
    return {
      client,
      address,
      url,
      nestPort: doors.portOf('nest'),
      redisPort: doors.portOf('redis'),
      kafkaPort: doors.portOf('kafka'),
      grpcPort: doors.portOf('grpc'),
      clock,
      advance: async (duration) => {
        const ms = durationMsOf(duration);
        if (ms < JUMP_MS_MIN) await pause(systemScheduler, ms);
        else clock.jump(ms);
        await waits.logTime(clock.wallMs());
      },
      drained: () => waits.streamsDrained(),
      caughtUp: (group, { timeoutMs } = {}) => waits.groupCaughtUp(group, timeoutMs),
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
