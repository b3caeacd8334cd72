import {
  Inject,
  Module,
  type OnApplicationBootstrap,
  type OnApplicationShutdown,
  type OnModuleDestroy,
} from '@nestjs/common';
import { DiscoveryModule, ModulesContainer } from '@nestjs/core';
import { RecordConsumers } from './record-consumers.js';

/**
 * Consumers may run only while all providers of the application are usable, and the clients must outlive those providers.
 *
 * Nest starts modules by their distance from the root module, the farthest first. Nest 10 ends them in the same order, and later versions
 * in the opposite one. So there is a module at each end: the first to be destroyed stops the consumers, and the last closes the clients.
 */
abstract class OutermostModule implements OnModuleDestroy, OnApplicationShutdown {
  private endsLast = false;

  constructor(
    protected readonly consumers: RecordConsumers,
    modules: ModulesContainer,
    distance: number,
  ) {
    for (const module of modules.values()) if (module.metatype === this.constructor) module.distance = distance;
  }

  onModuleDestroy(): Promise<void> {
    this.endsLast = this.consumers.isStopping;
    return this.consumers.stop();
  }

  async onApplicationShutdown(): Promise<void> {
    if (this.endsLast) await Promise.all(this.consumers.sources.map(({ client }) => client.close()));
  }
}

@Module({ imports: [DiscoveryModule], providers: [RecordConsumers], exports: [RecordConsumers] })
class TidelineFirstModule extends OutermostModule {
  constructor(@Inject(RecordConsumers) consumers: RecordConsumers, @Inject(ModulesContainer) all: ModulesContainer) {
    super(consumers, all, Infinity);
  }
}

@Module({ imports: [TidelineFirstModule], exports: [TidelineFirstModule] })
export class TidelineLastModule extends OutermostModule implements OnApplicationBootstrap {
  constructor(@Inject(RecordConsumers) consumers: RecordConsumers, @Inject(ModulesContainer) all: ModulesContainer) {
    super(consumers, all, -1);
  }

  onApplicationBootstrap(): Promise<void> {
    return this.consumers.start();
  }
}
