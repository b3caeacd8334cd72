import { systemClock, type Clock, type PartitionId } from '#kernel';
import {
  checkLimit,
  decodeCursor,
  encodeCursor,
  keyDigest,
  pageLength,
  type Archive,
  type ArchivedEntry,
  type ArchiveEntry,
  type ArchivePage,
  type ArchivePosition,
  type ArchiveProgress,
  type ArchiveQuery,
  type ErasedKey,
} from '../archive.js';
import { wholeNumber } from '../whole-number.js';

interface Stored extends ArchivePosition {
  readonly entry: ArchivedEntry;
}

/** The archive as a map; passes the same suite as the real ones. */
export class InMemoryArchive implements Archive {
  readonly #entries = new Map<string, Stored>();
  /** The progress by view, and then by partition and host. */
  readonly #progress = new Map<string, Map<string, ArchiveProgress>>();
  readonly #clock: Clock;

  constructor(clock: Clock = systemClock) {
    this.#clock = clock;
  }

  async write(entries: readonly ArchiveEntry[]): Promise<number> {
    let written = 0;
    for (const entry of entries) {
      for (const number of [entry.offset, entry.partition, entry.logTime, entry.expiresAt]) wholeNumber(number);
      const digest = keyDigest(entry.key);
      const id = `${entry.view} ${digest.toString('hex')} ${entry.offset}`;
      if (this.#entries.has(id)) continue;
      // The bytes are copied, because the caller may reuse its buffers.
      const bytes = { key: Buffer.from(entry.key), value: Buffer.from(entry.value) };
      this.#entries.set(id, {
        entry: { ...entry, ...bytes, archivedAt: this.#clock.wallMs() },
        keyDigest: digest,
        expiresAt: entry.expiresAt,
        partition: entry.partition,
        offset: entry.offset,
      });
      written++;
    }
    return written;
  }

  async query({
    view,
    partition,
    key,
    from,
    to,
    newestFirst,
    limit,
    bytesMax,
    cursor,
  }: ArchiveQuery): Promise<ArchivePage> {
    checkLimit(limit);
    const after = cursor === undefined ? undefined : decodeCursor(cursor);
    const digest = key === undefined ? undefined : keyDigest(key);
    const order = (a: ArchivePosition, b: ArchivePosition) => (newestFirst ? inOrder(b, a) : inOrder(a, b));
    const matching = [...this.#entries.values()]
      .filter(
        (stored) =>
          stored.entry.view === view &&
          (partition === undefined || stored.partition === partition) &&
          (digest === undefined || stored.keyDigest.equals(digest)) &&
          (from === undefined || stored.expiresAt >= from) &&
          (to === undefined || stored.expiresAt < to) &&
          (after === undefined || order(stored, after) > 0),
      )
      .sort(order);
    const sizes = matching.slice(0, limit + 1).map(({ entry }) => entry.key.length + entry.value.length);
    const page = matching.slice(0, Math.min(limit, pageLength(sizes, bytesMax)));
    const last = page.at(-1);
    return {
      entries: page.map(({ entry }) => entry),
      ...(last !== undefined && page.length < matching.length && { cursor: encodeCursor(last) }),
    };
  }

  async remove(view: string): Promise<void> {
    for (const [id, { entry }] of this.#entries) if (entry.view === view) this.#entries.delete(id);
    this.#progress.delete(view);
  }

  async progress(view: string, partition: PartitionId): Promise<ArchiveProgress[]> {
    return [...(this.#progress.get(view) ?? [])].flatMap(([id, each]) =>
      id.startsWith(`${partition} `) ? [each] : [],
    );
  }

  async noteProgress(view: string, partition: PartitionId, progress: ArchiveProgress): Promise<void> {
    const ofView = this.#progress.get(view) ?? new Map<string, ArchiveProgress>();
    const id = `${partition} ${progress.host}`;
    if ((ofView.get(id)?.archivedUntil ?? 0) <= progress.archivedUntil)
      this.#progress.set(view, ofView.set(id, progress));
  }

  /** All entries of all views. */
  get entries(): ArchivedEntry[] {
    return [...this.#entries.values()].map(({ entry }) => entry);
  }

  /** Returns the furthest progress of any host in the partition, or 0. */
  filledUntil(view: string, partition: PartitionId): number {
    const rows = [...(this.#progress.get(view) ?? [])].filter(([id]) => id.startsWith(`${partition} `));
    return Math.max(0, ...rows.map(([, { archivedUntil }]) => archivedUntil));
  }

  /** Returns a function that puts the archive back into its present state, as the restore of a database does. */
  dump(): () => void {
    const entries = [...this.#entries];
    const progress = structuredClone([...this.#progress]);
    return () => {
      this.#entries.clear();
      this.#progress.clear();
      for (const [id, stored] of entries) this.#entries.set(id, stored);
      for (const [view, ofView] of progress) this.#progress.set(view, new Map(ofView));
    };
  }

  async erase(viewPrefix: string, keys: readonly ErasedKey[]): Promise<void> {
    for (const [id, { entry }] of this.#entries) {
      const isErased = keys.some(({ key, offset }) => entry.offset < offset && Buffer.compare(key, entry.key) === 0);
      if (isErased && entry.view.startsWith(viewPrefix)) this.#entries.delete(id);
    }
  }

  async latest(view: string, key: Uint8Array): Promise<ArchivedEntry | undefined> {
    const digest = keyDigest(key);
    let latest: Stored | undefined;
    for (const stored of this.#entries.values()) {
      if (stored.entry.view !== view || !stored.keyDigest.equals(digest)) continue;
      if (latest === undefined || stored.offset > latest.offset) latest = stored;
    }
    return latest?.entry;
  }
}

const inOrder = (a: ArchivePosition, b: ArchivePosition): number =>
  a.expiresAt - b.expiresAt ||
  a.partition - b.partition ||
  a.offset - b.offset ||
  Buffer.compare(a.keyDigest, b.keyDigest);
