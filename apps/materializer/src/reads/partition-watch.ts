import { TidelineError, type Offset, type Scheduler } from '#kernel';
import { blocksOf, type ViewChange } from '#maps';
import type { IndexedTable, WatchChunk, WatchEvent } from '#views';
import { bytesOfChange, type Flushed, type RowChange } from '#wire';
import { Observable } from 'rxjs';
import type { RecentChanges } from '../partition/recent-changes.js';
import type { BacklogShare } from './watch-backlog.js';

/** Changes that may wait for one reader, and their bytes; beyond it the watch ends with `too-slow`. */
export const WATCH_CHANGES_WAITING_MAX = 65_536;
export const WATCH_BYTES_WAITING_MAX = 32 * 1024 * 1024;
/** Entries or changes of one chunk, and their bytes. */
const CHUNK_EVENTS_MAX = 500;
const CHUNK_BYTES_MAX = 256 * 1024;
/** Chunks on their way to a reader. */
const CHUNKS_UNRELEASED_MAX = 2;
const EVENT_OVERHEAD_BYTES = 64;
/** Interval at which an idle reader is sent the view's position. */
const POSITION_INTERVAL_MS = 5_000;
/** Keys sorted per turn, before the first page of a view that was never scanned. */
const PREPARED_KEYS = 2048;

type FlushEnd = { readonly type: 'flushed'; readonly flushed: Flushed };
type Queued = WatchEvent | RowChange | FlushEnd;

const CAN_BE_FLUSHED: FlushEnd = { type: 'flushed', flushed: { hasExpiredRows: false } };

/**
 * Streams the entries of one partition, then its changes, at the reader's pace. Each page of entries is read, in key order, only when the
 * reader has released a chunk. A change to a key that was sent already is queued; a change to a later key is not, since its page will show
 * it. So memory is bounded by the changes and not by the view's size, no key goes back in time, and after `live` nothing is missing.
 *
 * A reconnecting reader gives its last position. It gets the removals since then and, without `current`, the writes too: each key once,
 * with its present value.
 */
export const watchPartition = (
  view: IndexedTable,
  options: {
    readonly partition: number;
    readonly prefix: Buffer;
    readonly scheduler: Scheduler;
    /** Has the function that ends the watch for as long as it is open. */
    readonly watches: Set<(why: TidelineError) => void>;
    readonly changesMax?: number;
    /** Limits the waiting changes together with those of the host's other watches. */
    readonly backlog?: Pick<BacklogShare, 'keeps'>;
    /** If false, the watch begins with `live`, without the current entries. Default true. */
    readonly current?: boolean;
    /** Set if the reader wants changes with only these fields of the rows. `current` must be false. */
    readonly fields?: readonly string[] | undefined;
    /** The name by which a reader of `fields` flushes the watch. */
    readonly streamId?: string | undefined;
    /** Set if the reader wants positions: the partition's recent changes, and the reader's last position (null for a new reader). */
    readonly resume?: { readonly recent: Pick<RecentChanges, 'read' | 'since'>; readonly after: Offset | null };
  },
): Observable<WatchChunk> =>
  new Observable((subscriber) => {
    const { partition, prefix, scheduler, changesMax = WATCH_CHANGES_WAITING_MAX, current = true, resume } = options;
    const { fields, streamId } = options;
    /** Queued events, each with the view's offset before it. */
    let waiting: { readonly event: Queued; readonly after: Offset }[] = [];
    let head = 0;
    let waitingBytes = 0;
    /** The last position sent; null if the reader wants none, or none was sent yet. */
    let sentPosition: Offset | null = null;
    const resumedFrom = resume?.after ?? null;
    const missed =
      resume === undefined || resumedFrom === null ? [] : missedSince(view, resume.recent, resumedFrom, options);
    const isRestart = missed === null;
    const stopKeeping = resume?.recent.read();
    for (const event of missed ?? []) waiting.push({ event, after: resumedFrom! });
    if (!current) waiting.push({ event: { type: 'live', partition, offset: view.offset }, after: view.offset });
    if (streamId !== undefined) waiting.push({ event: CAN_BE_FLUSHED, after: view.offset });
    for (const { event } of waiting) waitingBytes += bytesOf(event);
    /** Returns the offset up to which all changes have been sent. */
    const position = (): Offset => (head < waiting.length ? waiting[head].after : view.offset);
    /** Last key of the pages so far; undefined: all have been read. */
    let lastKeySent: Buffer | null | undefined = current ? null : undefined;
    const selection = { kind: 'scan', prefix } as const;
    let unreleased = 0;
    let scheduled = false;
    let failure: TidelineError | null = null;
    let isEnded = false;

    const take = (change: ViewChange): void => {
      const key = change.type === 'put' ? change.entry.key : change.key;
      const isToCome = lastKeySent !== undefined && (lastKeySent === null || Buffer.compare(key, lastKeySent) > 0);
      // A resuming reader may hold an entry that no later page shows, so it gets removals of later keys too.
      if (isToCome && (change.type === 'put' || resumedFrom === null)) return;
      const event: WatchEvent =
        change.type === 'put'
          ? { type: 'put', partition, entry: change.entry }
          : {
              type: change.type,
              partition,
              key: change.key,
              offset: change.offset,
              ...(change.type === 'expire' && change.evicted && { evicted: true }),
            };
      queue(event);
    };

    const queue = (event: Queued): void => {
      if (isEnded || failure !== null) return;
      waiting.push({ event, after: view.offset });
      waitingBytes += bytesOf(event);
      const isKept = waitingBytes <= WATCH_BYTES_WAITING_MAX && options.backlog?.keeps(waitingBytes) !== false;
      if (waiting.length - head > changesMax || !isKept) {
        failure = new TidelineError('too-slow', `${waiting.length - head} changes wait for this reader; watch again`);
        waiting = [];
        head = waitingBytes = 0;
      }
      schedule();
    };

    const schedule = (): void => {
      if (scheduled || isEnded || (unreleased >= CHUNKS_UNRELEASED_MAX && failure === null)) return;
      scheduled = true;
      scheduler.defer(() => {
        scheduled = false;
        if (!isEnded) send();
      });
    };

    /** Sends one chunk per turn, so that a large view does not block the event loop. */
    const send = (): void => {
      if (failure !== null) {
        stop();
        subscriber.error(failure);
        return;
      }
      if (unreleased >= CHUNKS_UNRELEASED_MAX) return;
      if (resume !== undefined && sentPosition === null) {
        emit([]);
        return;
      }
      if (head === waiting.length && lastKeySent !== undefined && !view.prepare(selection, PREPARED_KEYS)) {
        schedule();
        return;
      }
      const events = head < waiting.length ? changes() : lastKeySent === undefined ? [] : page(lastKeySent);
      if (events.length > 0) emit(events);
      else if (lastKeySent !== undefined) schedule();
    };

    const emit = (events: readonly Queued[]): void => {
      unreleased++;
      let released = false;
      const isFirst = sentPosition === null;
      if (resume !== undefined) sentPosition = position();
      subscriber.next({
        ...(fields
          ? { events: [], changes: events.filter(isRowChange), flushed: events.find(isFlushEnd)?.flushed }
          : { events: events as WatchEvent[] }),
        ...(sentPosition !== null && { position: sentPosition, isRestart: isFirst && isRestart }),
        release: () => {
          if (released) return;
          released = true;
          unreleased--;
          schedule();
        },
      });
      schedule();
    };

    const changes = (): Queued[] => {
      const from = head;
      let bytes = 0;
      while (head < waiting.length && head - from < CHUNK_EVENTS_MAX && bytes < CHUNK_BYTES_MAX) {
        bytes += bytesOf(waiting[head++].event);
      }
      const events = waiting.slice(from, head).map(({ event }) => event);
      waitingBytes -= bytes;
      options.backlog?.keeps(waitingBytes);
      // Sent events are dropped in bulk.
      if (head * 2 > waiting.length) {
        waiting = waiting.slice(head);
        head = 0;
      }
      return events;
    };

    const page = (after: Buffer | null): WatchEvent[] => {
      const { entries, more, passed } = view.page(selection, {
        after,
        limit: CHUNK_EVENTS_MAX,
        bytesMax: CHUNK_BYTES_MAX,
        values: true,
        time: view.logTime,
      });
      const events: WatchEvent[] = entries.map((entry) => ({ type: 'put', partition, entry }));
      lastKeySent = more ? (passed ?? entries[entries.length - 1].key) : undefined;
      if (!more) events.push({ type: 'live', partition, offset: view.offset });
      return events;
    };

    /** Changes under other prefixes move the position, too. */
    const sendPositionIfIdle = (): void => {
      cancelPosition = scheduler.after(POSITION_INTERVAL_MS, sendPositionIfIdle);
      const isIdle = unreleased === 0 && head === waiting.length && lastKeySent === undefined;
      if (isIdle && sentPosition !== null && sentPosition < view.offset) emit([]);
    };
    let cancelPosition = resume === undefined ? undefined : scheduler.after(POSITION_INTERVAL_MS, sendPositionIfIdle);
    const restart = (): void => end(new TidelineError('not-ready', 'the topic has another declaration; watch again'));
    let lastFlush = 0;
    const flush = (number: number, flushed: Flushed): void => {
      if (number > lastFlush) queue({ type: 'flushed', flushed });
      lastFlush = Math.max(lastFlush, number);
    };
    const stopListening = fields
      ? view.rowChanges.add({ fields, streamId, take: queue, flush, restart })
      : view.onChange(take, prefix);
    const end = (why: TidelineError): void => {
      if (isEnded) return;
      failure ??= why;
      stop();
      subscriber.error(failure);
    };
    options.watches.add(end);
    // A watch that the host ends is stopped again when it is unsubscribed.
    const stop = (): void => {
      if (isEnded) return;
      isEnded = true;
      waiting = [];
      stopListening();
      stopKeeping?.();
      cancelPosition?.();
      options.watches.delete(end);
    };
    schedule();
    return stop;
  });

/** Returns the changes after a reader's position, or null if they are unknown or too many. */
const missedSince = (
  view: IndexedTable,
  recent: Pick<RecentChanges, 'since'>,
  after: Offset,
  {
    partition,
    prefix,
    current = true,
  }: { readonly partition: number; readonly prefix: Buffer; readonly current?: boolean },
): WatchEvent[] | null => {
  const changes = recent.since(after);
  if (changes === null) return null;
  const events: WatchEvent[] = [];
  let bytes = 0;
  const prefixText = prefix.toString('latin1');
  for (const { type, key: keyText, offset } of changes) {
    if (!keyText.startsWith(prefixText)) continue;
    const key = Buffer.from(keyText, 'latin1');
    if (type !== 'put') events.push({ type, partition, key, offset });
    else {
      const entry = current ? null : view.get(key, view.logTime);
      if (entry === null) continue;
      events.push({ type, partition, entry });
    }
    bytes += bytesOf(events[events.length - 1]);
    if (bytes > WATCH_BYTES_WAITING_MAX) return null;
  }
  return events;
};

const isRowChange = (event: Queued): event is RowChange => !('type' in event);

const isFlushEnd = (event: Queued): event is FlushEnd => 'flushed' in event;

const bytesOf = (event: Queued): number => {
  if (isRowChange(event)) return EVENT_OVERHEAD_BYTES + bytesOfChange(event);
  if (event.type === 'live' || event.type === 'flushed') return EVENT_OVERHEAD_BYTES;
  if (event.type !== 'put') return EVENT_OVERHEAD_BYTES + event.key.length;
  const { entry } = event;
  // The changes of a large collection share most of their memory, so each counts as one full chunk at most.
  const blocks = blocksOf(entry);
  const valueBytes = blocks === undefined ? entry.value.length : Math.min(blocks.length, CHUNK_BYTES_MAX);
  return EVENT_OVERHEAD_BYTES + entry.key.length + valueBytes;
};
