import { TidelineError, logTimeNow, type OpenTransaction } from '#kernel';
import type { CoordinatorTerm } from './coordinator-term.js';
import { offsetChanges, withOvertaking } from './pending-offsets.js';
import { checkCount, checkSize, OpenTransactionRoom, type ProducerLimits } from './producer-limits.js';
import {
  PRODUCER_PREFIX,
  decodeProducer,
  encodeProducer,
  isCommit,
  isEnding,
  isUnderWay,
  markerOf,
  storedAt,
  type ProducerRecord,
} from './producer-record.js';
import { aborted, type StepContext } from './producer-steps.js';
import { SendOrder } from './send-order.js';
import {
  placeName,
  type GroupCommits,
  type StoreWrite,
  type TransactionPlace,
  type TransactionPorts,
} from './transaction-ports.js';

export interface ProducerTableParts extends Pick<TransactionPorts, 'time'> {
  readonly limits: ProducerLimits;
  readonly cluster: { readonly id: string };
}

/** A transaction that has begun, until its end is stored. */
interface Running {
  /** The monotonic time at which the transaction is aborted if it is open. Once it has ended, the time at which that is stored. */
  dueAtMs: number;
  /** The begin markers that this term has sent, by partition. */
  readonly begins: Map<string, Promise<void>>;
  /** The groups that the producer has added during this term. */
  readonly groups: Set<string>;
  /** Resolves when all partitions have the end marker; null while the transaction is open. */
  ending: Promise<void> | null;
}

const TICK_MS = 100;
/** The pause after a timeout's write has been refused. */
const RETRY_MS = 1_000;
/** The longest time that a call waits for markers. It ends before a relayed call does. */
export const MARKER_WAIT_MS = 2_000;
/** An end is stored only to spare a successor the markers. A producer that goes on within this time makes that write needless. */
const END_STORED_AFTER_MS = 1_000;

/** The transactional ids during one term. It stores their steps, sends the markers that follow from them, and keeps their deadlines. */
export class ProducerTable {
  readonly sends: SendOrder;
  /** The entries are in the order of their last use. */
  private readonly records = new Map<string, ProducerRecord>();
  private readonly running = new Map<string, Running>();
  /** The last turn of each id that has one under way. */
  private readonly turns = new Map<string, Promise<unknown>>();
  /** The ids and the open transactions that count toward the limits, which include those that are being stored. */
  private readonly arriving = new Set<string>();
  private readonly room: OpenTransactionRoom;

  constructor(
    readonly term: CoordinatorTerm,
    private readonly parts: ProducerTableParts,
  ) {
    this.sends = new SendOrder(term);
    this.room = new OpenTransactionRoom(parts.limits);
  }

  async load(): Promise<void> {
    const stored = (await this.term.list(PRODUCER_PREFIX)).toSorted((a, b) => a.version - b.version);
    for (const entry of stored) {
      const id = entry.key.slice(PRODUCER_PREFIX.length);
      if (isUnderWay(this.adopt(id, decodeProducer(entry)).transaction)) this.room.set(id, entry.value.length);
    }
    this.term.repeat(TICK_MS, async () => this.tick());
  }

  get all(): ReadonlyMap<string, ProducerRecord> {
    return this.records;
  }

  get context(): StepContext {
    return { clusterId: this.parts.cluster.id, nowMs: logTimeNow(this.parts.time.clock) };
  }

  knows({ transactionalId, producerId, number }: OpenTransaction): boolean {
    const transaction = this.records.get(transactionalId)?.transaction ?? null;
    return isUnderWay(transaction) && transaction!.producerId === producerId && transaction!.number === number;
  }

  /**
   * Runs `act` when the id's earlier turns are over and its last transaction is not ending. Only a turn may call `store`.
   * @throws (rejects) as `untilEnded`
   */
  async inTurn<T>(id: string, act: (record: ProducerRecord | null) => Promise<T>): Promise<T> {
    for (;;) {
      await this.untilEnded(id);
      const run = async (): Promise<{ readonly result: T } | null> => {
        const record = this.records.get(id) ?? null;
        return isEnding(record?.transaction ?? null) ? null : { result: await act(record) };
      };
      const turn = this.turns.get(id)?.then(run, run) ?? run();
      this.turns.set(id, turn);
      try {
        const done = await turn;
        if (done !== null) return done.result;
      } finally {
        if (this.turns.get(id) === turn) this.turns.delete(id);
      }
    }
  }

  /** Stores the id's next record unless it is the present one. @throws (rejects) as `CoordinatorTerm.write` · the refusals of limits */
  async store(
    id: string,
    next: ProducerRecord,
    more: Pick<StoreWrite, 'conditions' | 'sent'> = {},
  ): Promise<ProducerRecord> {
    const { limits } = this.parts;
    const before = this.records.get(id);
    if (next === before) return next;
    const record = { ...next, usedAtMs: this.context.nowMs };
    const { transaction } = record;
    const value = encodeProducer(record);
    const isOpen = transaction?.state === 'open';
    if (isOpen) checkSize(transaction, value.length, limits);
    if (before === undefined) {
      const count = this.records.size + this.arriving.size + 1;
      checkCount(count, limits.idsMax, 'no-room', ['a cluster', 'transactional ids']);
      this.arriving.add(id);
    }
    const giveBack = isOpen ? this.room.take(id, value.length) : null;
    const { puts, ...changes } = offsetChanges(id, before?.transaction ?? null, transaction);
    const commits = changes.commits.map((own) => withOvertaking(own, this.openOffsets()));
    const put = { key: PRODUCER_PREFIX + id, value, ...(!isUnderWay(transaction) && { ttlMs: limits.idleMsMax }) };
    const isUrgent = isEnding(transaction) && transaction!.partitions.length > 0;
    try {
      const offset = await this.term.write({ ...changes, ...more, commits, puts: [put, ...puts], isUrgent });
      return this.adopt(id, storedAt(record, offset));
    } catch (error) {
      giveBack?.();
      throw error;
    } finally {
      this.arriving.delete(id);
    }
  }

  /** Notes a group of the id's open transaction. @throws TidelineError `request-too-large` */
  addGroup(id: string, group: string): void {
    const { groups } = this.running.get(id)!;
    if (groups.has(group)) return;
    checkCount(groups.size + 1, this.parts.limits.groupsMax, 'request-too-large', ['a transaction', 'groups']);
    groups.add(group);
  }

  /** Whether the id has an open transaction with the group. Groups are not stored, so a transaction of an earlier term may have any. */
  hasGroup(id: string, group: string): boolean {
    const transaction = this.records.get(id)?.transaction;
    if (transaction?.state !== 'open') return false;
    return transaction.number < this.term.version || this.running.get(id)!.groups.has(group);
  }

  /** Sends the begin markers that the partitions of the id's open transaction lack, and resolves when they have them. */
  async begin(id: string, places: readonly TransactionPlace[]): Promise<void> {
    const { begins } = this.running.get(id)!;
    const marker = markerOf(id, this.records.get(id)!.transaction!);
    for (const place of places)
      if (!begins.has(placeName(place))) begins.set(placeName(place), this.term.mark([place], marker));
    await this.briefly(Promise.all(places.map((place) => begins.get(placeName(place))!)), id);
  }

  /** Resolves when the id's last decision has reached all its partitions. @throws (rejects) `transaction-open` · `not-leader` */
  async untilEnded(id: string): Promise<void> {
    if (isEnding(this.records.get(id)?.transaction ?? null)) await this.briefly(this.running.get(id)!.ending!, id);
  }

  private openOffsets(): GroupCommits[] {
    return [...this.running.keys()].flatMap((id) => this.records.get(id)!.transaction!.commits);
  }

  private briefly(markers: Promise<unknown>, transactionalId: string): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const cancel = this.parts.time.scheduler.after(MARKER_WAIT_MS, () => {
        const message = `a partition in the transaction of ${transactionalId} has not taken its marker yet`;
        reject(new TidelineError('transaction-open', message, { details: { transactionalId } }));
      });
      markers.then(resolve, reject).finally(cancel);
    });
  }

  /** Takes a stored record as the id's state, and sets off what follows from it. */
  private adopt(id: string, record: ProducerRecord): ProducerRecord {
    const { transaction } = record;
    const isSame = this.records.get(id)?.transaction?.number === transaction?.number;
    this.records.delete(id);
    this.records.set(id, record);
    if (!isUnderWay(transaction)) {
      this.running.delete(id);
      return record;
    }
    if (!isSame)
      this.running.set(id, { dueAtMs: this.deadlineOf(record), begins: new Map(), groups: new Set(), ending: null });
    if (isEnding(transaction)) this.end(id, record);
    return record;
  }

  /** The wall clock carries a deadline across terms. A transaction from before a restore may lack records, so it is due at once. */
  private deadlineOf({ transaction, timeoutMs, clusterId }: ProducerRecord): number {
    const at = this.context;
    const leftMs = Math.min(timeoutMs, transaction!.startedAtMs + timeoutMs - at.nowMs);
    return this.parts.time.clock.monotonicMs() + (clusterId === at.clusterId ? leftMs : 0);
  }

  private end(id: string, record: ProducerRecord): void {
    const transaction = record.transaction!;
    const running = this.running.get(id)!;
    running.dueAtMs = Number.POSITIVE_INFINITY;
    running.ending = this.term.mark(transaction.partitions, markerOf(id, transaction)).then(() => {
      const state = isCommit(transaction) ? 'committed' : 'aborted';
      this.records.set(id, { ...record, transaction: { ...transaction, state, partitions: [] } });
      this.room.set(id, 0);
      running.dueAtMs = this.parts.time.clock.monotonicMs() + END_STORED_AFTER_MS;
    });
    // The markers fail only with the term, and the next term repeats them.
    running.ending.catch(() => undefined);
  }

  private tick(): void {
    const { time, limits } = this.parts;
    const isDue = (id: string): boolean => (this.running.get(id)?.dueAtMs ?? Infinity) <= time.clock.monotonicMs();
    for (const [id, running] of this.running) {
      if (!isDue(id) || this.turns.has(id)) continue;
      this.inTurn(id, async (record) => {
        if (!isDue(id)) return;
        await this.store(id, record!.transaction!.state === 'open' ? aborted(record!, this.context) : { ...record! });
      }).catch(() => (running.dueAtMs = Math.max(running.dueAtMs, time.clock.monotonicMs() + RETRY_MS)));
    }
    for (const [id, { usedAtMs }] of this.records) {
      if (usedAtMs + limits.idleMsMax > logTimeNow(time.clock)) break;
      if (!this.running.has(id) && !this.turns.has(id)) this.records.delete(id);
    }
  }
}
