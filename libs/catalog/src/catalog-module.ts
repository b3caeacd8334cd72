import { Global, Inject, Logger, Module, type DynamicModule, type OnApplicationShutdown } from '@nestjs/common';
import { systemScheduler } from '#kernel';
import { openOrAwait } from './awaited-catalog.js';
import { openCatalog, type Catalog } from './catalog.js';

/** Injection tokens of the Catalog and of its two parts. */
export const CATALOG = Symbol('Catalog');
export const SNAPSHOT_CATALOG = Symbol('SnapshotCatalog');
export const ARCHIVE = Symbol('Archive');

/** Opens the catalog when the app starts and closes it last, after everything that may still write to it. */
@Global()
@Module({})
export class CatalogModule implements OnApplicationShutdown {
  constructor(@Inject(CATALOG) private readonly catalog: Catalog) {}

  static forRoot(url: string, { open = openCatalog, scheduler = systemScheduler } = {}): DynamicModule {
    return {
      module: CatalogModule,
      providers: [
        {
          provide: CATALOG,
          useFactory: () => {
            const logger = new Logger('Catalog');
            const report = (message: string): void => logger.warn(message);
            return openOrAwait({ url, open, scheduler, report });
          },
        },
        { provide: SNAPSHOT_CATALOG, useFactory: (catalog: Catalog) => catalog.snapshots, inject: [CATALOG] },
        { provide: ARCHIVE, useFactory: (catalog: Catalog) => catalog.archive, inject: [CATALOG] },
      ],
      exports: [CATALOG, SNAPSHOT_CATALOG, ARCHIVE],
    };
  }

  onApplicationShutdown(): Promise<void> {
    return this.catalog.close();
  }
}
