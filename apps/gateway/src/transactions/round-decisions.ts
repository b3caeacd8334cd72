import type { CoordinatorTerm, GroupCommits, StoreWrite, TransactionPlace } from '#groups';
import {
  ROUND_EPOCH,
  TRANSACTIONAL_ID_MIN,
  TidelineError,
  asOffset,
  type Offset,
  type TransactionMarker,
} from '#kernel';
import type { Entrant } from './round-queue.js';
import type { TransactionOutcome } from './transaction-request.js';

const ROUND_PREFIX = 'r/';
const ANSWER_PREFIX = 'k/';
/** The time for which an answer is kept beyond its caller's last attempt, for a copy of the request that is still on its way. */
const ANSWER_MARGIN_MS = 10_000;
/** As long as a log keeps an idempotency key. */
const ANSWER_KEPT_MS = 300_000;
const FORGET_EVERY_MS = 1_000;
/** The most entries that one write deletes. */
const FORGOTTEN_MAX = 1_000;

export type RoundName = Pick<TransactionMarker, 'producerId' | 'number'>;

export interface Decision extends RoundName {
  /** The partitions that have records of the round. */
  readonly places: readonly TransactionPlace[];
  /** The offset of the write that committed the round. */
  readonly offset: Offset;
}

/** A request's digest, and the partition and offset of each of its writes. */
type StoredAnswer = readonly [digest: string, writes: readonly (readonly [partition: number, offset: number])[]];

const keyOf = ({ producerId, number }: RoundName): string =>
  `${ROUND_PREFIX}${producerId - TRANSACTIONAL_ID_MIN}/${number}`;

export const markerOf = ({ producerId, number }: RoundName, decision: Offset | null): TransactionMarker => ({
  step: decision === null ? 'abort' : 'commit',
  producerId,
  epoch: ROUND_EPOCH,
  number,
  decision: decision ?? 0,
  transactionalId: '',
});

/** The entries of rounds in the groups topic. A round has committed if and only if its entry was written. */
export class RoundDecisions {
  /** The entries of the rounds whose partitions all have their markers. The next decision deletes them, so they cost no write. */
  private readonly finished: string[] = [];

  constructor(private readonly term: CoordinatorTerm) {}

  /** Returns the rounds that earlier terms have committed, and that may lack markers. */
  async resume(): Promise<Decision[]> {
    const entries = await this.term.list(ROUND_PREFIX);
    this.term.repeat(FORGET_EVERY_MS, async () => {
      if (this.finished.length > 0) await this.write({});
    });
    return entries.map(({ key, value, version: offset }) => {
      const [term, number] = key.slice(ROUND_PREFIX.length).split('/').map(Number);
      const places = JSON.parse(value.toString()) as TransactionPlace[];
      return { producerId: TRANSACTIONAL_ID_MIN + term, number, places, offset };
    });
  }

  /** Returns for each request what an earlier copy of it got, `idempotency-conflict`, or null if its key is new. */
  async answers(entrants: readonly Entrant[]): Promise<(TransactionOutcome | TidelineError | null)[]> {
    const keys = entrants.flatMap(({ request: { idempotencyKey: key } }) => (key === null ? [] : ANSWER_PREFIX + key));
    const entries = keys.length === 0 ? [] : await this.term.read(keys);
    let next = 0;
    return entrants.map(({ request, digest }) => {
      const entry = request.idempotencyKey === null ? null : entries[next++];
      if (entry === null) return null;
      const [storedDigest, places] = JSON.parse(entry.value.toString()) as StoredAnswer;
      if (storedDigest !== digest) return keyConflict();
      const writes = places.map(([partition, offset], i) => ({
        topic: request.writes[i].topic,
        partition,
        offset: asOffset(offset),
        result: null,
      }));
      return { isSkipped: false, writes };
    });
  }

  /** Commits a round, with its answers and its groups' offsets. @throws (rejects) as `CoordinatorTerm.write` */
  async commit(
    round: RoundName,
    places: readonly TransactionPlace[],
    outcomes: ReadonlyMap<Entrant, TransactionOutcome>,
  ): Promise<Decision> {
    const puts: { key: string; value: Buffer; ttlMs?: number }[] = [
      { key: keyOf(round), value: Buffer.from(JSON.stringify(places)) },
    ];
    for (const [{ request, digest }, { writes }] of outcomes) {
      const { idempotencyKey, retryForMs } = request;
      if (idempotencyKey === null) continue;
      const answer: StoredAnswer = [digest, writes.map(({ partition, offset }) => [partition, offset])];
      const ttlMs = Math.min((retryForMs ?? Infinity) + ANSWER_MARGIN_MS, ANSWER_KEPT_MS);
      puts.push({ key: ANSWER_PREFIX + idempotencyKey, value: Buffer.from(JSON.stringify(answer)), ttlMs });
    }
    return { ...round, places, offset: await this.write({ puts, commits: commitsOf(outcomes.keys()) }) };
  }

  /** Notes that each partition of the round has its marker. */
  finish(round: RoundName): void {
    this.finished.push(keyOf(round));
  }

  private async write(changes: StoreWrite): Promise<Offset> {
    const deletes = this.finished.splice(0, FORGOTTEN_MAX);
    try {
      return await this.term.write({ ...changes, deletes });
    } catch (error) {
      this.finished.push(...deletes);
      throw error;
    }
  }
}

export const keyConflict = (): TidelineError =>
  new TidelineError('idempotency-conflict', 'the idempotency key was used for another request');

const commitsOf = (entrants: Iterable<Entrant>): GroupCommits[] => {
  const byGroup = new Map<string, GroupCommits['offsets']>();
  for (const { request, plan } of entrants) {
    if (request.consumed === null) continue;
    const { group, offset } = request.consumed;
    byGroup.set(group, [
      ...(byGroup.get(group) ?? []),
      { ...plan.source!, offset: offset + 1, metadata: '', isFloor: true },
    ]);
  }
  return [...byGroup].map(([group, offsets]) => ({ group, offsets }));
};
