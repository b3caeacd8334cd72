import { TRANSACTIONAL_ID_MIN, ROUND_EPOCH, type Needs, type TransactionMarker } from '#kernel';
import { encodeBatch, type RecordInput } from '../record-batch-v1.js';
import { producerSession } from '../session.js';
import { encodeMarker, encodeRound } from '../transaction-batches.js';

const CREATED = 1_700_000_000_000;

export const ROUND_PRODUCER = TRANSACTIONAL_ID_MIN + 1_000;

const recordsOf = (given: readonly (string | RecordInput)[]): RecordInput[] =>
  given.map((each) => (typeof each === 'string' ? { value: Buffer.from(each) } : each));

/** Makes the batches and markers of one of Kafka's transactional producers for one partition. A string stands for a record of that value. */
export class SampleProducer {
  readonly id: number;
  readonly name: string;
  epoch = 0;
  /** The number of the present transaction. */
  number = 0;
  private sent = 0;

  constructor(nth: number) {
    this.id = TRANSACTIONAL_ID_MIN + nth;
    this.name = `producer-${nth}`;
  }

  begin(): Buffer {
    this.number++;
    return this.marker('begin');
  }

  marker(step: TransactionMarker['step'], changes: Partial<TransactionMarker> = {}): Buffer {
    const { id: producerId, epoch, number, name: transactionalId } = this;
    return encodeMarker({ step, producerId, epoch, number, decision: 0, transactionalId, ...changes }, CREATED);
  }

  batch(...records: (string | RecordInput)[]): Buffer {
    const session = producerSession({ producerId: this.id, epoch: this.epoch, firstNumber: this.sent });
    this.sent += records.length;
    return encodeBatch(recordsOf(records), { createTime: CREATED, session });
  }

  raiseEpoch(): void {
    this.epoch++;
    this.sent = 0;
  }
}

/** Returns a round's batches. Records that exceed `batchBytesMax` together get several. */
export const sampleRound = (number: number, records: readonly (string | RecordInput)[], batchBytesMax = 4096): Buffer =>
  encodeRound(recordsOf(records), { producerId: ROUND_PRODUCER, number }, { createTime: CREATED, batchBytesMax });

export const roundMarker = (step: 'commit' | 'abort', number: number, needs: Needs = []): Buffer =>
  encodeMarker(
    { step, producerId: ROUND_PRODUCER, epoch: ROUND_EPOCH, number, decision: 0, transactionalId: '', needs },
    CREATED,
  );
