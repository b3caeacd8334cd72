import {
  ByteReader,
  ByteWriter,
  TidelineError,
  asLogTime,
  asOffset,
  IDEMPOTENCY_KEY_MS,
  type LogTime,
  type Offset,
} from '#kernel';
import {
  ControlKind,
  batchControlKind,
  batchFirstOffset,
  batchHasBookmark,
  batchIdentity,
  batchIsControl,
  batchIsForwarded,
  batchIsOwnControl,
  batchLogTime,
  batchSequence,
  batchSessionHigh,
  batchSessionLow,
  batchWriter,
  bookmarkRefusal,
  followsProducer,
  isIdempotencyKey,
  isProducer,
  precedesProducer,
  producerIdOf,
  producerPlace,
  producerSequenceBefore,
  batchIsOfRound,
  type ActiveProducer,
  type Bookmark,
  type ProducerPosition,
} from '#wire';
import { Bookmarks } from './bookmarks.js';
import { EVICTED_MS_MIN, EvictedProducers } from './evicted-producers.js';
import { IdempotencyKeys, batchFacts, type BatchFacts } from './idempotency-keys.js';
import { LostTime } from './lost-time.js';

/** Batches of a session whose offsets are remembered; a power of two. A retry of one of them gets its offsets again. */
export const SESSION_BATCHES_KEPT = 8;

/** These limits affect what the log means, so every replica must use the same. Only tests change them. */
export interface SessionLimits {
  /** Beyond this number, the least recently used session is dropped. */
  readonly sessionsMax: number;
  /** Working time (lost-time.ts) after its last batch at which a session expires. */
  readonly sessionIdleMsMax: number;
  /** Beyond this number, a new key is rejected as `overloaded`; no key is dropped early. */
  readonly idempotencyKeysMax: number;
  /** Working time after its batch at which a key expires. */
  readonly idempotencyKeyMsMax: number;
}

/**
 * Producers that are remembered after their eviction, per session of the table. So a partition takes 110,000 producers within 15 minutes.
 * Beyond them, a new producer is rejected as `overloaded`, which tells it to retry.
 */
const EVICTED_PER_SESSION = 10;

export const SESSION_LIMITS: SessionLimits = {
  sessionsMax: 10_000,
  sessionIdleMsMax: 60 * 60 * 1000,
  idempotencyKeysMax: 1_000_000,
  idempotencyKeyMsMax: IDEMPOTENCY_KEY_MS,
};

/** The decision about a batch that arrived. `append` needs no facts and is one shared object. */
export type SessionVerdict =
  | { readonly kind: 'append' }
  | {
      readonly kind: 'duplicate';
      readonly firstOffset: Offset;
      readonly lastOffset: Offset;
      readonly logTime: LogTime;
    }
  | { readonly kind: 'refused'; readonly error: TidelineError };

export const APPEND: SessionVerdict = { kind: 'append' };

/** A session, or a producer that numbers its records. */
interface Session {
  readonly id: number;
  /** A producer's epoch + 1, or 0 for a session. */
  high: number;
  /** The number of the last batch, or of a producer's last record. */
  lastSequence: number;
  /** Log time of the last batch. */
  logTime: number;
  /** The last batches: of a session at index sequence mod SESSION_BATCHES_KEPT, of a producer the newest last. */
  batches: (BatchFacts | undefined)[];
  /** Log time of a producer's last forwarded batch. It matters for a second, and is not serialised. */
  forwardedAt?: number;
}

/** The table without producers is written in the first version, which all programs read. */
const FORMAT_VERSION = { sessions: 1, producers: 2, bookmarks: 3, lostTime: 4 };

/**
 * Remembers the last batches of each session, so that a retried append takes effect once. The table is a function of the committed log
 * alone: expiry uses only log time, less the time that the log declares as lost, so every node has the same table after the same batches.
 *
 * Serialised (little endian):
 *
 *     u8 version (1, 2 with producers, 3 with bookmarks, or 4 with lost time)
 *     version 4: lost time (lost-time.ts)
 *     from version 3: bookmarks (bookmarks.ts)
 *     u32 sessions, oldest use first:  u64 id · from version 2: u32 high half · u32 last sequence · u64 log time ·
 *         SESSION_BATCHES_KEPT × (u64 first offset · u32 records, 0: no batch · u64 log time · u32 payload CRC)
 *     idempotency keys (idempotency-keys.ts)
 */
export class SessionTable {
  /** Oldest use first. */
  private readonly sessions = new Map<number, Session>();
  /** The log state serialises them, since the formats of this table are released. */
  readonly evicted = new EvictedProducers();
  private keys = new IdempotencyKeys();
  readonly bookmarks = new Bookmarks();
  private readonly lostTime = new LostTime();
  /** No session was used before this log time. */
  private oldestUse = Number.POSITIVE_INFINITY;

  constructor(private readonly limits: SessionLimits = SESSION_LIMITS) {}

  get sessionCount(): number {
    return this.sessions.size;
  }

  producersAt(now: LogTime): ActiveProducer[] {
    return [...this.sessions.values()]
      .filter(({ high }) => isProducer(high))
      .map(({ id, high, lastSequence, logTime, forwardedAt }) => ({
        ...(forwardedAt !== undefined && { forwardedAgoMs: Math.max(0, now - forwardedAt) }),
        producerId: producerIdOf(id),
        epoch: high - 1,
        lastNumber: lastSequence - 1,
        logTime: asLogTime(logTime),
      }));
  }

  get idempotencyKeyCount(): number {
    return this.keys.size;
  }

  /** The log time of the oldest idempotency key; Infinity if there is none. */
  get oldestKeyTime(): number {
    return this.keys.oldestLogTime;
  }

  /** Checks a batch that would be appended at this log time. UncommittedBatches checks those whose session or key is uncommitted. */
  check(batch: Uint8Array, at: LogTime): SessionVerdict {
    const id = batchSessionLow(batch);
    if (batchHasBookmark(batch)) return afterBookmark(batch, this.bookmarks.of(batchWriter(batch)));
    if (isIdempotencyKey(batchSessionHigh(batch))) return this.checkKey(batch, at);
    if (id === 0 || batchIsOfRound(batch)) return APPEND;
    const sequence = batchSequence(batch);
    if (sequence === 0) return refused('bad-request', 'a batch of a producer needs a sequence from 1');
    if (isProducer(batchSessionHigh(batch))) return this.checkProducer(batch, at);
    const session = this.sessions.get(id);
    if (session === undefined || session.logTime <= this.sessionsExpiredUpTo(at)) {
      return refused('session-expired', `producer id ${id} is not known`);
    }
    const { lastSequence } = session;
    if (sequence > lastSequence) return nextInSession(sequence, lastSequence);
    const facts = session.batches[sequence % SESSION_BATCHES_KEPT];
    return facts === undefined || sequence <= lastSequence - SESSION_BATCHES_KEPT
      ? refused('sequence-reused', `sequence ${sequence} is too far behind ${lastSequence}`)
      : repeated(facts, batch);
  }

  /** An unknown producer may start at any sequence: it may have expired here, and would retry for minutes if it were rejected. */
  private checkProducer(batch: Uint8Array, at: LogTime): SessionVerdict {
    const producer = this.sessions.get(batchSessionLow(batch));
    if (producer === undefined) return this.checkEvicted(batch, at);
    if (producer.logTime <= this.sessionsExpiredUpTo(at)) return APPEND;
    return followsProducer(batch, producer) ? APPEND : this.checkRepeated(batch);
  }

  /**
   * The offsets of an evicted producer's batches are forgotten, so a retry is refused as one that is in the log already. A Kafka client
   * gets `DUPLICATE_SEQUENCE_NUMBER`, without an offset.
   */
  private checkEvicted(batch: Uint8Array, at: LogTime): SessionVerdict {
    const position = this.evicted.find(batchSessionLow(batch));
    if (position === undefined) {
      const countMax = this.limits.sessionsMax * EVICTED_PER_SESSION;
      if (!this.evicted.isFull(countMax, this.lostTime.before(at, EVICTED_MS_MIN))) return APPEND;
      return refused('overloaded', `over ${countMax} producers have written lately, and none can be forgotten yet`);
    }
    if (followsProducer(batch, position)) return APPEND;
    if (!precedesProducer(batch, position)) return outOfOrder(batch, position);
    return refused('sequence-reused', `record ${batchSequence(batch) - 1} of a producer is in the log already`);
  }

  /** Checks a producer's batch that is out of sequence: it either repeats a recent batch or follows a gap. */
  checkRepeated(batch: Uint8Array): SessionVerdict {
    const producer = this.sessions.get(batchSessionLow(batch));
    const place = producerPlace(batch);
    if (producer?.high !== place.high) return outOfOrder(batch, producer);
    let { lastSequence } = producer;
    for (const facts of producer.batches.toReversed()) {
      if (facts === undefined) break;
      if (lastSequence === place.lastSequence) return repeatedByProducer(facts, batch);
      lastSequence = producerSequenceBefore(lastSequence, facts.recordCount);
    }
    return outOfOrder(batch);
  }

  private checkKey(batch: Uint8Array, at: LogTime): SessionVerdict {
    const { keys, limits } = this;
    const known = keys.find(batch);
    const expiredUpTo = this.keysExpiredUpTo(at);
    if (known !== null && known.logTime > expiredUpTo) return repeated(known, batch);
    return keys.size < limits.idempotencyKeysMax || keys.oldestLogTime <= expiredUpTo
      ? APPEND
      : refused('overloaded', `${keys.size} idempotency keys are remembered, and none can be forgotten yet`);
  }

  /** Applies the next committed batch, given its header or, for a control batch, the whole batch. `lostMs` is the time that it declares as lost. */
  apply(header: Uint8Array, lostMs = 0): void {
    const logTime = batchLogTime(header);
    if (lostMs > 0) this.lostTime.add({ endedAt: logTime, lostMs });
    this.expire(logTime);
    if (batchIsControl(header) && !batchIsForwarded(header) && !batchIsOwnControl(header)) {
      if (batchControlKind(header) === ControlKind.OpenSession) this.open(batchFirstOffset(header), logTime);
    } else if (batchHasBookmark(header)) this.bookmarks.apply(header);
    else if (isIdempotencyKey(batchSessionHigh(header))) this.keys.add(header);
    else if (batchSessionLow(header) !== 0 && !batchIsOfRound(header)) this.addBatch(batchSessionLow(header), header);
  }

  private open(id: number, logTime: LogTime): Session {
    const session = { id, high: 0, lastSequence: 0, logTime, batches: noBatches() };
    this.add(session);
    this.evicted.delete(id);
    if (this.sessions.size > this.limits.sessionsMax) this.evict(this.oldest!);
    return session;
  }

  private evict(session: Session): void {
    this.sessions.delete(session.id);
    if (isProducer(session.high)) this.evicted.add(session.id, session);
  }

  private add(session: Session): void {
    this.sessions.set(session.id, session);
    this.oldestUse = Math.min(this.oldestUse, session.logTime);
  }

  private addBatch(id: number, header: Uint8Array): void {
    // Newer sessions may have evicted this one since the batch was checked. It is restored so that a retry is recognised.
    const session = this.sessions.get(id) ?? this.open(id, batchLogTime(header));
    session.logTime = batchLogTime(header);
    if (isProducer(batchSessionHigh(header))) addProducerBatch(session, header);
    else {
      session.lastSequence = batchSequence(header);
      session.batches[session.lastSequence % SESSION_BATCHES_KEPT] = batchFacts(header);
    }
    this.sessions.delete(id);
    this.sessions.set(id, session);
  }

  private get oldest(): Session | undefined {
    return this.sessions.values().next().value;
  }

  /** Returns the log time up to which the keys of batches have expired at the log time `now`. */
  keysExpiredUpTo(now: LogTime): number {
    return this.lostTime.before(now, this.limits.idempotencyKeyMsMax);
  }

  private sessionsExpiredUpTo(now: LogTime): number {
    return this.lostTime.before(now, this.limits.sessionIdleMsMax);
  }

  /** Drops the idempotency keys with this log time or an earlier one. */
  expireKeysUpTo(logTime: number): void {
    this.keys.expireUpTo(logTime);
  }

  private expire(now: LogTime): void {
    const keysUpTo = this.keysExpiredUpTo(now);
    const sessionsUpTo = this.sessionsExpiredUpTo(now);
    const evictedUpTo = this.lostTime.before(now, EVICTED_MS_MIN);
    this.keys.expireUpTo(keysUpTo);
    this.expireSessionsUpTo(sessionsUpTo);
    this.evicted.expireUpTo(evictedUpTo);
    this.lostTime.forgetUpTo(Math.min(keysUpTo, sessionsUpTo, evictedUpTo));
  }

  private expireSessionsUpTo(logTime: number): void {
    while (this.oldestUse <= logTime) {
      const { oldest } = this;
      this.oldestUse = oldest?.logTime ?? Number.POSITIVE_INFINITY;
      if (oldest !== undefined && oldest.logTime <= logTime) this.sessions.delete(oldest.id);
    }
  }

  /** Gives all log times new values, which must keep their order. */
  retime(timeOf: (time: number) => number): void {
    for (const session of this.sessions.values()) {
      session.logTime = timeOf(session.logTime);
      session.batches = session.batches.map((facts) => facts && { ...facts, logTime: timeOf(facts.logTime) });
    }
    this.oldestUse = timeOf(this.oldestUse);
    for (const part of [this.keys, this.evicted, this.lostTime]) part.retime(timeOf);
  }

  /** Serialises the table, in pieces. */
  encode(): readonly Uint8Array[] {
    const writer = new ByteWriter(1024);
    const hasLostTime = !this.lostTime.isEmpty;
    const hasBookmarks = hasLostTime || this.bookmarks.size > 0;
    const hasProducers = hasBookmarks || [...this.sessions.values()].some(({ high }) => high > 0);
    if (hasLostTime) this.lostTime.write(writer.u8(FORMAT_VERSION.lostTime));
    else writer.u8(FORMAT_VERSION[hasBookmarks ? 'bookmarks' : hasProducers ? 'producers' : 'sessions']);
    if (hasBookmarks) this.bookmarks.write(writer);
    writer.u32(this.sessions.size);
    for (const { id, high, lastSequence, logTime, batches } of this.sessions.values()) {
      writer.u64(id);
      if (hasProducers) writer.u32(high);
      writer.u32(lastSequence).u64(logTime);
      for (let i = 0; i < SESSION_BATCHES_KEPT; i++) {
        const { firstOffset, recordCount, logTime: time, payloadCrc } = batches[i] ?? NO_BATCH;
        writer.u64(firstOffset).u32(recordCount).u64(time).u32(payloadCrc);
      }
    }
    return [writer.finish(), ...this.keys.encode()];
  }

  /** @throws TidelineError `malformed-frame` | `unsupported-version` */
  static decode(reader: ByteReader, limits: SessionLimits = SESSION_LIMITS): SessionTable {
    const version = reader.u8();
    const hasLostTime = version === FORMAT_VERSION.lostTime;
    const hasBookmarks = hasLostTime || version === FORMAT_VERSION.bookmarks;
    const hasProducers = hasBookmarks || version === FORMAT_VERSION.producers;
    if (!hasProducers && version !== FORMAT_VERSION.sessions)
      throw new TidelineError('unsupported-version', `session table version ${version}`);
    const table = new SessionTable(limits);
    if (hasLostTime) table.lostTime.read(reader);
    if (hasBookmarks) table.bookmarks.read(reader);
    for (let left = reader.u32(); left > 0; left--) {
      const session = {
        id: reader.u64(),
        high: hasProducers ? reader.u32() : 0,
        lastSequence: reader.u32(),
        logTime: reader.u64(),
        batches: noBatches(),
      };
      for (let i = 0; i < SESSION_BATCHES_KEPT; i++) {
        const facts = {
          firstOffset: reader.u64(),
          recordCount: reader.u32(),
          logTime: reader.u64(),
          payloadCrc: reader.u32(),
        };
        if (facts.recordCount > 0) session.batches[i] = facts;
      }
      table.add(session);
    }
    table.keys = IdempotencyKeys.decode(reader);
    return table;
  }
}

const noBatches = (): (BatchFacts | undefined)[] => Array.from({ length: SESSION_BATCHES_KEPT }, () => undefined);

const addProducerBatch = (producer: Session, header: Uint8Array): void => {
  const { high, lastSequence } = producerPlace(header);
  // Only batches that follow each other are remembered, so that their numbers need not be.
  if (!followsProducer(header, producer) || producer.high !== high) producer.batches = noBatches();
  producer.high = high;
  producer.lastSequence = lastSequence;
  if (batchIsForwarded(header)) producer.forwardedAt = batchLogTime(header);
  producer.batches.shift();
  producer.batches.push(batchFacts(header));
};

const NO_BATCH: BatchFacts = { firstOffset: 0, recordCount: 0, logTime: 0, payloadCrc: 0 };

/** The verdict on a batch whose sequence is higher than the last one of its session. */
export const nextInSession = (sequence: number, last: number): SessionVerdict =>
  sequence === last + 1
    ? APPEND
    : refused('sequence-gap', `sequence ${sequence} came after ${last}`, { expected: last + 1 });

/** The verdict on a batch that moves a bookmark. */
export const afterBookmark = (batch: Uint8Array, current: Bookmark): SessionVerdict => {
  const error = bookmarkRefusal(batch, current);
  return error === null ? APPEND : { kind: 'refused', error };
};

/** Refuses a batch of a producer while one before it is missing, or once the producer's position is in a later epoch. */
export const outOfOrder = (batch: Uint8Array, position?: ProducerPosition): SessionVerdict =>
  position !== undefined && batchSessionHigh(batch) < position.high
    ? refused('sequence-gap', `the producer is in epoch ${position.high - 1} now`, { isOldEpoch: true })
    : refused('sequence-gap', `record ${batchSequence(batch) - 1} of a producer does not come next`);

/** The verdict on a producer's batch with the sequence of a batch in the log. */
export const repeatedByProducer = (first: BatchFacts, batch: Uint8Array): SessionVerdict => {
  const verdict = repeated(first, batch);
  return verdict.kind === 'duplicate' ? verdict : outOfOrder(batch);
};

/** The verdict on a batch with the sequence or idempotency key of a batch in the log. */
export const repeated = (first: BatchFacts, batch: Uint8Array): SessionVerdict => {
  if (first.payloadCrc === batchIdentity(batch)) {
    return {
      kind: 'duplicate',
      firstOffset: asOffset(first.firstOffset),
      lastOffset: asOffset(first.firstOffset + first.recordCount - 1),
      logTime: asLogTime(first.logTime),
    };
  }
  return isIdempotencyKey(batchSessionHigh(batch))
    ? refused('idempotency-conflict', 'the idempotency key was used for another request')
    : refused('sequence-reused', `sequence ${batchSequence(batch)} was used for another batch`);
};

const refused = (
  code: ConstructorParameters<typeof TidelineError>[0],
  message: string,
  details: Readonly<Record<string, unknown>> = {},
): SessionVerdict => ({ kind: 'refused', error: new TidelineError(code, message, { details }) });
