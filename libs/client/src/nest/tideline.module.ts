import {
  Inject,
  Module,
  type DynamicModule,
  type FactoryProvider,
  type ModuleMetadata,
  type OnApplicationShutdown,
} from '@nestjs/common';
import type { TidelineClientOptions } from '../client-options.js';
import { TidelineClient } from '../tideline-client.js';
import { TidelineLastModule } from './outermost-modules.js';
import { RecordConsumers } from './record-consumers.js';

const CLIENT_OPTIONS = Symbol('TidelineClientOptions');
const INHERIT_APP_CONFIG = Symbol('inheritAppConfig');

export interface TidelineModuleOptions extends TidelineClientOptions {
  /** Every module may inject the client without importing this one. Default true. */
  readonly isGlobal?: boolean;
  /** Whether global guards, pipes, interceptors and filters also apply to `@OnRecord`. Default false, as in Nest's hybrid applications. */
  readonly inheritAppConfig?: boolean;
}

export interface TidelineModuleAsyncOptions
  extends Pick<ModuleMetadata, 'imports'>, Pick<TidelineModuleOptions, 'isGlobal' | 'inheritAppConfig'> {
  readonly useFactory: (...args: never[]) => TidelineClientOptions | Promise<TidelineClientOptions>;
  readonly inject?: FactoryProvider['inject'];
}

const clientProvider: FactoryProvider<TidelineClient> = {
  provide: TidelineClient,
  inject: [CLIENT_OPTIONS],
  useFactory: (options: TidelineClientOptions) => TidelineClient.connect(options),
};

/**
 * Gives a Nest application a connected TidelineClient to inject. The application starts when a cluster has answered; on shutdown the client
 * is closed after the modules that use it, and waits for its pending writes.
 *
 *     imports: [TidelineModule.forRoot({ addresses: ['127.0.0.1:7401'], operators: 'marked' })]
 *     constructor(private readonly tideline: TidelineClient) {}
 */
@Module({})
export class TidelineModule implements OnApplicationShutdown {
  constructor(
    @Inject(TidelineClient) private readonly client: TidelineClient,
    @Inject(RecordConsumers) private readonly consumers: RecordConsumers,
    @Inject(INHERIT_APP_CONFIG) inheritAppConfig: boolean,
  ) {
    consumers.sources.push({ client, inheritAppConfig });
  }

  /** Returns the module for options that are known when it is imported. */
  static forRoot({ isGlobal = true, inheritAppConfig = false, ...options }: TidelineModuleOptions): DynamicModule {
    return TidelineModule.forRootAsync({ isGlobal, inheritAppConfig, useFactory: () => options });
  }

  /** Returns the module for options that a factory makes, for example from a `ConfigService`. */
  static forRootAsync(options: TidelineModuleAsyncOptions): DynamicModule {
    const { isGlobal = true, inheritAppConfig = false, imports = [], useFactory, inject = [] } = options;
    return {
      module: TidelineModule,
      global: isGlobal,
      imports: [TidelineLastModule, ...imports],
      providers: [
        { provide: CLIENT_OPTIONS, useFactory, inject },
        { provide: INHERIT_APP_CONFIG, useValue: inheritAppConfig },
        clientProvider,
      ],
      exports: [TidelineClient],
    };
  }

  /** Closes the client. When Nest ends the application, that waits until all other modules have ended. */
  async onApplicationShutdown(): Promise<void> {
    if (!this.consumers.isStopping) await this.client.close();
  }
}
