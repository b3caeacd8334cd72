import type { GroupAssignment } from '#wire';
import { must } from '../violation.js';

interface Commit {
  readonly generation: number;
  readonly offset: number;
}

/**
 * 41: in each generation of a consumer group a partition has one owner. Commits from before a rebalance are rejected after it.
 * A partition's new owner starts at an offset from the last generation that has committed there, or from a later one.
 */
export class ConsumerGroupChecker {
  commits = 0;
  generation = 0;
  /** Members by generation and partition. */
  private readonly owners = new Map<string, string>();
  /** The generation in which each offset of a partition was committed; offsets are used once. */
  private readonly attempts = new Map<string, number>();
  /** The last acknowledged commit of each partition. */
  private readonly acknowledged = new Map<number, Commit>();
  /** The generations of the offsets that were last read. */
  private readonly stored = new Map<number, number>();

  /** Notes that a member asks to join. Returns the function that checks the answer. */
  joins(member: string): (answer: GroupAssignment) => void {
    const before = new Map(this.acknowledged);
    return ({ generation, partitions }) => {
      this.generation = Math.max(this.generation, generation);
      for (const { partition, offset } of partitions) {
        const place = `partition ${partition} in generation ${generation}`;
        const owner = this.owners.get(place) ?? member;
        must(owner === member, 41, () => `${place} belongs to ${owner} and ${member}`);
        this.owners.set(place, owner);
        const last = before.get(partition);
        const from = this.attempts.get(`${partition}:${offset}`) ?? 0;
        must(
          from >= (last?.generation ?? 0),
          41,
          () => `${member} is to go on at ${offset} of ${place}, and ${JSON.stringify(last)} was committed`,
        );
      }
    };
  }

  /** Checks the committed offsets that consecutive linearizable reads return. */
  reads(offsets: readonly { readonly partition: number; readonly offset: number }[]): void {
    for (const { partition, offset } of offsets) {
      const generation = this.attempts.get(`${partition}:${offset}`) ?? 0;
      const last = this.stored.get(partition) ?? 0;
      must(generation >= last, 41, () => `a commit of generation ${generation} has replaced one of ${last}`);
      this.stored.set(partition, generation);
    }
  }

  /** Notes that a member asks to commit. Returns the function to call when the commit is acknowledged. */
  commitsOffset(member: string, partition: number, { generation, offset }: Commit): () => void {
    this.attempts.set(`${partition}:${offset}`, generation);
    const { generation: newest } = this;
    return () => {
      this.commits++;
      must(generation >= newest, 41, () => `${member} commits for generation ${generation} after ${newest} has begun`);
      const last = this.acknowledged.get(partition);
      if (last === undefined || last.generation <= generation) this.acknowledged.set(partition, { generation, offset });
    };
  }
}
