import { partitionKeyOf } from '#command-log';
import type { Needs } from '#kernel';
import type { PostgresTarget } from './postgres-target.js';

export interface SealedTopic {
  readonly target: PostgresTarget;
  /** The topic takes the transactions from this position on. Its copy has the earlier ones. */
  readonly from: number;
  /** Whether the topic lacks a change that the stream has given, because it awaits a copy or a row. */
  readonly lacksChanges: boolean;
  /** Whether the intake has left out rows of the topic's table. */
  readonly lacksRows: boolean;
  /** Whether an earlier run may have awaited or left out a row of the topic (row-admission.ts), which this run does not know of. */
  readonly mayAwaitRows: boolean;
}

/** The run that seals belong to. */
export interface SealingRun {
  readonly topics: readonly SealedTopic[];
  /** Resolves once the catalog has shown that no migration before the position has changed rows without logging them. */
  checkCatalog(position: number): Promise<void>;
}

/**
 * Tells derived views which offsets of the bound partitions are one state of the database (seals.ts in libs/wire has the format).
 *
 * Each append leaves its partition unsealed, and a view that has applied it publishes nothing until the seal. Seals are appended between two
 * transactions, and need the ends of all other partitions. A topic that is not exactly at the stream's position is unsealed first, so that
 * only the views which read that topic wait.
 */
export class Seals {
  private readonly partitionKeys: readonly number[];
  /** For each topic, the position from which the stream has passed all that the topic had at the beginning of the run. */
  private readonly positionsMin: ReadonlyMap<SealedTopic, number>;
  /** For each partition that this run has sealed, the ends of all partitions at its last seal. */
  private readonly toldEnds = new Map<number, readonly number[]>();
  private position = 0;
  private readonly topics: readonly SealedTopic[];

  /** `sourceEnd` is the end of the source's log at the beginning of the run. */
  constructor(
    private readonly run: SealingRun,
    sourceEnd: number,
  ) {
    const topics = (this.topics = run.topics);
    this.partitionKeys = topics.flatMap(({ target }) => target.partitions.map((each) => keyOf(target, each)));
    const positionMinOf = ({ from, target, mayAwaitRows }: SealedTopic): number =>
      Math.max(from, target.reached.position, mayAwaitRows && target.isUnsealed.includes(true) ? sourceEnd : 0);
    this.positionsMin = new Map(topics.map((topic) => [topic, positionMinOf(topic)]));
  }

  /** Whether a batch of whole transactions needs no seal if it is the only one of its round, since no other partition has changed. */
  isCurrent(target: PostgresTarget, partition: number): boolean {
    const isMarked = (topic: SealedTopic): boolean =>
      topic.target.isUnsealed.every((isUnsealed) => isUnsealed !== this.isExact(topic));
    const key = keyOf(target, partition);
    if (target.isUnsealed[partition] || !this.toldEnds.has(key) || !this.topics.every(isMarked)) return false;
    return this.needsOf(key, this.ends).length === 0;
  }

  /** Seals what can be sealed. All transactions before the position must be appended, and no part of a later one. */
  async seal(position: number): Promise<void> {
    this.position = position;
    if (!this.topics.some((topic) => this.isExact(topic) && topic.target.isUnsealed.includes(true))) return;
    await this.run.checkCatalog(position);
    const exact = this.topics.filter((topic) => this.isExact(topic));
    const due = exact.flatMap(({ target, lacksRows }) =>
      target.partitions.flatMap((partition) => (target.isUnsealed[partition] ? { target, partition, lacksRows } : [])),
    );
    await Promise.all(this.topics.filter((topic) => !exact.includes(topic)).map(({ target }) => target.unseal()));
    const { ends } = this;
    const seals = due.map(({ target, partition, lacksRows }) => {
      const key = keyOf(target, partition);
      const needs = this.needsOf(key, ends);
      this.toldEnds.set(key, ends);
      return target.seal(partition, needs, { lacksRows });
    });
    await Promise.all(seals);
  }

  private isExact(topic: SealedTopic): boolean {
    return !topic.lacksChanges && this.position >= this.positionsMin.get(topic)!;
  }

  private get ends(): number[] {
    return this.topics.flatMap(({ target }) => target.ends);
  }

  /** Returns the ends of the other partitions that this one's readers have not been told. */
  private needsOf(ownKey: number, ends: readonly number[]): Needs {
    const told = this.toldEnds.get(ownKey);
    return this.partitionKeys.flatMap((partitionKey, i) =>
      partitionKey === ownKey || told?.[i] === ends[i] ? [] : { partitionKey, offset: ends[i] },
    );
  }
}

const keyOf = ({ topic }: PostgresTarget, partition: number): number => partitionKeyOf(topic.id, partition);
