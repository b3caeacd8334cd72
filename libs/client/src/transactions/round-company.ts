import type { Clock } from '#kernel';

/** A transaction joins rounds only if they answer within this time. A coordinator in another region usually takes longer. */
const ROUND_MS_MAX = 250;
/** The next round is expected for so many times as long as the last has taken. */
const EXPECTED_FOR_ROUNDS = 2;
/** With fewer requests under way, a transaction would often get a round of its own, which costs three writes in place of one. */
const COMPANY_MIN = 4;

/** The partitions of a request's keys, by topic. */
export type Places = ReadonlyMap<string, ReadonlySet<number>>;

interface Traffic {
  underWay: number;
  /** The time until which a round is expected in each partition. */
  readonly expectedUntilMs: number[];
}

/**
 * Tells whether a transaction of one partition should join the rounds of this client's other transactions. There it shares their writes,
 * while a batch of its own would be replicated between two rounds. It joins no rounds that are slow or stuck, because a batch does not
 * depend on the coordinator or on other partitions.
 *
 * A client sees only its own transactions. Many clients with one transaction each therefore join no rounds, and gain only from the
 * coordinator's wait for fuller rounds (round-gathering.ts of the gateway).
 */
export class RoundCompany {
  private readonly byTopic = new Map<string, Traffic>();

  constructor(private readonly clock: Clock) {}

  /** Sends a request, and tells `send` whether to ask for a round. Those that have joined do not count, so they keep no rounds going. */
  async send<Answer>(places: Places, send: (joinsRound: boolean) => Promise<Answer>): Promise<Answer> {
    const sentMs = this.clock.monotonicMs();
    const [first] = places;
    if (places.size === 1 && first[1].size === 1) {
      const [topic, [partition]] = first;
      return send(sentMs < (this.byTopic.get(topic)?.expectedUntilMs[partition] ?? 0));
    }
    this.forgetIdleTopics(sentMs);
    const touched = [...places].map(([topic, partitions]) => ({ traffic: this.trafficOf(topic), partitions }));
    for (const { traffic } of touched) traffic.underWay++;
    try {
      const answer = await send(false);
      const nowMs = this.clock.monotonicMs();
      const roundMs = nowMs - sentMs;
      for (const { traffic, partitions } of touched) {
        if (traffic.underWay < COMPANY_MIN || roundMs > ROUND_MS_MAX) continue;
        for (const partition of partitions) traffic.expectedUntilMs[partition] = nowMs + EXPECTED_FOR_ROUNDS * roundMs;
      }
      return answer;
    } finally {
      for (const { traffic } of touched) traffic.underWay--;
    }
  }

  private forgetIdleTopics(nowMs: number): void {
    for (const [topic, { underWay, expectedUntilMs }] of this.byTopic)
      if (underWay === 0 && expectedUntilMs.every((untilMs) => untilMs <= nowMs)) this.byTopic.delete(topic);
  }

  private trafficOf(topic: string): Traffic {
    let traffic = this.byTopic.get(topic);
    if (traffic === undefined) this.byTopic.set(topic, (traffic = { underWay: 0, expectedUntilMs: [] }));
    return traffic;
  }
}
