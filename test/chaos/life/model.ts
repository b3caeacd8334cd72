/** The value of every record that the application writes. */
export interface Event {
  /** The event's number among those of its key, from 1. A write that must be rejected has 0. */
  readonly n: number;
  readonly customer: string;
  readonly cents: number;
  /** A projection throws at a format that its release does not know. Default 0. */
  readonly format?: number;
}

/** A number of events for each key. No two topics share a key. */
export type Counts = Map<string, number>;

export const centsOf = (events: readonly Event[]): number => events.reduce((sum, { cents }) => sum + cents, 0);

/** What the cluster must hold: the events of each key, in order. A key has one writer, which waits for each answer. */
export class Model {
  private topics = new Map<string, Map<string, Event[]>>();
  private groups = new Map<string, Counts>();
  /** Events beyond these counts have been sent and not answered. */
  acknowledged: Counts = new Map();

  get topicNames(): string[] {
    return [...this.topics.keys()];
  }

  keysOf(topic: string): Map<string, Event[]> {
    return this.topics.get(topic) ?? this.topics.set(topic, new Map()).get(topic)!;
  }

  eventsOf(topic: string, key: string): readonly Event[] {
    return this.keysOf(topic).get(key) ?? [];
  }

  byCustomer(topic: string): Map<string, Event[]> {
    const found = new Map<string, Event[]>();
    for (const event of [...this.keysOf(topic).values()].flat())
      (found.get(event.customer) ?? found.set(event.customer, []).get(event.customer)!).push(event);
    return found;
  }

  /** Returns how far a group has read. It outlasts the group's members. */
  progressOf(group: string): Counts {
    return this.groups.get(group) ?? this.groups.set(group, new Map()).get(group)!;
  }

  /** Adds the events before they are sent, since a reader may get them before the writer has its answer. They go again if `send` rejects. */
  async write<T>(topic: string, key: string, events: readonly Event[], send: () => Promise<T>): Promise<T> {
    const before = this.eventsOf(topic, key);
    this.keysOf(topic).set(key, [...before, ...events]);
    try {
      const result = await send();
      this.acknowledged.set(key, before.length + events.length);
      return result;
    } catch (error) {
      this.keep(topic, key, before.length);
      throw error;
    }
  }

  copy(): Model {
    return Object.assign(new Model(), structuredClone({ ...this }));
  }

  /** Forgets the events beyond the counts, as a restore does. */
  cutTo(counts: Counts): void {
    for (const [topic, keys] of this.topics) for (const key of keys.keys()) this.keep(topic, key, counts.get(key) ?? 0);
    for (const progress of this.groups.values())
      for (const [key, count] of progress) progress.set(key, Math.min(count, counts.get(key) ?? 0));
    this.acknowledged = new Map(counts);
  }

  private keep(topic: string, key: string, count: number): void {
    if (count === 0) this.keysOf(topic).delete(key);
    else this.keysOf(topic).set(key, this.eventsOf(topic, key).slice(0, count));
  }
}
