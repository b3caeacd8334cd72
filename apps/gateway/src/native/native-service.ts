import { LEVEL_OF, NO_NODE, asOffset, isTidelineError, toTidelineError, disclosedError, TidelineError } from '#kernel';
import type { PagedEntry } from '#maps';
import {
  parseAddress,
  sendChunks,
  serveCalls,
  servedCalls,
  type Connection,
  type ConnectionHandler,
  type StreamProducer,
  type Responder,
} from '#net';
import { findSelectionOf, consistencyOf, type Consistency, type ScanRequest } from '#view-reads';
import {
  backupServiceV1,
  gatewayLoginV1,
  gatewayServiceV1,
  type GatewayRead,
  type GatewayScanRequest,
  type GatewayWatchRequest,
  type WatchEventMessage,
} from '#wire';
import { Observable, takeUntil } from 'rxjs';
import type { Access } from '../access/access.js';
import { positionOf } from '../groups/group-offsets.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { backupSourceFor } from '../service/backup-source.js';
import { constraintsOfViews } from '../service/described-constraints.js';
import { jsonSchemasOf } from '../service/json-schemas.js';
import { outlineOf } from '../service/schema-outline.js';
import { checkRecord } from '../service/records/record-json.js';
import type { ChangeStream } from '../service/streams/change-stream.js';
import { checkIdempotencyKey } from '../service/writes/write-path.js';
import type { User } from '../access/user.js';
import { LATE_EVENTS_MAX, findRequestOf, queryOf } from '#views';
import { withCheckedQueries } from '../transactions/transaction-request.js';
import { serveDeletion } from './deletion-stream.js';
import { ReleasedClients, asInvalidValue, wholeBatchRefusal } from './released-clients.js';

/** Bytes that a tail reads ahead while its reader has no credit. */
const TAIL_READ_AHEAD_BYTES = 256 * 1024;
/** The most events in one item of a watch. */
const WATCH_ITEM_EVENTS_MAX = 256;
/** The most bytes in one item of a watch. The stream pauses while a full item waits for credit. */
const WATCH_ITEM_BYTES_MAX = 256 * 1024;

const readOf = ({
  consistency,
  minOffset,
  maxLagMs,
  pin,
  seen = [],
}: GatewayRead & Partial<Pick<GatewayScanRequest, 'seen'>>): Consistency => {
  if (consistency === 'pinned') return { kind: 'pinned', pin };
  return consistencyOf({
    consistency,
    minOffset:
      seen.length > 0
        ? new Map(seen.map(({ partition, offset }) => [partition, offset]))
        : minOffset === 0
          ? null
          : asOffset(minOffset),
    maxLagMs: consistency === 'bounded' ? maxLagMs : null,
  });
};

/** Every entry of a range or a query has a place. */
const withPlaces = <Page extends { readonly entries: readonly PagedEntry[] }>(page: Page) =>
  page as Omit<Page, 'entries'> & { readonly entries: readonly Required<PagedEntry>[] };

/**
 * Answers a user's requests over the native protocol (libs/wire gateway-service-v1.ts). Batches pass through as they were encoded.
 * `level` is that of the client, and `released` serves those before 0.3.0.
 */
const serveUser = (
  services: ProtocolServices,
  user: User,
  level: number,
  older: ReleasedClients,
): ConnectionHandler => {
  const released = level < LEVEL_OF.splits ? older : null;
  const { groups, limits, reads, records, writes, topics, streams } = services;
  const inKnownTerms = <Answer>(answer: Promise<Answer>): Promise<Answer> =>
    level >= LEVEL_OF.constraints ? answer : answer.catch(asInvalidValue);
  const entriesOf = async (
    request: GatewayRead &
      Pick<GatewayScanRequest, 'seen'> &
      Omit<ScanRequest, 'selection'> & { readonly view: string },
    selection: ScanRequest['selection'],
  ) => {
    const limit = Math.min(request.limit, limits.scanEntriesMax);
    const bytesMax = Math.min(request.bytesMax, limits.scanBytesMax);
    const asked = { ...request, selection, limit, bytesMax };
    const page = await reads.scan(user, request.view, asked, readOf(request), request.timeoutMs || undefined);
    const positions = page.readPositions.map(({ partition, position }) => ({ partition, ...position }));
    return { entries: page.entries, more: page.more, total: page.total ?? 0, positions };
  };
  const endAfter = (serving: Promise<void>, producer: StreamProducer): void =>
    void serving.then(
      () => producer.end(null),
      (thrown: unknown) => producer.end(disclosedError(toTidelineError(thrown), user.mayRead)),
    );
  return serveCalls(
    'gateway',
    servedCalls(gatewayServiceV1, {
      // Clients take gateways that name the same node for one process, so a gateway without a node names none.
      describe: async () => ({
        ...(await topics.describe(user)),
        node: services.ownNode ?? NO_NODE,
        recordBytesMax: limits.recordBytesMax,
      }),
      createTopic: ({ name, ...settings }) => topics.create(user, name, settings),
      alterTopic: ({ name, ...changes }) => topics.alter(user, name, changes),
      deleteTopic: ({ name }) => topics.delete(user, name),
      append: ({ topic, partition, batch, ...options }) => {
        const appended = inKnownTerms(writes.appendBatch(user, { topic, partition }, batch, options));
        if (level >= LEVEL_OF.declaredTopics) return appended;
        return appended.catch((error: unknown) => {
          if (isTidelineError(error, 'invalid-value')) throw wholeBatchRefusal(error, batch);
          if (released === null) throw error;
          return released.refuse(error, batch);
        });
      },
      validate: async ({ topic, batch }) => services.admission.checkAhead(user, topic, batch),
      needs: async ({ topic, batch }) => {
        services.admission.checkAhead(user, topic, batch);
        return JSON.stringify(await services.commits.needsOf(user, topic, batch, limits.writeTimeoutMs));
      },
      declaration: async ({ topic }) => {
        user.know(topic);
        const found = services.declared.byName.get(topic);
        return JSON.stringify(
          found
            ? {
                isChecked: found.check === 'node',
                schemas: jsonSchemasOf(found, outlineOf),
                recordsMax: services.commits.recordsMaxOf(topic),
                constraints: constraintsOfViews(services.declared, user).get(topic),
              }
            : null,
        );
      },
      transact: async ({ request, timeoutMs }) => {
        checkIdempotencyKey(request.idempotencyKey, 'idempotencyKey');
        for (const { record } of request.writes) checkRecord(record as Parameters<typeof checkRecord>[0], limits);
        return inKnownTerms(services.transactor.run(user, withCheckedQueries(request), timeoutMs));
      },
      deleteMany: (request, producer) => endAfter(serveDeletion(services.deletions, user, request, producer), producer),
      referencesAbove: async ({ topic }) => services.cascadeReads.referencesAbove(user, topic),
      namingRows: (request) => services.cascadeReads.namingRows(user, request),
      readValues: async (request) => services.cascadeReads.readValues(user, request),
      get: (request) => reads.get(user, request.view, request.key, readOf(request), request.timeoutMs || undefined),
      getMany: (request) => {
        const bytesMax = Math.min(request.bytesMax, limits.scanBytesMax);
        return reads.getMany(user, { ...request, bytesMax }, readOf(request), request.timeoutMs || undefined);
      },
      readCommands: (request) =>
        reads.commands(user, request.view, request.commands, readOf(request), request.timeoutMs || undefined),
      scan: ({ prefix, ...request }) => entriesOf(request, { kind: 'scan', prefix }),
      lookup: ({ index, value, ...request }) => entriesOf(request, { kind: 'lookup', index, value }),
      range: ({ index, from, to, descending, ...request }) =>
        entriesOf(request, { kind: 'range', index, from, to, descending }).then(withPlaces),
      find: async ({ query, counts, offset, ...request }) => {
        const checked = findRequestOf({ ...queryOf(query), offset, total: counts });
        return withPlaces(await entriesOf({ ...request, partition: null }, findSelectionOf(checked)));
      },
      flushChanges: (request) => services.flushable.flush(user, request),
      holdIntake: (request) => services.holdIntake(user, request),
      holdWrites: (request) => services.transactions.holdWrites(user, request),
      pin: ({ views, timeoutMs }) => services.transactions.pins.make(user, views, timeoutMs),
      results: (request) => reads.results(user, request),
      archive: (request) => reads.archive(user, request),
      // An earlier client would take the zeros of withheld counts for true.
      views: async () =>
        (await reads.stats(user)).filter(({ isWithheld }) => !isWithheld || level >= LEVEL_OF.withheldCounts),
      projections: () => reads.projections(user),
      lateEvents: ({ view, after, limit, timeoutMs }) =>
        reads.parked(user, view, { after, limit: Math.min(limit, LATE_EVENTS_MAX), isLate: true, timeoutMs }),
      extent: (target) => records.extent(user, target),
      barrier: async (target) => ({ ...(await records.barrier(user, target)), ...topics.leaderOf(target) }),
      openSession: (target) => writes.openSession(user, target),
      offsetAtTime: (request) => records.offsetAtTime(user, request, request.time),
      fetch: async (request) => {
        const maxBytes = Math.min(Math.max(1, request.maxBytes), limits.fetchBytesMax);
        const maxWaitMs = Math.min(request.maxWaitMs, limits.fetchWaitMsMax);
        return records.fetchWithinBudget(user, request, request.from, {
          maxBytes,
          maxWaitMs,
          raw: request.raw,
          effects: request.effects,
        });
      },
      joinGroup: async (request) => {
        for (const topic of request.topics) user.allowAll('read', topic);
        return streams.untilClosed((await groups.membersOf(user, request.group)).join(request));
      },
      groupHeartbeat: async (request) => (await groups.membersOf(user, request.group)).heartbeat(request),
      commitOffsets: async (request) => {
        for (const { topic } of request.offsets) user.allowAll('read', topic);
        return (await groups.membersOf(user, request.group)).commit(request);
      },
      leaveGroup: async (request) => (await groups.membersOf(user, request.group)).leave(request),
      committedOffset: async ({ group, letterLog, ...place }) => {
        groups.allow(user, group);
        user.allowAll('read', place.topic);
        if (letterLog !== undefined) return groups.offsets.inLetters(group, place, letterLog);
        return positionOf((await groups.offsets.at(group, [place]))[0]);
      },
      reportFailure: (report) => groups.reportFailure(user, report),
      replayPartitions: (request) => services.replays.partitions(user, request),
      nextReplay: (request) => services.replays.next(user, request),
      tail: ({ topic, partition, topicGroup, from, raw, effects }, producer) => {
        const id = topicGroup > 0 ? topics.idOf(topicGroup) : undefined;
        const target = { topic, partition, ...(id !== undefined && { id }) };
        const chunks = records
          .batches(user, target, from, { creditBytes: TAIL_READ_AHEAD_BYTES, raw, effects })
          .pipe(takeUntil(new Observable((subscriber) => streams.add('tails', (error) => subscriber.error(error)))));
        sendChunks(producer, released?.untilSplit(topic, chunks) ?? chunks, gatewayServiceV1.tail.encodeItem);
      },
      watch: (request, producer) => endAfter(serveWatch(services, user, request, producer), producer),
      changes: (request, producer) => endAfter(serveChanges(services.changes(user, request), producer), producer),
    }).concat(servedCalls(backupServiceV1, backupSourceFor(user, services.backupParts))),
  );
};

/** Nodes send each other errors with their confidential parts, and the same protocol must not give those to every client. */
class UserResponder implements Responder {
  constructor(
    private readonly responder: Responder,
    private readonly user: User,
  ) {}

  get cancelled(): boolean {
    return this.responder.cancelled;
  }

  get timeoutMs(): number | undefined {
    return this.responder.timeoutMs;
  }

  get level(): number {
    return this.responder.level;
  }

  ok(payload: Parameters<Responder['ok']>[0]): void {
    this.responder.ok(payload);
  }

  fail(error: TidelineError): void {
    this.responder.fail(disclosedError(error, this.user.mayRead));
  }
}

const QUERY_METHODS: ReadonlySet<number> = new Set([gatewayServiceV1.find.method, gatewayServiceV1.deleteMany.method]);

/** Returns the error for a query that exceeds `--request-bytes-max`, or null. It is judged before it is parsed. */
const queryRefusalOf = (method: number, payload: Buffer, limit: number): TidelineError | null =>
  payload.length > limit && QUERY_METHODS.has(method)
    ? new TidelineError('request-too-large', `the query has more than ${limit} bytes (--request-bytes-max)`, {
        details: { option: 'request-bytes-max', limit },
      })
    : null;

/** Answers the requests of native clients. A connection is a guest's until it has logged in. */
export const serveGateway = (
  services: ProtocolServices,
  access: Pick<Access, 'guest' | 'identify'>,
): ConnectionHandler => {
  const users = new WeakMap<Connection, User>();
  /** Cancels the listener that closes a connection when its credentials become invalid. The client then reconnects and logs in again. */
  const endings = new WeakMap<Connection, () => void>();
  const enter = (connection: Connection, user: User): void => {
    endings.get(connection)?.();
    users.set(connection, user);
    endings.set(
      connection,
      user.onEnd((error) => connection.goAway(error)),
    );
  };
  const released = new ReleasedClients(services.topics);
  const handlersByLevel = new Map<number, WeakMap<User, ConnectionHandler>>();
  const handlerOf = (connection: Connection): ConnectionHandler => {
    const user = users.get(connection)!;
    const { level } = connection;
    let handlers = handlersByLevel.get(level);
    if (handlers === undefined) handlersByLevel.set(level, (handlers = new WeakMap()));
    let handler = handlers.get(user);
    if (handler === undefined) handlers.set(user, (handler = serveUser(services, user, level, released)));
    return handler;
  };
  const logIn = async (payload: Buffer, connection: Connection): Promise<string> => {
    const address = parseAddress(connection.remoteAddress).host;
    const user = await access.identify(gatewayLoginV1.decodeRequest(payload, connection.level), {
      door: 'native',
      address,
    });
    enter(connection, user);
    return user.name;
  };
  return {
    opened: (connection) => enter(connection, access.guest('native')),
    closed: (connection) => endings.get(connection)?.(),
    request(method, payload, responder, connection) {
      const refusal = queryRefusalOf(method, payload, services.limits.requestBytesMax);
      if (refusal !== null) return responder.fail(refusal);
      if (method !== gatewayLoginV1.method)
        return handlerOf(connection).request(
          method,
          payload,
          new UserResponder(responder, users.get(connection)!),
          connection,
        );
      logIn(payload, connection).then(
        (name) => responder.ok(gatewayLoginV1.encodeResponse({ name }, connection.level)),
        (thrown: unknown) => responder.fail(toTidelineError(thrown)),
      );
    },
    stream(method, payload, producer, connection) {
      const refusal = queryRefusalOf(method, payload, services.limits.requestBytesMax);
      if (refusal === null) handlerOf(connection).stream(method, payload, producer, connection);
      else producer.end(refusal);
    },
    post: () => undefined,
  };
};

const serveChanges = async (starting: Promise<ChangeStream>, producer: StreamProducer): Promise<void> => {
  const stream = await starting;
  let resume = (): void => undefined;
  producer.onCancel(() => stream.end(null));
  producer.onCredit(() => producer.credit > 0 && resume());
  await stream.giveTo({
    take: (item) => {
      producer.item(gatewayServiceV1.changes.encodeItem(item, producer.level));
      return producer.credit > 0;
    },
    whenReady: (callback) => (resume = callback),
  });
};

/** Collects events into items. An item is sent when it is full or the turn of the event loop ends, provided that there is credit. */
const serveWatch = async (
  services: ProtocolServices,
  user: User,
  request: GatewayWatchRequest,
  producer: StreamProducer,
): Promise<void> => {
  let isCancelled = false;
  producer.onCancel(() => (isCancelled = true));
  const stream = await services.watch(user, request);
  if (isCancelled) stream.end(null);
  let events: WatchEventMessage[] = [];
  let bytes = 0;
  let isFlushScheduled = false;
  let resume = (): void => undefined;
  const isFull = (): boolean => events.length >= WATCH_ITEM_EVENTS_MAX || bytes >= WATCH_ITEM_BYTES_MAX;
  const flush = (): void => {
    isFlushScheduled = false;
    if (events.length > 0 && producer.credit > 0) {
      producer.item(gatewayServiceV1.watch.encodeItem(events, producer.level));
      events = [];
      bytes = 0;
    }
    if (!isFull()) resume();
  };
  const add = (event: WatchEventMessage): void => {
    events.push(event);
    if (event.type === 'put') bytes += event.entry.key.length + event.entry.value.length;
    if (isFull()) flush();
    else if (!isFlushScheduled) {
      isFlushScheduled = true;
      services.time.scheduler.defer(flush);
    }
  };
  producer.onCredit(flush);
  producer.onCancel(() => stream.end(null));
  await stream
    .giveTo({
      take: (item) => {
        if (item.type === 'live')
          for (const [partition, offset] of item.positions) add({ type: 'live', partition, offset });
        else if (item.type !== 'restart') add(item);
        return !isFull();
      },
      whenReady: (callback) => (resume = callback),
    })
    .finally(flush);
};
