import { retryDelayMs, TidelineError, type Scheduler } from '#kernel';
import type { Archive } from './archive.js';
import type { Catalog } from './catalog.js';
import { withoutPassword } from './data-source.js';
import type { SnapshotCatalog } from './snapshot-catalog.js';

const RETRY_MS_MIN = 250;
const RETRY_MS_MAX = 5_000;

/** Errors of an unreachable server: the SQLSTATE classes for connection, resources, and start or stop, and Node's network codes. */
const UNREACHABLE_CODES = /^(08|53|57)\w{3}$|^(ECONN|EHOST|ENET|EPIPE|ETIMEDOUT|EAI_AGAIN|ENOTFOUND)/;
/** Messages of pg that come without a code. */
const UNREACHABLE_MESSAGES = /timeout|Connection terminated/;

export interface CatalogOpening {
  readonly url: string;
  readonly open: (url: string) => Promise<Catalog>;
  readonly scheduler: Scheduler;
  readonly report: (message: string) => void;
}

/**
 * Opens a catalog. If its server is unreachable, it returns an `AwaitedCatalog`, so that the node can serve its logs meanwhile.
 * @throws (rejects) the error of `open`, when waiting does not help
 */
export const openOrAwait = async (opening: CatalogOpening): Promise<Catalog> => {
  try {
    return await opening.open(opening.url);
  } catch (error) {
    if (!isUnreachable(error)) throw error;
    opening.report(`${(error as Error).message}; views wait for it`);
    return new AwaitedCatalog(opening, error as Error);
  }
};

const isUnreachable = (error: unknown): boolean => {
  const { cause } = error as { readonly cause?: { readonly code?: unknown; readonly message?: unknown } };
  return typeof cause?.code === 'string'
    ? UNREACHABLE_CODES.test(cause.code)
    : UNREACHABLE_MESSAGES.test(String(cause?.message));
};

/** Retries opening the catalog. Meanwhile snapshot calls and archive writes wait, and archive reads are rejected. */
class AwaitedCatalog implements Catalog {
  readonly url: string;
  private catalog: Catalog | null = null;
  private closed = false;
  private cancelRetry: () => void = () => undefined;
  private resolvers!: { resolve: (catalog: Catalog) => void; reject: (error: Error) => void };
  private readonly opened = new Promise<Catalog>((resolve, reject) => {
    this.resolvers = { resolve, reject };
  });

  constructor(
    private readonly opening: CatalogOpening,
    private lastError: Error,
  ) {
    this.url = withoutPassword(opening.url);
    // Closing rejects `opened`, which may have no waiter.
    this.opened.catch(() => undefined);
    this.retryLater(0);
  }

  readonly snapshots: SnapshotCatalog = {
    add: async (entry) => (await this.opened).snapshots.add(entry),
    newest: async (slot) => (await this.opened).snapshots.newest(slot),
    list: async (filter) => (await this.opened).snapshots.list(filter),
    mark: async (id, verified) => (await this.opened).snapshots.mark(id, verified),
    remove: async (id) => (await this.opened).snapshots.remove(id),
    keepNewest: async (slot, count) => (await this.opened).snapshots.keepNewest(slot, count),
  };

  readonly archive: Archive = {
    write: async (entries, refused) => (await this.opened).archive.write(entries, refused),
    remove: async (view) => (await this.opened).archive.remove(view),
    erase: async (viewPrefix, keys) => (await this.opened).archive.erase(viewPrefix, keys),
    query: async (query) => this.openOrThrow().archive.query(query),
    latest: async (view, key) => this.openOrThrow().archive.latest(view, key),
  };

  async ping(): Promise<void> {
    await this.openOrThrow().ping();
  }

  async close(): Promise<void> {
    this.closed = true;
    this.cancelRetry();
    this.resolvers.reject(new TidelineError('shutting-down', 'the catalog is closed'));
    await this.catalog?.close();
  }

  private openOrThrow(): Catalog {
    if (this.catalog === null) throw this.lastError;
    return this.catalog;
  }

  private retryLater(attempt: number): void {
    const delayMs = retryDelayMs(attempt, { minMs: RETRY_MS_MIN, maxMs: RETRY_MS_MAX });
    this.cancelRetry = this.opening.scheduler.after(delayMs, () => void this.retry(attempt));
  }

  private async retry(attempt: number): Promise<void> {
    const { url, open, report } = this.opening;
    try {
      const catalog = await open(url);
      if (this.closed) return await catalog.close();
      this.catalog = catalog;
      report(`the catalog ${this.url} is open`);
      this.resolvers.resolve(catalog);
    } catch (error) {
      if (this.closed) return;
      if ((error as Error).message !== this.lastError.message) report((error as Error).message);
      this.lastError = error as Error;
      this.retryLater(attempt + 1);
    }
  }
}
