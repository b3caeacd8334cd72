import { isMainThread } from 'node:worker_threads';
import type { DynamicModule, Type, INestApplication } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import type { NestFastifyApplication } from '@nestjs/platform-fastify';
import { hideDatabaseUrlsInTitle, stopWhileStarting } from '#kernel';
import { limitBufferGarbage } from './buffer-garbage.js';
import type { HttpEdge } from './http/http-adapter.js';
import { TidelineLogger } from './logger.js';
import { isLoopback } from './options/address.js';
import type { AppName } from './options/option-table.js';
import { optionsHelp } from './options/options-help.js';
import { loadOptions, wantsHelp } from './options/options.js';
import { httpEdgeOf, openPlatform, type Platform } from './platform.js';
import { Metrics } from './metrics.js';
import { closeOnSignal, processErrorClaims, runMain } from './process-end.js';

export interface ServerApp {
  readonly app: AppName;
  /** The command that starts the server, for --help. */
  readonly usage: string;
  /** The arguments without the node binary and the script. */
  readonly argv: readonly string[];
  /** Returns the app's root module. It may throw to refuse the start. */
  readonly module: (platform: Platform) => DynamicModule | Promise<DynamicModule>;
  /** Called once everything listens, to print the addresses. */
  readonly started?: (platform: Platform) => void;
}

/** Creates the Nest application of a root module, which does not listen yet. */
export const createApp = async (
  platform: Platform,
  root: DynamicModule | Type,
  edge: HttpEdge = httpEdgeOf(platform),
): Promise<NestFastifyApplication> => {
  // Without `abortOnError: false`, Nest prints a failed start itself and exits.
  const app = await NestFactory.create<NestFastifyApplication>(root, edge.adapter, {
    logger: platform.logger,
    abortOnError: false,
  });
  return app.useGlobalFilters(edge.filter);
};

/** Starts the application at the HTTP port of the options. A stop that comes meanwhile waits for the start. */
export const listen = async ({ options, stop }: Platform, app: INestApplication): Promise<void> => {
  // If `listen` itself initialized the application, a stop meanwhile would make it wait for that stop, and then fail.
  const listening = app.init().then(() => app.listen(options.httpPort, options.bind));
  stop.at('start', () => listening.catch(() => undefined));
  await listening;
};

/**
 * Runs a server process: reads the options, creates the app and its HTTP server, and stops on signals. A failed start is printed as one
 * message and exits with 1, or with 2 for bad options.
 */
export const runServer = (server: ServerApp): Promise<void> =>
  runMain(async (logTo) => {
    stopWhileStarting();
    hideDatabaseUrlsInTitle();
    const { app: name, argv } = server;
    if (wantsHelp(argv)) {
      process.stdout.write(optionsHelp(name, server.usage, { all: argv.includes('--all') }));
      return;
    }
    const options = loadOptions({ app: name, argv, env: process.env });
    // Other users of the machine get no access to the files of this process. For a node in a thread, bin/tideline.cjs sets the mask.
    if (isMainThread) process.umask(process.umask() | 0o007);
    const logger = new TidelineLogger({ ...options, fields: { app: name } });
    logTo(logger);
    if (options.insecure && !isLoopback(options.bind)) {
      logger.warn(`--insecure: whoever reaches ${options.bind} may read, change and delete everything in this cluster`);
    }
    limitBufferGarbage();
    const metrics = new Metrics({ process: true, labels: { region: options.region } });
    const platform = openPlatform(options, { logger, metrics, errorClaims: processErrorClaims });
    const app = await createApp(platform, await server.module(platform));
    closeOnSignal(app, {
      timeoutMs: options.shutdownTimeoutMs,
      stop: platform.stop,
      say: (message) => logger.log(message),
    });
    try {
      await listen(platform, app);
    } catch (error) {
      await app.close().catch(() => undefined);
      throw error;
    }
    server.started?.(platform);
  });
