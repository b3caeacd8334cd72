import 'reflect-metadata';
import type { DynamicModule, INestApplication, LoggerService } from '@nestjs/common';
import type { FastifyAdapter } from '@nestjs/platform-fastify';
import { StandaloneModule as Standalone, type StandaloneParts } from '#apps/standalone';
import { TidelineError } from '#kernel';
import { httpEdgeOf, loadOptions, openPlatform, listen } from '#platform';
import { withHookOrder } from './hook-order.js';

export { InjectView, ViewHandle } from '#apps/materializer';

/** A node that is embedded in a Nest application: its module, and the parts to create and start the application with. */
export interface NodeInApplication {
  /** The module that goes into the `imports` of your own. */
  readonly module: DynamicModule;
  /** The adapter that your controllers and the node's REST share: `NestFactory.create(AppModule, adapter, { logger })`. */
  readonly adapter: FastifyAdapter;
  readonly logger: LoggerService;
  /** Starts the application at the HTTP port and address of the options. */
  listen(app: INestApplication): Promise<void>;
}

/**
 * Embeds a complete node in a Nest application. Its providers read the node's views with `@InjectView`.
 * It needs `@nestjs/microservices` and `@nestjs/platform-fastify`.
 * To write, connect a `TidelineClient` after `listen`; `TidelineModule` would connect before the node's ports are open. The node serves
 * your `onModuleDestroy` and `beforeApplicationShutdown`, and has stopped by `onApplicationShutdown`.
 *
 *     const node = StandaloneModule.forRoot(['--data-dir', './data'], { views: [totals] });
 *     @Module({ imports: [node.module], providers: [OrderDesk] })
 *     class ShopModule {}
 *     await node.listen(await NestFactory.create(ShopModule, node.adapter, { logger: node.logger }));
 */
export class StandaloneModule {
  /**
   * `argv` holds options of `tideline start`, such as `['--data-dir', './data']`. The environment and tideline.yaml apply, too.
   * @throws TidelineError `bad-option`
   */
  static forRoot(argv: readonly string[] = [], parts: StandaloneParts = {}): NodeInApplication {
    const options = loadOptions({ app: 'standalone', argv, env: process.env });
    if (options.views !== null)
      throw new TidelineError('bad-option', 'views: an application gives the classes of its views to forRoot');
    const platform = openPlatform(options);
    const { adapter, filter } = httpEdgeOf(platform);
    return {
      module: withHookOrder(Standalone.forRoot(platform, parts), platform.module),
      adapter,
      logger: platform.logger,
      listen: (app) => listen(platform, app.useGlobalFilters(filter)),
    };
  }
}
