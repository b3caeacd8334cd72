import {
  LINEARIZABLE_READS,
  NO_OFFSET,
  TidelineError,
  asOffset,
  isTidelineError,
  partitionOf,
  type Clock,
  type Scheduler,
  type TopicReads,
} from '#kernel';
import type { FieldLists, FindRequest, Unique } from '#views';
import { gatewayServiceV1, readAllFound, type Answers, type FoundEntryMessage } from '#wire';
import { QUERY_OPTIONS, isKey, refuseIgnored, wrongKey } from './argument-checks.js';
import type { CommandResult, Consistency, ReadOptions, ScanOptions, ScanPage } from './client-requests.js';
import { findAll, type FindOptions, type Found } from './finds.js';
import { JointGets, type JointConsistency, type JointTarget } from './joint-gets.js';
import type { Pin } from './live/pins.js';
import type { AppendTarget } from './producer/append-port.js';
import { toBuffer } from './record-inputs.js';
import { asCommandResult, commandError, type RecordWriter } from './record-writer.js';
import type { Gateway } from './routing/gateway-pool.js';
import type { GatewayRouter } from './routing/gateway-router.js';
import { ViewEntry, keyBytes, type KeyInput } from './values.js';

type FoundPage = Awaited<ReturnType<Answers<typeof gatewayServiceV1>['scan']>>;

const SCAN_LIMIT_MAX = 10_000;
const FOUND_BYTES_MAX = 8 * 1024 * 1024;
/** Size limit of one answer to joint gets. Entries that do not fit are requested again one by one. */
const JOINT_ANSWER_BYTES_MAX = 256 * 1024;
const NOT_OF_SCANS = [...QUERY_OPTIONS, 'sorted', 'cursor'];
const READ_LAG_MS = 1_000;

export const NO_READ_OPTIONS: ReadOptions = {};

/** The reads of a TidelineClient from map views. */
export class ViewReader {
  private readonly jointGets: JointGets;
  /** Projections and derived views that have turned out to have several partitions. */
  private readonly partitioned = new Set<string>();

  constructor(
    private readonly router: GatewayRouter,
    private readonly writer: RecordWriter,
    readonly options: { readonly clock: Clock; readonly scheduler: Scheduler; readonly timeoutMs: number },
    private readonly only?: () => Gateway | undefined,
    private readonly pin?: Pick<Pin, 'id' | 'hold'>,
  ) {
    this.jointGets = new JointGets(this);
  }

  /** Returns a reader that asks no other gateway than this one. */
  through(only: () => Gateway | undefined): ViewReader {
    return new ViewReader(this.router, this.writer, this.options, only);
  }

  /** Returns a reader that reads at the pin, whatever the options of a read say. */
  at(pin: Pick<Pin, 'id' | 'hold'>): ViewReader {
    return new ViewReader(this.router, this.writer, this.options, this.only, pin);
  }

  private readonly ask: GatewayRouter['ask'] = (call, request, near, options) =>
    this.router.ask(call, request, near, options, this.only);

  get(view: string, key: KeyInput, options: ReadOptions): Promise<ViewEntry | null> {
    if (!isKey(key)) return Promise.reject(wrongKey(key));
    // The key is copied, because it is sent after this call.
    const bytes = Buffer.from(key as Uint8Array);
    const consistency = jointConsistencyOf(options, this.readsOf(view));
    const target = consistency && this.jointTargetOf(view, bytes, consistency);
    return target ? this.jointGets.get(target, bytes, consistency) : this.getAlone(view, bytes, options);
  }

  /**
   * The cluster's description has no projections and derived views, so these are assumed to have one partition until a gateway answers no key.
   * The client knows no offsets of theirs for a session.
   */
  private jointTargetOf(view: string, key: Buffer, consistency: JointConsistency): JointTarget | null {
    const partitions = this.router.topicIfKnown(view)?.partitions.length;
    if (partitions !== undefined)
      return { topic: view, partition: partitions === 1 ? 0 : partitionOf(key, partitions), partitions };
    return consistency === 'session' || this.partitioned.has(view)
      ? null
      : { topic: view, partition: 0, partitions: 1 };
  }

  async getAlone(view: string, key: Buffer, options: ReadOptions): Promise<ViewEntry | null> {
    const target = this.writer.targetIfKnown(view, key);
    const { entry, partition, position } = await this.ask(
      gatewayServiceV1.get,
      (timeoutMs) => ({ view, partition: null, key, ...this.readOf(view, options, target, timeoutMs) }),
      target,
      { ...options, kind: this.kindOf(view, options) },
    );
    this.writer.seen.note({ topic: view, partition }, position.offset);
    return entry === null ? null : new ViewEntry(entry, key);
  }

  async getTogether(
    target: JointTarget,
    keys: readonly Buffer[],
    consistency: JointConsistency,
  ): Promise<readonly (FoundEntryMessage | null | undefined)[]> {
    const { topic: view, partition, partitions } = target;
    const { found, position } = await this.ask(
      gatewayServiceV1.getMany,
      (timeoutMs) => ({
        view,
        partition,
        partitions,
        keys,
        bytesMax: JOINT_ANSWER_BYTES_MAX,
        // The offsets of a projection belong to whichever topic it has now.
        ...this.readOf(view, { consistency }, this.router.topicIfKnown(view) ? target : null, timeoutMs),
      }),
      target,
      { kind: consistency },
    );
    this.writer.seen.note(target, position.offset);
    const entries = readAllFound(found, keys.length);
    if (entries[0] === undefined && this.router.topicIfKnown(view) === undefined) this.partitioned.add(view);
    return entries;
  }

  /** `count` gets the number of partitions that have answered. */
  async scan(view: string, options: ScanOptions, count?: (partitions: number) => void): Promise<ScanPage> {
    refuseIgnored('a scan', options, NOT_OF_SCANS, 'select by prefix, index or range, and continue with after');
    const {
      prefix,
      index,
      range,
      after,
      limit = 100,
      bytesMax = 1024 * 1024,
      values = true,
      partition = null,
    } = options;
    if (!Number.isInteger(limit) || limit < 1 || limit > SCAN_LIMIT_MAX) {
      throw new TidelineError('bad-request', `limit is ${limit}; 1 to ${SCAN_LIMIT_MAX} is allowed`);
    }
    const partitions = this.router.topicIfKnown(view)?.partitions.length;
    if (index !== undefined && prefix !== undefined)
      throw new TidelineError('bad-request', 'a prefix does not go with an index');
    if (range !== undefined && (index ?? prefix) !== undefined)
      throw new TidelineError('bad-request', 'a range goes with neither a prefix nor an index');
    const only = partition ?? (partitions === 1 ? 0 : null);
    const target = only === null ? null : { topic: view, partition: only };
    const rangeOf = (timeoutMs: number) => ({
      view,
      partition,
      after: after === undefined ? null : toBuffer(keyBytes(after)),
      limit,
      bytesMax,
      values,
      ...this.pageReadOf(view, options, target, timeoutMs),
    });
    const pageOf = ({ entries, more, positions }: FoundPage): ScanPage => {
      this.noteSeen(view, positions);
      count?.(positions.length);
      return { entries: entries.map((entry) => new ViewEntry(entry, entry.key)), more };
    };
    if (range !== undefined) {
      const { from, to, order } = range;
      const bounds = {
        index: range.index,
        from: from?.toString() ?? null,
        to: to?.toString() ?? null,
        descending: order === 'desc',
      };
      const found = await this.ask(
        gatewayServiceV1.range,
        (timeoutMs) => ({ ...rangeOf(timeoutMs), ...bounds }),
        target,
        { ...options, kind: `scan ${this.kindOf(view, options)}` },
      );
      const place = found.entries.at(-1)?.place;
      return { ...pageOf(found), ...(place && { place }) };
    }
    const found = await (index === undefined
      ? this.ask(
          gatewayServiceV1.scan,
          (timeoutMs) => ({ ...rangeOf(timeoutMs), prefix: toBuffer(keyBytes(prefix ?? '')) }),
          target,
          { ...options, kind: `scan ${this.kindOf(view, options)}` },
        )
      : this.ask(
          gatewayServiceV1.lookup,
          (timeoutMs) => ({ ...rangeOf(timeoutMs), index: index.name, value: String(index.value) }),
          target,
          { ...options, kind: `scan ${this.kindOf(view, options)}` },
        ));
    return pageOf(found);
  }

  /** `count` gets the number of partitions behind each part of the answer. */
  find(view: string, options: FindOptions, count?: (partitions: number) => void): Promise<Found<ViewEntry>> {
    return findAll(options, async (request) => {
      const { entries, more, total, positions } = await this.findPart(view, request, options);
      count?.(positions.length);
      const next = more ? (entries.at(-1)?.place ?? null) : null;
      return { entries: entries.map((entry) => new ViewEntry(entry, entry.key)), total, next };
    });
  }

  /** Resolves with one answer of a gateway, which may end before the limit. */
  async findPart(view: string, request: FindRequest, options: ReadOptions) {
    const target = this.router.topicIfKnown(view)?.partitions.length === 1 ? { topic: view, partition: 0 } : null;
    const found = await this.ask(
      gatewayServiceV1.find,
      (timeoutMs) => ({
        view,
        ...request,
        bytesMax: FOUND_BYTES_MAX,
        values: true,
        ...this.pageReadOf(view, options, target, timeoutMs),
      }),
      target,
      { ...options, kind: `scan ${this.kindOf(view, options)}` },
    );
    this.noteSeen(view, found.positions);
    return found;
  }

  /** Resolves with the fields of each `unique` that a node knows of the view's topic. */
  async uniqueOf(view: string): Promise<FieldLists> {
    const text = await this.ask(gatewayServiceV1.declaration, { topic: view }, null).catch((error: unknown) => {
      // A node before 0.5.0 has neither this call nor constraints.
      if (isTidelineError(error, 'unsupported-version')) return 'null';
      throw error;
    });
    const declaration = JSON.parse(text) as { readonly constraints?: { readonly unique: readonly Unique[] } } | null;
    return declaration?.constraints?.unique.map(({ fields }) => fields) ?? [];
  }

  private pageReadOf(view: string, options: ReadOptions, target: AppendTarget | null, timeoutMs: number) {
    const seen = target === null ? this.writer.seen.of(view) : [];
    return {
      ...this.readOf(view, options, target, timeoutMs),
      seen: seen.map(({ partition, offset }) => ({ partition, offset: asOffset(offset) })),
    };
  }

  private noteSeen(view: string, positions: FoundPage['positions']): void {
    for (const { partition, offset } of positions) this.writer.seen.note({ topic: view, partition }, offset);
  }

  async readCommand<Result>(
    view: string,
    command: { readonly key: Buffer; readonly name: string; readonly args: readonly Buffer[] },
    options: ReadOptions,
  ): Promise<CommandResult<Result>> {
    // The answer does not name the partition, so the topic is looked up. An unknown view fails in the request below.
    if (this.router.topicIfKnown(view) === undefined) await this.router.topic(view).catch(() => undefined);
    const target = this.writer.targetIfKnown(view, command.key);
    const { results, position } = await this.ask(
      gatewayServiceV1.readCommands,
      (timeoutMs) => ({ view, commands: [command], ...this.readOf(view, options, target, timeoutMs) }),
      target,
      { ...options, kind: this.kindOf(view, options) },
    );
    if (target !== null) this.writer.seen.note(target, position.offset);
    const [answer] = results;
    if (!answer.ok) throw commandError(answer);
    return asCommandResult({ partition: target?.partition ?? 0, offset: position.offset }, answer.value);
  }

  /** Reads of one consistency usually take equally long. */
  private kindOf(view: string, { consistency }: ReadOptions): string {
    return consistency ?? this.readsOf(view).consistency;
  }

  private readsOf(view: string): TopicReads {
    return this.router.topicIfKnown(view)?.reads ?? LINEARIZABLE_READS;
  }

  /** Gateways before level 3 honour only one partition's offset, so a session read of all partitions is made linearizable. */
  private readOf(
    view: string,
    options: ReadOptions,
    target: AppendTarget | null,
    timeoutMs: number,
  ): {
    readonly consistency: Consistency | 'held' | 'pinned';
    readonly pin: string;
    readonly minOffset: number;
    readonly maxLagMs: number;
    readonly timeoutMs: number;
  } {
    const reads = this.readsOf(view);
    let { consistency = reads.consistency } = options;
    if (consistency === 'session' && target === null) consistency = 'linearizable';
    const seen = target === null ? NO_OFFSET : this.writer.seen.offsetOf(target);
    return {
      consistency: this.pin === undefined ? consistency : this.pin.hold === undefined ? 'pinned' : 'held',
      pin: this.pin?.id ?? '',
      minOffset: Math.max(seen, options.minOffset ?? 0),
      maxLagMs: options.maxLagMs ?? reads.maxLagMs ?? READ_LAG_MS,
      timeoutMs,
    };
  }
}

/** Returns null if the options require a request for this read alone. */
const jointConsistencyOf = (options: ReadOptions, reads: TopicReads): JointConsistency | null => {
  const { consistency = reads.consistency, minOffset, timeoutMs } = options;
  return consistency === 'bounded' || minOffset !== undefined || timeoutMs !== undefined ? null : consistency;
};
