import { TidelineError, isTidelineError, type OpenTransaction } from '#kernel';
import type { MemberAt } from '../consumer-group.js';
import type { PartitionOfTopic } from '../group-store.js';
import { notCoordinator, type CoordinatorTerm } from './coordinator-term.js';
import type { CoordinatorTerms } from './coordinator-terms.js';
import { memberCondition, pendingOffsets } from './pending-offsets.js';
import { checkTimeout, checkTransactionalId } from './producer-limits.js';
import {
  epochOf,
  isUnderWay,
  PRODUCER_PREFIX,
  decodeProducer,
  type ProducerEpoch,
  type ProducerRecord,
  type ProducerTransaction,
  type TransactionState,
} from './producer-record.js';
import * as steps from './producer-steps.js';
import { ProducerTable, type ProducerTableParts } from './producer-table.js';
import type { TermParticipant } from './sweep.js';
import type { GroupCommits, TransactionPlace, TransactionStore } from './transaction-ports.js';

/** A producer as it names itself. */
export interface ProducerAt extends ProducerEpoch {
  readonly transactionalId: string;
}

export interface OffsetsRequest extends ProducerAt, GroupCommits {
  /** The consumer whose offsets these are. Null if the producer does not say. */
  readonly member: MemberAt | null;
  /** True under the second protocol, in which no `addGroup` comes first. */
  readonly addsGroup?: boolean;
}

export interface ProducerDescription extends ProducerAt {
  /** `empty` if the producer has had no transaction. */
  readonly state: TransactionState | 'empty';
  readonly timeoutMs: number;
  /** The wall time at which the transaction began; null unless it is open or ending. */
  readonly startedAtMs: number | null;
  readonly partitions: readonly TransactionPlace[];
}

/**
 * Coordinates Kafka's transactions. Callers check rights. Every call may be repeated, and may reject with:
 *
 *     not-leader           another gateway coordinates
 *     transaction-open     a partition has not taken a marker within two seconds; ask again
 *     unknown-transaction  the id is unknown, has expired, has another producer id, or is from before a restore
 *     producer-fenced      the epoch is not the present one
 *     request-too-large    a limit of one transaction
 *     overloaded           a limit of all open transactions
 *
 * and with the errors of the log, such as `no-leader`, `timeout` and `storage-full`.
 */
export class ProducerCoordinator implements TermParticipant {
  private table: ProducerTable | null = null;

  constructor(
    private readonly parts: ProducerTableParts & { readonly terms: CoordinatorTerms; readonly store: TransactionStore },
  ) {}

  /**
   * Gives the id to a producer: it raises the epoch and aborts an open transaction. An unused id gets epoch 0.
   * @throws (rejects) `bad-request` with the detail `parameter`, which is `timeoutMs` or `transactionalId` · `no-room` at the limit of ids ·
   * `unsupported-version` while a node is too old
   */
  async initProducer(request: steps.InitRequest): Promise<ProducerEpoch> {
    const { transactionalId: id } = request;
    checkTransactionalId(id);
    checkTimeout(request.timeoutMs, this.parts.limits);
    const table = this.tableOf(await this.parts.terms.current());
    const record = await this.step(table, id, (found) => steps.initialised(found, request, table.context));
    await table.untilEnded(id);
    return epochOf(record);
  }

  /** Resolves when the partitions take the producer's batches. It opens a transaction if none is open. */
  async addPartitions(request: ProducerAt & { readonly partitions: readonly TransactionPlace[] }): Promise<void> {
    const { transactionalId: id, partitions } = request;
    const table = await this.usedTable();
    const { begun } = await table.inTurn(id, async (found) => {
      const at = table.context;
      const record = steps.opened(await this.checked(table, () => steps.ownedBy(found, request, at)), at);
      await table.store(id, steps.withPartitions(record, partitions));
      return { begun: table.begin(id, partitions) };
    });
    await begun;
  }

  /** Opens a transaction if none is open, so that `commitOffsets` may follow for the group. */
  async addGroup(request: ProducerAt & { readonly group: string }): Promise<void> {
    const table = await this.usedTable();
    await table.inTurn(request.transactionalId, async (found) => {
      const record = await this.checked(table, () => steps.ownedBy(found, request, table.context));
      await table.store(request.transactionalId, steps.opened(record, table.context));
      table.addGroup(request.transactionalId, request.group);
    });
  }

  /**
   * Adds offsets that the transaction's commit is going to store, unless later ones have been committed by then.
   * @throws (rejects) `no-transaction` · `stale-generation` · `unknown-member` · `fenced-member`
   */
  async commitOffsets(request: OffsetsRequest): Promise<void> {
    const { transactionalId: id, group, member, addsGroup = false } = request;
    const table = await this.usedTable();
    await table.inTurn(id, async (found) => {
      const open = await this.checked(table, () => {
        const record = steps.ownedBy(found, request, table.context);
        if (addsGroup || table.hasGroup(id, group)) return steps.opened(record, table.context);
        throw new TidelineError('no-transaction', 'the producer has not added the group to a transaction');
      });
      // The transaction is open even if the member is refused, as it is in Kafka.
      const refuse = async (error: unknown): Promise<never> => {
        await table.store(id, open);
        throw error;
      };
      for (;;) {
        const conditions = member === null ? [] : await memberCondition(table.term, group, member).catch(refuse);
        try {
          return await table.sends.inOrder(request, async (numbered) => {
            await table.store(id, steps.withOffsets(open, numbered), { conditions, sent: [numbered] });
          });
        } catch (error) {
          // The group has changed since the check, perhaps only in its assignments.
          if (!isTidelineError(error, 'condition-failed')) throw error;
        }
      }
    });
  }

  /**
   * Commits or aborts, and resolves when all partitions have the marker. The answer is the epoch of the producer's next transaction.
   * @throws (rejects) `no-transaction` if none is open, or if it has ended the other way
   */
  async end(request: ProducerAt & steps.EndRequest): Promise<ProducerEpoch> {
    const { transactionalId: id } = request;
    const table = await this.usedTable();
    const record = await this.step(table, id, (found) => steps.ended(found, request, table.context));
    await table.untilEnded(id);
    return epochOf(record);
  }

  /** Aborts the id's open transaction and fences its producer, as a timeout does. Returns false if none was open. */
  async abort(id: string): Promise<boolean> {
    const table = await this.usedTable();
    let wasOpen = false;
    await this.step(table, id, (found) => {
      if (found === null) throw unknownId(id);
      wasOpen = found.transaction?.state === 'open';
      return wasOpen ? steps.aborted(found, table.context) : found;
    });
    await table.untilEnded(id);
    return wasOpen;
  }

  /** Returns the partitions whose offsets an open transaction may still change. Any gateway answers. Ask before reading the offsets. */
  pendingOffsets(group: string): Promise<readonly PartitionOfTopic[]> {
    return pendingOffsets(this.parts.store, group);
  }

  /** Whether the producer id is the id's present one, or the one that this has just replaced. Any gateway answers. */
  async hasProducer(id: string, producerId: number): Promise<boolean> {
    const [entry] = await this.parts.store.read([PRODUCER_PREFIX + id]);
    const record = entry && decodeProducer(entry);
    return record?.producerId === producerId || record?.previous?.producerId === producerId;
  }

  async describe(id: string): Promise<ProducerDescription> {
    const table = await this.usedTable();
    await table.term.confirm();
    const record = table.all.get(id);
    if (record === undefined) throw unknownId(id);
    return descriptionOf(id, record);
  }

  async list(): Promise<readonly ProducerDescription[]> {
    const term = await this.parts.terms.ifUsed();
    if (term === null) return [];
    await term.confirm();
    return [...this.tableOf(term).all].map(([id, record]) => descriptionOf(id, record));
  }

  /** Returns the transactions that are open or ending, as this coordinator knows them. Its term may be over. */
  underWay(): ProducerTransaction[] {
    return [...(this.table?.all.values() ?? [])].flatMap(({ transaction }) =>
      isUnderWay(transaction) ? transaction! : [],
    );
  }

  async resume(term: CoordinatorTerm): Promise<void> {
    const table = new ProducerTable(term, this.parts);
    await table.load();
    this.table = table;
  }

  knows(open: OpenTransaction): boolean {
    return this.table?.knows(open) ?? false;
  }

  /** Takes a step in the id's turn. A step that stores nothing answers from memory, which is current only while the term lasts. */
  private step(
    table: ProducerTable,
    id: string,
    next: (found: ProducerRecord | null) => ProducerRecord,
  ): Promise<ProducerRecord> {
    return table.inTurn(id, async (found) => {
      const record = await this.checked(table, () => next(found));
      if (record === found) await table.term.confirm();
      return table.store(id, record);
    });
  }

  /** A refusal is fatal to a producer, so a deposed coordinator must not give one from what it remembers. */
  private async checked<T>(table: ProducerTable, check: () => T): Promise<T> {
    try {
      return check();
    } catch (error) {
      await table.term.confirm();
      throw error;
    }
  }

  private async usedTable(): Promise<ProducerTable> {
    const term = await this.parts.terms.ifUsed();
    if (term === null) throw new TidelineError('unknown-transaction', 'the cluster has had no transactional producer');
    return this.tableOf(term);
  }

  private tableOf(term: CoordinatorTerm): ProducerTable {
    if (this.table?.term !== term || term.isOver) throw notCoordinator();
    return this.table;
  }
}

const unknownId = (id: string): TidelineError =>
  new TidelineError('unknown-transaction', `no producer has the transactional id ${id}`);

const descriptionOf = (transactionalId: string, record: ProducerRecord): ProducerDescription => {
  const { transaction, timeoutMs } = record;
  return {
    transactionalId,
    ...epochOf(record),
    state: transaction?.state ?? 'empty',
    timeoutMs,
    startedAtMs: isUnderWay(transaction) ? transaction!.startedAtMs : null,
    partitions: transaction?.partitions ?? [],
  };
};
