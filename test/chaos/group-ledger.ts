export interface GroupJson {
  readonly generation: number;
  readonly lag: number;
  readonly members: readonly {
    readonly id: string;
    readonly partitions: readonly { readonly topic: string; readonly partition: number }[];
  }[];
  readonly partitions: readonly { readonly partition: number; readonly committedOffset: number | null }[];
}

/** The records that the members of a group have received, by `partition:offset`. */
export class GroupLedger {
  /** How often each record was read. */
  readonly read = new Map<string, number>();
  readonly byConsumer = new Map<string, number>();
  /** Members by generation and partition. */
  private readonly owners = new Map<string, string>();
  /** The highest committed offset of each partition, and the generation in which it was seen. */
  private readonly committed = new Map<number, { readonly offset: number; readonly generation: number }>();
  /** Partitions that had two owners in a generation. */
  readonly sharedPartitions: string[] = [];
  /** Commits that took a partition back to where it had been in an earlier generation. */
  readonly lateCommits: string[] = [];

  constructor(readonly group: string) {}

  note(consumer: string, place: string): void {
    this.read.set(place, (this.read.get(place) ?? 0) + 1);
    this.byConsumer.set(consumer, (this.byConsumer.get(consumer) ?? 0) + 1);
  }

  observe({ generation, members, partitions: progress }: GroupJson): void {
    for (const { partition, committedOffset: offset } of progress) {
      if (offset === null) continue;
      const last = this.committed.get(partition);
      if (last === undefined || offset >= last.offset) this.committed.set(partition, { offset, generation });
      // Within a generation a client may repeat its own commits.
      else if (generation > last.generation)
        this.lateCommits.push(
          `partition ${partition} is at ${offset} again, after ${last.offset} in generation ${last.generation}`,
        );
    }
    for (const { id, partitions } of members) {
      for (const { partition } of partitions) {
        const place = `partition ${partition} in generation ${generation}`;
        const owner = this.owners.get(place) ?? id;
        if (owner !== id) this.sharedPartitions.push(`${place} belongs to ${owner} and ${id}`);
        this.owners.set(place, owner);
      }
    }
  }

  skippedOf(appended: ReadonlySet<string>): readonly string[] {
    return [...appended].filter((place) => !this.read.has(place));
  }

  get repeated(): number {
    return [...this.read.values()].filter((times) => times > 1).length;
  }
}
