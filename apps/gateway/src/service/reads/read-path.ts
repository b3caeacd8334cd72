import {
  ByteWriter,
  GET_KEYS_MAX,
  LEVEL_OF,
  NO_OFFSET,
  RESULT_OFFSETS_MAX,
  TidelineError,
  asLogTime,
  isTidelineError,
  partitionOf,
  ownerOfPartials,
  viewNameOf,
  viewOfStream,
  disclosedJson,
  type LogTime,
  type Offset,
} from '#kernel';
import { abilitiesOf, type CommandLog, type LogTopic, type PartitionLeader } from '#command-log';
import {
  assertHasValue,
  otherKeysOf,
  type ApplyResult,
  type Entry,
  type HashScanPage,
  type KeyCommand,
  type PagedEntry,
  type Position,
} from '#maps';
import {
  LINEARIZABLE,
  type Consistency,
  type DeadLetterPlace,
  KeyPlaces,
  isScattered,
  withoutOffset,
  ReadPoints,
  checkPartition,
  partitionOfKeys,
  type ViewTopic,
  ViewScans,
  type ScanRequest,
} from '#view-reads';
import {
  OPERATORS_FEATURE,
  checkFields,
  keysOfWhere,
  usesIsEmptyOrEndsWith,
  usesOperators,
  type ArchivePage,
  type ArchiveRequest,
  type CopiedStates,
  type DeclaredTopics,
  type RemovedEntry,
  type ProjectionDescription,
  type ReadPoint,
  type Selection,
  type ViewQuery,
  type ViewStats,
} from '#views';
import { COPY_ENTRY, writeNotAnswered } from '#wire';
import type { ListedDeadLetter } from '../records/record-json.js';
import { defer, filter, map, type Observable } from 'rxjs';
import type { ClusterLevel } from '../cluster-level.js';
import { checkCommandCount } from '../records/commands.js';
import type { GatewayLimits, GatewayTime } from '../gateway-options.js';
import { budgetedReads, type BudgetedReads } from '../memory/budgeted-reads.js';
import { RequestMemory } from '../memory/request-memory.js';
import { shownTo } from './dead-letter-rights.js';
import { withPartials } from './hidden-projections.js';
import { shownStream } from './shown-streams.js';
import { shownStats, withoutKeyCounts } from './withheld-counts.js';
import { type TopicDirectory } from '../topic-directory.js';
import { SYSTEM_USER, type User } from '../../access/user.js';

/** A page of late events ends with the partition that exceeds this size. */
const LATE_PAGE_BYTES = 1024 * 1024;

export interface ChangedKey {
  readonly key: Buffer;
  /** The offset of the record that has changed the entry, or null if it is unknown. */
  readonly offset: Offset | null;
}

export interface RemovedKey {
  readonly key: Buffer;
  /** False if the entry has expired. */
  readonly evicted: boolean;
}

/** The state that a read was answered from: the view's applied position and the partition's last known leader. */
export interface ReadPosition extends PartitionLeader {
  readonly partition: number;
  readonly position: Position;
  /** Log time at which expiry was judged. */
  readonly time: LogTime;
}

export interface EntryRead extends ReadPosition {
  readonly entry: Entry | null;
  /** The key's last expired or evicted entry. It is set only on request, and only if no entry is live. */
  readonly removed?: RemovedEntry | null;
}

export interface CommandsRead extends ReadPosition {
  /** The results in the order of the commands. */
  readonly results: readonly ApplyResult[];
}

interface CopyPlace {
  readonly view: string;
  readonly partition: number;
  readonly at: ReadPoint;
}

export interface CopiedEntries {
  readonly results: readonly ApplyResult[];
  readonly position: Position;
}

export interface ScanRead {
  readonly entries: readonly PagedEntry[];
  /** The number of all matches of a query that counts them. */
  readonly total?: number;
  /** There may be more after the last entry. */
  readonly more: boolean;
  readonly readPositions: readonly ReadPosition[];
}

export interface GetManyRequest {
  readonly view: string;
  readonly partition: number;
  /** The view's partition count as the client knows it. If it is wrong, the keys may be elsewhere, and none is answered. */
  readonly partitions: number;
  readonly keys: readonly Buffer[];
  readonly bytesMax: number;
}

export interface ReadPathParts {
  readonly log: CommandLog;
  readonly views: ViewQuery;
  readonly topics: TopicDirectory;
  readonly level: ClusterLevel;
  readonly declared?: DeclaredTopics;
  readonly limits: GatewayLimits;
  readonly time: GatewayTime;
  /** The budget that the gateway's requests share. Without it, the reads have one of their own. */
  readonly memory?: RequestMemory;
  /** Observes how long reads of entries take. */
  readonly readSeconds?: { observe(seconds: number): void } | undefined;
}

/** Reads of views at a stated consistency. */
export class ReadPath {
  readonly points: ReadPoints;
  private readonly views: BudgetedReads;
  private readonly scans: ViewScans;
  readonly places: KeyPlaces;

  constructor(protected readonly parts: ReadPathParts) {
    this.points = new ReadPoints(parts);
    this.views = budgetedReads(parts.views, parts.memory ?? new RequestMemory(parts));
    this.places = new KeyPlaces(parts, this.points);
    this.scans = new ViewScans(this.views, this.points, this.places);
  }

  async get(user: User, viewName: string, key: Buffer, wanted: Consistency, timeoutMs?: number): Promise<EntryRead> {
    user.allow('read', viewName, key);
    const { topics } = this.parts;
    const beganMs = this.parts.time.clock.monotonicMs();
    const deadlineMs = this.points.deadlineMs(timeoutMs);
    const readable = topics.knownView(viewName) ?? (await topics.readable(viewName));
    const { view, topic } = readable;
    const consistency = withoutOffset(topic, wanted);
    const place = this.places.of(readable, key, consistency, deadlineMs);
    const partition = typeof place === 'number' ? place : await place;
    const at =
      this.points.pointNow(topic, partition, consistency) ??
      (await this.points.pointFor(topic, partition, consistency, deadlineMs));
    const { entry, position } =
      this.views.getNow({ view, partition, key, at }) ??
      (await this.views.get({ view, partition, key, at, timeoutMs: this.points.remainingMs(deadlineMs) }));
    assertHasValue(entry);
    const { term, node, consistency: given } = this.leaderFor(topic, partition, at);
    const time = at.time ?? position.logTime;
    this.observe(beganMs);
    return { entry, partition, position, time, term, node, ...(given && { consistency: given }) };
  }

  /** Returns the leader to report with a read. A read of an external topic, or of several source partitions, is `latest`, not linearizable. */
  private leaderFor(topic: ViewTopic, partition: number, at: ReadPoint): PartitionLeader {
    const leader = this.parts.topics.leaderOf({ topic: topic.name, partition });
    const isLatest = topic.derived
      ? at.maxLagMs === 0 && !topic.derived.hasOneSource
      : topic.external && at.time !== null;
    return isLatest ? { ...leader, consistency: 'latest' } : leader;
  }

  /** Reads like `get`. If no entry is live, the answer has the last removed entry, archived or not. */
  async getOrRemoved(
    user: User,
    viewName: string,
    key: Buffer,
    wanted: Consistency,
    timeoutMs?: number,
  ): Promise<EntryRead> {
    user.allow('read', viewName, key);
    const deadlineMs = this.points.deadlineMs(timeoutMs);
    const { view, topic } = await this.parts.topics.readable(viewName);
    const consistency = withoutOffset(topic, wanted);
    const partition = await this.places.of({ view, topic }, key, consistency, deadlineMs);
    const at = await this.points.pointFor(topic, partition, consistency, deadlineMs);
    const asked = { view, partition, key, at, timeoutMs: this.points.remainingMs(deadlineMs) };
    const found = await this.views.getOrRemoved(asked);
    assertHasValue(found.entry);
    const time = at.time ?? found.position.logTime;
    return { ...found, partition, time, ...this.leaderFor(topic, partition, at) };
  }

  /** Reads like `get`, for keys that the client has mapped to one partition. The entries come encoded, ready to be forwarded. */
  async getMany(
    user: User,
    request: GetManyRequest,
    consistency: Consistency,
    timeoutMs?: number,
  ): Promise<{ readonly found: Buffer; readonly position: Position }> {
    const { topics } = this.parts;
    const beganMs = this.parts.time.clock.monotonicMs();
    const deadlineMs = this.points.deadlineMs(timeoutMs);
    const { partition, keys, bytesMax } = request;
    if (!user.may('read', request.view)) for (const key of keys) user.allow('read', request.view, key);
    if (keys.length > GET_KEYS_MAX) {
      throw new TidelineError('bad-request', `${keys.length} keys in one request; at most ${GET_KEYS_MAX} are allowed`);
    }
    const { view, topic } = topics.knownView(request.view) ?? (await topics.readable(request.view));
    if (request.partitions !== topic.partitions || isScattered(topic)) return notAnswered(keys.length);
    checkPartition(topic, partition);
    const at = await this.points.pointFor(topic, partition, consistency, deadlineMs);
    const read = await this.views.getMany({
      view,
      partition,
      keys,
      bytesMax,
      at,
      timeoutMs: this.points.remainingMs(deadlineMs),
    });
    this.observe(beganMs);
    return read;
  }

  /** Runs read commands on keys of one partition, all at one position of the view. Each command gets a result or an error. */
  async commands(
    user: User,
    viewName: string,
    commands: readonly KeyCommand[],
    consistency: Consistency,
    timeoutMs?: number,
  ): Promise<CommandsRead> {
    const { topics, level } = this.parts;
    checkCommandCount(commands.length);
    if (!level.supportsAllFeatures) for (const command of commands) level.assertKnows(command);
    const keyed = commands.flatMap(({ key, name, args }) =>
      [key, ...otherKeysOf(name, args)].map((each) => ({ key: each })),
    );
    if (!user.may('read', viewName)) for (const { key } of keyed) user.allow('read', viewName, key);
    const beganMs = this.parts.time.clock.monotonicMs();
    const deadlineMs = this.points.deadlineMs(timeoutMs);
    const { view, topic } = topics.knownView(viewName) ?? (await topics.readable(viewName));
    // Commands on keys that may be in any partition are for map views alone, and this throws the reason.
    if (isScattered(topic) && view !== topic.name) await topics.view(view);
    if (isScattered(topic))
      return this.scatteredCommands(topic, commands, withoutOffset(topic, consistency), deadlineMs);
    const partition = partitionOfKeys(keyed, topic.partitions);
    const at = await this.points.pointFor(topic, partition, consistency, deadlineMs);
    const asked = { view, partition, commands, at };
    const answer =
      this.views.readCommandsNow(asked) ??
      (await this.views.readCommands({ ...asked, timeoutMs: this.points.remainingMs(deadlineMs) }));
    const time = at.time ?? answer.position.logTime;
    this.observe(beganMs);
    // An object that begins with a spread and then gains members costs V8 new hidden classes on every call.
    const { results, position } = answer;
    return { results, position, partition, time, ...this.leaderFor(topic, partition, at) };
  }

  /** Runs each command in the partition that has its key. The position is that of the first command's partition. */
  private async scatteredCommands(
    topic: LogTopic,
    commands: readonly KeyCommand[],
    consistency: Consistency,
    deadlineMs: number,
  ): Promise<CommandsRead> {
    const placeOf = await this.places.in(topic.name, topic, consistency, deadlineMs);
    const places = commands.map(({ key, name, args }) => {
      const place = placeOf(key);
      if (otherKeysOf(name, args).every((other) => placeOf(other) === place)) return place;
      throw new TidelineError('cross-partition', 'the keys are in different partitions');
    });
    const results: ApplyResult[] = [];
    const reads = [...new Set(places)].map(async (partition) => {
      const indexes = [...places.keys()].filter((index) => places[index] === partition);
      const at = await this.points.pointFor(topic, partition, consistency, deadlineMs);
      const asked = { view: topic.name, partition, commands: indexes.map((index) => commands[index]), at };
      const answer = await this.views.readCommands({ ...asked, timeoutMs: this.points.remainingMs(deadlineMs) });
      for (const [nth, index] of indexes.entries()) results[index] = answer.results[nth];
      const { position } = answer;
      return { partition, position, time: at.time ?? position.logTime, ...this.leaderFor(topic, partition, at) };
    });
    return { ...(await Promise.all(reads))[0], results };
  }

  /** Returns the linearizable read point at which a script copies entries of a partition. */
  copyPoint({ view: topic, partition }: { readonly view: string; readonly partition: number }): Promise<ReadPoint> {
    const known = this.parts.topics.known(topic);
    if (known !== null && isScattered(known)) {
      const message = `the keys of topic ${topic} may be in any partition, and a script reads only one`;
      return Promise.reject(new TidelineError('cross-partition', message));
    }
    const deadlineMs = this.points.deadlineMs(undefined);
    const point = (): Promise<ReadPoint> => this.points.timedPoint(topic, partition, deadlineMs);
    return abilitiesOf(known).needsDrain ? this.points.drainIntake(topic, deadlineMs).then(point) : point();
  }

  /** Runs `copy-entry` for each key, from this byte of its value on. The caller must check the user's rights for each command of the script. */
  copies(place: CopyPlace, keys: readonly Buffer[], from = 0): Promise<CopiedEntries> {
    const { views, limits } = this.parts;
    const args = from === 0 ? [] : [Buffer.from(String(from))];
    const commands = keys.map((key) => ({ key, name: COPY_ENTRY, args }));
    return views.readCommands({ ...place, commands, timeoutMs: limits.readTimeoutMs });
  }

  /** Copies the entries synchronously. Returns null if the view is in another process or has not reached the read point. */
  copiesNow({ view, partition, at }: CopyPlace, keys: readonly Buffer[]): CopiedStates | null {
    return this.parts.views.copiesNow?.({ view, partition, at, keys }) ?? null;
  }

  /** Emits the keys of written or removed entries, for client tracking. The first emission is empty; no later change is missed. */
  changedKeys(place: { readonly view: string; readonly partition: number }): Observable<readonly ChangedKey[]> {
    const topic = this.parts.topics.known(place.view);
    // Only in a map view of this cluster's log does each change have the offset of its own record.
    const hasOffsets = topic !== null && topic.external === undefined;
    return defer(() => {
      let lastOffset = 0;
      return this.parts.views.watch({ ...place, prefix: Buffer.alloc(0), current: false }).pipe(
        map(({ events, release }) => {
          const keys: ChangedKey[] = [];
          for (const event of events) {
            const { offset } = event.type === 'put' ? event.entry : event;
            // An entry that expires, or gets another time to live, comes with the offset of its earlier write.
            const isOwn = hasOffsets && (event.type === 'delete' || (event.type === 'put' && offset > lastOffset));
            lastOffset = Math.max(lastOffset, offset);
            if (event.type === 'live') continue;
            const { key } = event.type === 'put' ? event.entry : event;
            keys.push({ key: Buffer.from(key), offset: isOwn ? offset : null });
          }
          release();
          return keys;
        }),
      );
    });
  }

  /** Emits the keys of expired and evicted entries. The first emission tells that the watch has begun. */
  removedKeys(place: { readonly view: string; readonly partition: number }): Observable<readonly RemovedKey[]> {
    return this.parts.views.watch({ ...place, prefix: Buffer.alloc(0), current: false }).pipe(
      map(({ events, release }) => {
        const keys = events.flatMap((event) =>
          event.type === 'expire' ? { key: Buffer.from(event.key), evicted: event.evicted === true } : [],
        );
        release();
        return keys;
      }),
    );
  }

  /**
   * Emits when the watch has begun, and whenever the key is written. It reveals no value: the caller reads the entry again with its user's
   * rights. It asks for no current entries, since their page would make the view sort its keys, and keep them sorted at every write.
   */
  puts({ view, key }: { readonly view: string; readonly key: Buffer }): Observable<void> {
    const partitions = this.parts.topics.knownView(view)?.topic.partitions ?? 1;
    const partition = partitionOf(key, partitions);
    return this.parts.views.watch({ view, partition, partitions, prefix: key, current: false }).pipe(
      filter(({ events, release }) => {
        release();
        return events.some((event) => event.type === 'live' || (event.type === 'put' && event.entry.key.equals(key)));
      }),
      map(() => undefined),
    );
  }

  /** Returns a page of the expired entries in the view's archive. */
  async archive(user: User, request: ArchiveRequest): Promise<ArchivePage> {
    if (request.key === null) user.allowAll('read', request.view);
    else user.allow('read', request.view, request.key);
    const { view } = await this.parts.topics.current(request.view);
    return this.views.archive({ ...request, view, at: undefined });
  }

  async scan(
    user: User,
    viewName: string,
    request: ScanRequest,
    consistency: Consistency,
    timeoutMs?: number,
  ): Promise<ScanRead> {
    allowSelection(user, viewName, request.selection);
    if (request.selection.kind === 'find') {
      this.parts.level.assert(LEVEL_OF.queries, 'find');
      if (usesOperators(request.selection.query)) this.parts.level.assert(LEVEL_OF.queryOperators, OPERATORS_FEATURE);
      if (usesIsEmptyOrEndsWith(request.selection.query.where))
        this.parts.level.assert(LEVEL_OF.isEmptyAndEndsWith, 'queries with isEmpty or endsWith');
      // A constraint asks for any parent's key, also one that the field cannot hold.
      if (user !== SYSTEM_USER) checkFields(this.parts.declared?.byName.get(viewName), request.selection.query);
      // A constraint brings its own index, so no developer should be told to add one.
      else request = { ...request, selection: { ...request.selection, isAdHoc: true } };
    }
    const deadlineMs = this.points.deadlineMs(timeoutMs);
    const readable = await this.parts.topics.readable(viewName);
    const { reached, ...page } = await this.scans.scan(readable, request, consistency, deadlineMs);
    const readPositions = reached.map(({ partition, at, position }) => {
      const { term, node, consistency: given } = this.leaderFor(readable.topic, partition, at);
      return {
        partition,
        position,
        time: at.time ?? position.logTime,
        term,
        node,
        ...(given && { consistency: given }),
      };
    });
    return { ...page, readPositions };
  }

  /** Returns a page of one partition's keys. The server keeps no state between pages. */
  async scanHashes(
    user: User,
    viewName: string,
    request: { readonly partition: number; readonly from: number; readonly limit: number },
    consistency: Consistency,
  ): Promise<HashScanPage> {
    user.allowAll('read', viewName);
    const deadlineMs = this.points.deadlineMs(undefined);
    const { view, topic } = await this.parts.topics.readable(viewName);
    checkPartition(topic, request.partition);
    const at = await this.points.pointOfAll(topic, request.partition, consistency, deadlineMs);
    const timeoutMs = this.points.remainingMs(deadlineMs);
    const placeOf = isScattered(topic) ? await this.places.in(view, topic, consistency, deadlineMs) : null;
    const page = await this.parts.views.scanHashes({ ...request, view, at, timeoutMs });
    return placeOf === null
      ? page
      : { ...page, keys: page.keys.filter(({ key }) => placeOf(key) === request.partition) };
  }

  async results(
    user: User,
    request: {
      readonly view: string;
      readonly partition: number;
      readonly firstOffset: Offset;
      readonly lastOffset: Offset;
      readonly timeoutMs: number;
    },
  ): Promise<{ readonly results: readonly ApplyResult[]; readonly position: Position }> {
    user.allowAll('read', request.view);
    checkPartition(await this.parts.topics.view(request.view), request.partition);
    const offsets = request.lastOffset - request.firstOffset + 1;
    if (offsets > RESULT_OFFSETS_MAX) {
      throw new TidelineError(
        'bad-request',
        `results of ${offsets} offsets; at most ${RESULT_OFFSETS_MAX} are allowed`,
      );
    }
    return this.parts.views.results({
      ...request,
      timeoutMs: this.points.remainingMs(this.points.deadlineMs(request.timeoutMs)),
    });
  }

  /** Returns a page of a view's skipped events and then its left-out rows, or with `isLate` of its late events, by partition and offset from behind `after`. */
  async parked(
    user: User,
    viewName: string,
    request: {
      readonly after: { readonly partition: number; readonly offset: Offset };
      readonly limit: number;
      readonly isLate?: boolean;
      readonly timeoutMs?: number | undefined;
    },
  ): Promise<{ readonly events: readonly ListedDeadLetter[]; readonly more: boolean }> {
    user.allowAll('read', viewName);
    const places = await this.parts.topics.deadLetterPlaces(viewName);
    const { isLate = false } = request;
    if (isLate && !viewName.startsWith(viewOfStream(''))) {
      const stream = viewOfStream(viewName);
      const hints = [
        `view ${viewName} is no stream, and only streams list late events`,
        places.some(({ topic }) => topic.derived) &&
          `A derived view only counts the events that its windows drop: tideline view describe ${viewName}`,
        this.parts.topics.knownView(stream) !== null && `If you mean the stream ${viewName}, ask for ${stream}`,
      ];
      throw new TidelineError('bad-request', hints.filter(Boolean).join('. '));
    }
    const deadlineMs = this.points.deadlineMs(request.timeoutMs);
    const pageOf = async ({ view, topic, partition }: DeadLetterPlace, after: Offset, limit: number) => {
      const pageAt = (at: ReadPoint) =>
        this.parts.views.parked({
          view,
          partition,
          after,
          limit,
          isLate,
          at,
          timeoutMs: this.points.remainingMs(deadlineMs),
        });
      return this.points
        .pointOfAll(topic, partition, LINEARIZABLE, deadlineMs)
        .then(pageAt)
        .catch((error: unknown) => {
          // A halted view never reaches the barrier, but its list can still be read.
          if (!isTidelineError(error, 'view-halted')) throw error;
          return pageAt({ offset: NO_OFFSET, time: null });
        });
    };
    const events: ListedDeadLetter[] = [];
    for (let number = request.after.partition; number < places.length; number++) {
      const place = places[number];
      const limit = request.limit - events.length;
      if (limit === 0) return { events, more: true };
      const after = number === request.after.partition ? request.after.offset : NO_OFFSET;
      if (place.topic.derived) {
        // A host has one list of rows for all its partitions, and every host has the rows of a joined table.
        const pages = await Promise.all(
          places.filter(({ topic }) => topic.derived).map((it) => pageOf(it, after, limit)),
        );
        const byHash = new Map(pages.flatMap((page) => page.events.map((row) => [row.offset, row])));
        const rows = [...byHash.values()].sort((a, b) => a.offset - b.offset);
        events.push(
          ...rows.slice(0, limit).map((row) => ({ ...shownTo(user, place, row), partition: number, source: null })),
        );
        return { events, more: rows.length > limit || pages.some(({ more }) => more) };
      }
      const page = await pageOf(place, after, limit);
      // A host of 0.5.0 lists no late events, and answers with its skipped ones.
      if (isLate && page.events.some(({ late }) => late === undefined)) continue;
      const source = { topic: place.topic.name, partition: place.partition };
      events.push(...page.events.map((event) => ({ ...shownTo(user, place, event), partition: number, source })));
      if (page.more) return { events, more: true };
      if (isLate && events.reduce((bytes, { value }) => bytes + (value?.length ?? 0), 0) > LATE_PAGE_BYTES)
        return { events, more: true };
    }
    return { events, more: false };
  }

  /** Statistics of the views that the user may know of. */
  async stats(user: User): Promise<readonly ViewStats[]> {
    user.enter();
    const stats = await this.parts.views.stats();
    return stats
      .filter(
        ({ view, topic }) =>
          user.mayKnow(view) && ownerOfPartials(view) === null && this.parts.topics.known(topic) !== null,
      )
      .map((each) => shownStats(user, each));
  }

  async projections(user: User): Promise<readonly ProjectionDescription[]> {
    user.enter();
    const all = disclosedJson(withPartials(await this.parts.views.projections()), user.mayRead);
    const mayKnow = (view: string): boolean => user.mayKnow(view);
    return all
      .filter(({ view }) => mayKnow(view))
      .map((each) => (each.stream ? { ...each, stream: shownStream(each, all, mayKnow) } : each))
      .map((each) => withoutKeyCounts(user, each));
  }

  /** Describes the projections that apply events for a view, which are hidden ones for a derived view. Nothing in it is withheld. */
  async appliersOf(name: string): Promise<readonly ProjectionDescription[]> {
    const all = await this.parts.views.projections();
    return all.filter(({ view, derived }) => viewNameOf(view) === name && derived === undefined);
  }

  private observe(beganMs: number): void {
    const { readSeconds, time } = this.parts;
    readSeconds?.observe((time.clock.monotonicMs() - beganMs) / 1000);
  }
}

/** A selection needs the right to every key that it could have, since its total and its refusal would tell of the others. */
export const allowSelection = (user: User, view: string, selection: Selection): void => {
  if (selection.kind !== 'find')
    return user.allowAll('read', view, selection.kind === 'scan' ? selection.prefix : undefined);
  const { where, prefix } = selection.query;
  const keys = keysOfWhere(where);
  if (keys !== null) {
    user.know(view);
    if (!user.may('read', view)) for (const key of keys) user.allow('read', view, Buffer.from(key));
    return;
  }
  try {
    user.allowAll('read', view, Buffer.from(prefix));
  } catch (error) {
    if (isTidelineError(error, 'forbidden'))
      error.message += ', or a query with the prefix or $key of keys that it may read';
    throw error;
  }
};

const notAnswered = (count: number): { found: Buffer; position: Position } => {
  const writer = new ByteWriter(count);
  for (let i = 0; i < count; i++) writeNotAnswered(writer);
  return { found: writer.finish(), position: { offset: NO_OFFSET, logTime: asLogTime(0) } };
};
