import { isTidelineError, retryDelayMs, TidelineError, type Scheduler } from '#kernel';
import type { ArchiveOwners } from './archive-owners.js';
import type { Archive } from './archive.js';
import type { Catalog } from './catalog.js';
import { withoutPassword } from './data-source.js';
import type { LegacySnapshots } from './legacy-snapshots.js';

const RETRY_MS_MIN = 250;
const RETRY_MS_MAX = 5_000;

/** Errors of an unreachable server: the SQLSTATE classes for connection, resources, and start or stop, and Node's network codes. */
const UNREACHABLE_CODES = /^(08|53|57)\w{3}$|^(ECONN|EHOST|ENET|EPIPE|ETIMEDOUT|EAI_AGAIN|ENOTFOUND)/;
/** Messages of pg that come without a code. */
const UNREACHABLE_MESSAGES = /timeout|Connection terminated/;

export interface CatalogOpening {
  readonly url: string;
  readonly open: (url: string) => Promise<Catalog>;
  /** Whether the node has run before. Only at its first start is a refusal of the database more likely a mistake in the URL than an outage. */
  readonly hasData: boolean;
  readonly scheduler: Scheduler;
  readonly report: (message: string) => void;
}

/**
 * Opens a catalog. If that fails, it returns an `AwaitedCatalog`, so that the node serves everything but the archive meanwhile.
 * @throws (rejects) the error of `open`, for a bad URL, for tables of another release, and for a refusal at a node's first start
 */
export const openOrAwait = async (opening: CatalogOpening): Promise<Catalog> => {
  try {
    return await opening.open(opening.url);
  } catch (error) {
    const mayPass = isUnreachable(error) || (opening.hasData && isTidelineError(error, 'not-ready'));
    if (!mayPass && !isTidelineError(error, 'storage-damaged')) throw error;
    opening.report(`${(error as Error).message}; only the archive waits for it`);
    return new AwaitedCatalog(opening, error as Error);
  }
};

const isUnreachable = (error: unknown): boolean => {
  const { cause } = error as { readonly cause?: { readonly code?: unknown; readonly message?: unknown } };
  return typeof cause?.code === 'string'
    ? UNREACHABLE_CODES.test(cause.code)
    : UNREACHABLE_MESSAGES.test(String(cause?.message));
};

/** Retries opening the catalog. Meanwhile every call is rejected with `not-ready`. */
class AwaitedCatalog implements Catalog {
  readonly url: string;
  private catalog: Catalog | null = null;
  private closed = false;
  private cancelRetry: () => void = () => undefined;

  constructor(
    private readonly opening: CatalogOpening,
    private lastError: Error,
  ) {
    this.url = withoutPassword(opening.url);
    this.retryLater(0);
  }

  readonly legacySnapshots: LegacySnapshots = {
    list: async (place) => this.openOrThrow().legacySnapshots.list(place),
    replace: async (place, rows) => this.openOrThrow().legacySnapshots.replace(place, rows),
  };

  readonly owners: ArchiveOwners = {
    claim: async (scope, owner) => this.openOrThrow().owners.claim(scope, owner),
    isClaimed: async (scope) => this.openOrThrow().owners.isClaimed(scope),
  };

  readonly archive: Archive = {
    write: async (entries, refused) => this.openOrThrow().archive.write(entries, refused),
    remove: async (view) => this.openOrThrow().archive.remove(view),
    erase: async (viewPrefix, keys) => this.openOrThrow().archive.erase(viewPrefix, keys),
    query: async (query) => this.openOrThrow().archive.query(query),
    latest: async (view, key) => this.openOrThrow().archive.latest(view, key),
    progress: async (view, partition) => this.openOrThrow().archive.progress(view, partition),
    noteProgress: async (view, partition, progress) =>
      this.openOrThrow().archive.noteProgress(view, partition, progress),
  };

  damage(): string | null {
    return this.catalog?.damage() ?? null;
  }

  async ping(): Promise<void> {
    await this.openOrThrow().ping();
  }

  async close(): Promise<void> {
    this.closed = true;
    this.cancelRetry();
    await this.catalog?.close();
  }

  private openOrThrow(): Catalog {
    if (this.catalog === null) throw new TidelineError('not-ready', this.lastError.message, { cause: this.lastError });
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
    } catch (error) {
      if (this.closed) return;
      if ((error as Error).message !== this.lastError.message) report((error as Error).message);
      this.lastError = error as Error;
      this.retryLater(attempt + 1);
    }
  }
}
