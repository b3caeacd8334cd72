import { ByteWriter, NO_OFFSET, TidelineError, asLogTime, asOffset, type LogTime, type Offset } from '#kernel';
import type { CommandLog, LogTopic } from '#command-log';
import type { ApplyResult, Entry, Position, ScanPage } from '#maps';
import type {
  ArchivedEntry,
  ArchivePage,
  ArchiveRequest,
  ReadPoint,
  ViewQuery,
  ViewStats,
  WatchChunk,
  WatchEvent,
} from '#views';
import {
  DEL_IF,
  OffsetSet,
  PUT_IF,
  decodeCondition,
  decodeOp,
  result as commandResult,
  decodeRecords,
  forEachBatch,
  batchLastOffset,
  writeFound,
  writeNotAnswered,
  type LogRecord,
} from '#wire';
import { Observable, Subject, type Subscription } from 'rxjs';

const OK: ApplyResult = { ok: true, code: '', message: '', value: null, entryOffset: asOffset(0) };

const isLive = (entry: Entry | undefined, time: LogTime): entry is Entry =>
  entry !== undefined && (entry.expiresAt === null || entry.expiresAt > time);

const failed = (code: string, message: string, entryOffset: Offset): ApplyResult => ({
  ok: false,
  code,
  message,
  value: null,
  entryOffset,
});

/** One partition of a view as a plain Map, folded from the tail of the log. */
class FoldedPartition {
  readonly entries = new Map<string, Entry>();
  readonly results = new Map<number, ApplyResult>();
  readonly events = new Subject<WatchEvent>();
  position: Position = { offset: asOffset(0), logTime: asLogTime(0) };
  private waiters: (() => void)[] = [];
  private readonly subscription: Subscription;

  constructor(
    log: CommandLog,
    topic: string,
    private readonly partition: number,
  ) {
    this.subscription = log.tail({ topic, partition }, asOffset(1)).subscribe({
      next: (chunk) => {
        const { batches } = chunk;
        forEachBatch(batches, (at) => {
          for (const record of decodeRecords(batches, at)) this.apply(record);
          const logTime = asLogTime(Number(batches.readBigUInt64LE(at + 32)));
          this.position = { offset: batchLastOffset(batches, at), logTime };
        });
        chunk.release();
        for (const wake of this.waiters.splice(0)) wake();
      },
      error: () => undefined,
    });
  }

  private apply(record: LogRecord): void {
    if (record.key === null) return;
    const name = record.key.toString('latin1');
    const { logTime, offset } = record;
    const before = this.entries.get(name);
    const current = isLive(before, logTime) ? before : null;
    const op = record.op ? decodeOp(record.op) : null;
    let value = record.value;
    let result: ApplyResult = { ...OK, entryOffset: offset };
    if (op && (op.name === PUT_IF || op.name === DEL_IF)) {
      const condition = decodeCondition(op.args[0]);
      const holds =
        condition.kind === 'absent'
          ? current === null
          : condition.kind === 'present'
            ? current !== null
            : current?.offset === condition.offset;
      if (!holds) {
        const message = current ? `the entry is at offset ${current.offset}` : 'there is no entry';
        this.results.set(offset, failed('condition-failed', message, current?.offset ?? asOffset(0)));
        return;
      }
    } else if (op?.name === 'incrby') {
      const sum = Number(current?.value.toString() ?? '0') + Number(op.args[0].toString());
      value = Buffer.from(String(sum));
      result = { ...result, value: commandResult.integer(sum) };
    } else if (op) {
      this.results.set(offset, failed('unknown-command', `no command ${op.name}`, asOffset(0)));
      return;
    }
    this.results.set(offset, result);
    if (value === null) {
      if (this.entries.delete(name)) {
        this.events.next({ type: 'delete', partition: this.partition, key: record.key, offset });
      }
      return;
    }
    const entry: Entry = {
      key: record.key,
      value,
      contentType: record.headers.find((header) => header.name === 'content-type')?.value.toString() ?? null,
      offset,
      logTime,
      expiresAt: record.ttlMs === undefined ? null : asLogTime(logTime + record.ttlMs),
    };
    this.entries.set(name, entry);
    this.events.next({ type: 'put', partition: this.partition, entry });
  }

  async reach(offset: Offset, timeoutMs: number): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    while (this.position.offset < offset) {
      if (performance.now() >= deadline) throw new TidelineError('timeout', `the view is at ${this.position.offset}`);
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, deadline - performance.now());
        this.waiters.push(() => {
          clearTimeout(timer);
          resolve();
        });
      });
    }
  }

  close(): void {
    this.subscription.unsubscribe();
  }
}

/** A test double of the views for tests of the gateway: each partition of each topic is a Map. */
export class FoldingViews implements ViewQuery {
  private readonly partitions = new Map<string, FoldedPartition>();

  /** The archive's entries in the order of their expiry. Tests fill it. */
  readonly archived: (ArchivedEntry & { readonly view: string })[] = [];

  constructor(private readonly log: CommandLog) {}

  /** These views keep no pins. */
  async pin(): Promise<void> {}

  async endPins(): Promise<void> {}

  /** The cursor is the number of entries before it. */
  async archive({ view, key, from, to, newestFirst, limit, cursor }: ArchiveRequest): Promise<ArchivePage> {
    const matching = this.archived.filter(
      (entry) =>
        entry.view === view &&
        (key === null || entry.key.equals(key)) &&
        (from === null || entry.expiresAt! >= from) &&
        (to === null || entry.expiresAt! < to),
    );
    if (newestFirst) matching.reverse();
    const start = Number(cursor ?? 0);
    const entries = matching.slice(start, start + limit);
    const end = start + entries.length;
    return { entries, cursor: end < matching.length ? String(end) : null };
  }

  partition(view: string, partition: number): FoldedPartition {
    const name = `${view}/${partition}`;
    let folded = this.partitions.get(name);
    if (!folded) this.partitions.set(name, (folded = new FoldedPartition(this.log, view, partition)));
    return folded;
  }

  async get(request: { view: string; partition: number; key: Buffer; at: ReadPoint; timeoutMs: number }) {
    const folded = this.partition(request.view, request.partition);
    await folded.reach(request.at.offset, request.timeoutMs);
    const entry = folded.entries.get(request.key.toString('latin1'));
    return {
      entry: isLive(entry, request.at.time ?? folded.position.logTime) ? entry : null,
      position: folded.position,
    };
  }

  async getOrRemoved(request: Parameters<ViewQuery['getOrRemoved']>[0]) {
    const { entry = null, position } = await this.get(request);
    const { view, key } = request;
    const gone = this.archived.filter((archived) => archived.view === view && archived.key.equals(key));
    return { entry, removed: entry === null ? (gone.at(-1) ?? null) : null, position };
  }

  async getMany({ keys, bytesMax, ...request }: Parameters<ViewQuery['getMany']>[0]) {
    const writer = new ByteWriter();
    let position: Position = { offset: NO_OFFSET, logTime: asLogTime(0) };
    for (const key of keys) {
      const read = await this.get({ ...request, key });
      ({ position } = read);
      if (writer.position >= bytesMax) writeNotAnswered(writer);
      else writeFound(writer, read.entry ?? null);
    }
    return { found: writer.finish(), position };
  }

  async page({ selection, ...request }: Parameters<ViewQuery['page']>[0]): Promise<ScanPage & { position: Position }> {
    if (selection.kind !== 'scan') throw new TidelineError('bad-request', 'there are no indexes here');
    const folded = this.partition(request.view, request.partition);
    await folded.reach(request.at.offset, request.timeoutMs);
    const time = request.at.time ?? folded.position.logTime;
    const found = [...folded.entries.values()]
      .filter((entry) => isLive(entry, time) && entry.key.subarray(0, selection.prefix.length).equals(selection.prefix))
      .filter((entry) => request.after === null || entry.key.compare(request.after) > 0)
      .sort((a, b) => a.key.compare(b.key));
    const entries = found.slice(0, request.limit);
    return { entries, more: found.length > entries.length, position: folded.position };
  }

  async results(request: Parameters<ViewQuery['results']>[0]) {
    const folded = this.partition(request.view, request.partition);
    await folded.reach(request.lastOffset, request.timeoutMs);
    const results: ApplyResult[] = [];
    for (let offset = request.firstOffset; offset <= request.lastOffset; offset = asOffset(offset + 1)) {
      results.push(folded.results.get(offset) ?? OK);
    }
    return { results, position: folded.position };
  }

  async outcomes(request: Parameters<ViewQuery['outcomes']>[0]) {
    const folded = this.partition(request.view, request.partition);
    await folded.reach(request.to, request.timeoutMs);
    const rejected = new OffsetSet();
    for (const [offset, { code }] of folded.results) if (code === 'condition-failed') rejected.add(asOffset(offset));
    return { rejected: rejected.copyOf(request), unknownThrough: NO_OFFSET, position: folded.position };
  }

  /** Like hosts before 0.3.0, these views do not stand in for a log. */
  compacted(): Promise<never> {
    return Promise.reject(new TidelineError('unsupported-version', 'these views keep no records'));
  }

  nextExpiry(): Promise<never> {
    return this.compacted();
  }

  untilTtlChanged(): Promise<never> {
    return this.compacted();
  }

  effects(): Promise<never> {
    return this.compacted();
  }

  readCommands(): Promise<never> {
    return Promise.reject(new TidelineError('bad-request', 'there are no data types here'));
  }

  checkRanges(): Promise<never> {
    return this.tryWrites();
  }

  tryWrites(): Promise<never> {
    return this.readCommands();
  }

  scanHashes(): Promise<never> {
    return Promise.reject(new TidelineError('bad-request', 'there are no hashes here'));
  }

  watch(request: Parameters<ViewQuery['watch']>[0]): Observable<WatchChunk> {
    const { prefix, partition } = request;
    return new Observable((subscriber) => {
      const folded = this.partition(request.view, partition);
      const send = (...events: WatchEvent[]): void => {
        const position = events[0].type === 'put' ? events[0].entry.offset : events[0].offset;
        subscriber.next({ events, position, release: () => undefined });
      };
      for (const entry of request.current === false ? [] : folded.entries.values()) {
        if (entry.key.subarray(0, prefix.length).equals(prefix)) send({ type: 'put', partition, entry });
      }
      send({ type: 'live', partition, offset: folded.position.offset });
      return folded.events.subscribe((event) => {
        const key = event.type === 'put' ? event.entry.key : event.type === 'live' ? null : event.key;
        if (key?.subarray(0, prefix.length).equals(prefix)) send(event);
      });
    });
  }

  async projections(): Promise<[]> {
    return [];
  }

  async parked(request: Parameters<ViewQuery['parked']>[0]) {
    return { events: [], more: false, position: this.partition(request.view, request.partition).position };
  }

  async stats(): Promise<readonly ViewStats[]> {
    const statsOf = async ({ name, partitions: count }: LogTopic): Promise<ViewStats> => {
      const partitions = await Promise.all(
        Array.from({ length: count }, async (_, partition) => {
          const folded = this.partition(name, partition);
          const { lastOffset: commitOffset } = await this.log.extent({ topic: name, partition });
          return { partition, ...folded.position, commitOffset, digest: '', entries: folded.entries.size, bytes: 0 };
        }),
      );
      const entries = partitions.reduce((sum, partition) => sum + partition.entries, 0);
      return { view: name, topic: name, kind: 'map', slots: 256, partitions, entries, bytes: 0 };
    };
    return Promise.all(this.log.topics.map(statsOf));
  }

  close(): void {
    for (const folded of this.partitions.values()) folded.close();
  }
}
