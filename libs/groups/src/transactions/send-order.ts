import { placeName, type GroupCommits } from './transaction-ports.js';

/**
 * Numbers the offsets that transactions send. Those of one group and partition are stored one after the other, so their numbers have the
 * order of the log.
 */
export class SendOrder {
  /** The last write that is under way for each partition and group. */
  private readonly writes = new Map<string, Promise<void>>();

  /** `lastOffset` is that of the term's latest write to the groups topic, and so is above the numbers of all stored offsets. */
  constructor(private readonly term: { readonly lastOffset: number }) {}

  async inOrder({ group, offsets }: GroupCommits, store: (numbered: GroupCommits) => Promise<void>): Promise<void> {
    const names = offsets.map((each) => `${placeName(each)}/${group}`);
    const earlier = new Set(names.flatMap((name) => this.writes.get(name) ?? []));
    const write = Promise.allSettled(earlier).then(() =>
      store({ group, offsets: offsets.map((each) => ({ ...each, order: this.term.lastOffset })) }),
    );
    for (const name of names) this.writes.set(name, write);
    try {
      await write;
    } finally {
      for (const name of names) if (this.writes.get(name) === write) this.writes.delete(name);
    }
  }
}
