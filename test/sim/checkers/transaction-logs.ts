import type { GroupId, TransactionMarker } from '#kernel';
import {
  batchIsControl,
  batchIsMarker,
  batchIsOfRound,
  batchIsTransactional,
  batchMarker,
  batchProducerId,
  batchSequence,
  batchSessionHigh,
  decodeRecords,
} from '#wire';
import type { GroupRecord } from '../observer.js';
import { must } from '../violation.js';
import type { World } from '../world.js';

/** A transaction in one log. */
interface Part {
  readonly number: number;
  readonly epoch: number;
  state: 'open' | 'committed' | 'aborted';
}

export interface StoredRecord {
  readonly offset: number;
  readonly key: string;
  readonly value: string;
  readonly op: Uint8Array | undefined;
  /** Null for a record outside transactions. */
  readonly part: Readonly<Part> | null;
}

export const isShown = ({ part }: StoredRecord): boolean => part === null || part.state === 'committed';

/** A naive model of the transactions in one committed log, which forgets nothing. 77: a batch lies inside its producer's transaction. */
class TransactionLog {
  readonly records: StoredRecord[] = [];
  /** The last transaction of each producer. */
  readonly parts = new Map<number, Part>();
  private followed = 0;

  constructor(private readonly log: GroupRecord) {}

  catchUp(): this {
    for (const { committed } = this.log; this.followed < committed.length; this.followed++) {
      const batch = Buffer.from(committed[this.followed].bytes!);
      if (batchIsMarker(batch)) this.mark(batchMarker(batch));
      if (batchIsControl(batch)) continue;
      const part = batchIsTransactional(batch) ? this.partOf(batch) : null;
      for (const { offset, key, value, op } of decodeRecords(batch))
        this.records.push({ offset, key: String(key), value: String(value), op, part });
    }
    return this;
  }

  private mark({ step, producerId, epoch, number }: Omit<TransactionMarker, 'decision' | 'transactionalId'>): void {
    const last = this.parts.get(producerId);
    const state = ({ begin: 'open', commit: 'committed', abort: 'aborted' } as const)[step];
    if (last?.state === 'open' && last.number <= number) last.state = last.number === number ? state : 'aborted';
    if (last === undefined || last.number < number) this.parts.set(producerId, { number, epoch, state });
  }

  private partOf(batch: Buffer): Part {
    const producerId = batchProducerId(batch);
    const isRound = batchIsOfRound(batch);
    const epoch = isRound ? 0 : batchSessionHigh(batch) - 1;
    if (isRound) this.mark({ step: 'begin', producerId, epoch, number: batchSequence(batch) });
    const part = this.parts.get(producerId);
    must(
      part?.state === 'open' && (isRound ? part.number === batchSequence(batch) : part.epoch === epoch),
      77,
      () => `group ${this.log.id} takes a batch of producer ${producerId}, epoch ${epoch}, in ${JSON.stringify(part)}`,
    );
    return part;
  }
}

/** The committed logs as readers must see them. 76: a reader gets all committed records of a range, and no open or aborted one. */
export class TransactionLogsChecker {
  pages = 0;
  private readonly logs = new Map<GroupId, TransactionLog>();

  constructor(private readonly world: World) {}

  recordsOf(group: GroupId): readonly StoredRecord[] {
    return this.logOf(group).records;
  }

  /** Returns the ids of the producers whose transactions have begun in the log and not ended. */
  openIn(group: GroupId): number[] {
    return [...this.logOf(group).parts].flatMap(([producerId, { state }]) => (state === 'open' ? producerId : []));
  }

  /** Checks the offsets of the records that a reader has got between `from` and `nextOffset`. */
  read(group: GroupId, from: number, nextOffset: number, offsets: readonly number[]): void {
    const passed = this.recordsOf(group).filter(({ offset }) => offset >= from && offset < nextOffset);
    const open = passed.find(({ part }) => part?.state === 'open');
    must(open === undefined, 76, () => `a reader of group ${group} passes the open record ${JSON.stringify(open)}`);
    const shown = passed.filter(isShown).map(({ offset }) => offset);
    must(
      shown.join() === offsets.join(),
      76,
      () => `a reader of group ${group} gets offsets [${offsets.join()}], and [${shown.join()}] are committed`,
    );
    this.pages++;
  }

  private logOf(group: GroupId): TransactionLog {
    if (!this.logs.has(group)) this.logs.set(group, new TransactionLog(this.world.record(group)));
    return this.logs.get(group)!.catchUp();
  }
}
