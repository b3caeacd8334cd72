import type { DynamicModule } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { stopWhileStarting } from '#kernel';
import { createHttpEdge } from './http/http-adapter.js';
import { TidelineLogger } from './logger.js';
import { isLoopback } from './options/address.js';
import type { AppName } from './options/option-table.js';
import { optionsHelp } from './options/options-help.js';
import { loadOptions, wantsHelp, type TidelineOptions } from './options/options.js';
import { PlatformModule } from './platform-module.js';
import { Metrics } from './metrics.js';
import { peerTlsOf, tlsOf } from './tls-files.js';
import { closeOnSignal, runMain } from './process-end.js';

export interface ServerApp {
  readonly app: AppName;
  /** The command that starts the server, for --help. */
  readonly usage: string;
  /** The arguments without the node binary and the script. */
  readonly argv: readonly string[];
  /** Returns the app's root module. It may throw to refuse the start. */
  readonly module: (options: TidelineOptions, logger: TidelineLogger) => DynamicModule | Promise<DynamicModule>;
  /** Called once everything listens, to print the addresses. */
  readonly started?: (options: TidelineOptions, logger: TidelineLogger) => void;
}

/**
 * Runs a server process: reads the options, creates the app and its HTTP server, and stops on signals. A failed start is printed as one
 * message and exits with 1, or with 2 for bad options.
 */
export const runServer = (server: ServerApp): Promise<void> =>
  runMain(async () => {
    stopWhileStarting();
    const { app: name, argv } = server;
    if (wantsHelp(argv)) {
      process.stdout.write(optionsHelp(name, server.usage));
      return;
    }
    const options = loadOptions({ app: name, argv, env: process.env });
    // Other users of the machine get no access to the files of this process.
    process.umask(process.umask() | 0o007);
    const logger = new TidelineLogger({ ...options, fields: { app: name } });
    if (options.insecure && !isLoopback(options.bind)) {
      logger.warn(`--insecure: whoever reaches ${options.bind} may read, change and delete everything in this cluster`);
    }
    const metrics = new Metrics({ process: true, labels: { region: options.region } });
    PlatformModule.forRoot(options, { logger, metrics });
    const tls = tlsOf(options, (message) => logger.log(message));
    // Mistakes in the files of TLS are reported before anything starts.
    peerTlsOf(options);
    const edge = createHttpEdge(options, tls);
    const app = await NestFactory.create(await server.module(options, logger), edge.adapter, {
      logger,
      abortOnError: false,
    });
    app.useGlobalFilters(edge.filter);
    closeOnSignal(app, {
      timeoutMs: options.shutdownTimeoutMs,
      drain: edge.drain,
      say: (message) => logger.log(message),
    });
    try {
      await app.listen(options.httpPort, options.bind);
    } catch (error) {
      await app.close().catch(() => undefined);
      throw error;
    }
    server.started?.(options, logger);
  });
