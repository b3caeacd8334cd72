import type { Target } from '#command-log';
import { SYSTEM_USER } from '../access/user.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';

const FRESH_MS = 1_000;
const UNKNOWN = -1;

/**
 * Returns the start or the end of a partition as Kafka's clients are told it. Offsets begin at 1, and some clients take a start above 0 for
 * lost records. No record lies between the two, so a reader at 0 misses nothing.
 */
export const kafkaBoundOf = (offset: number): number => (offset === 1 ? 0 : offset);

/** The start offsets that answers to Produce name. Each partition is asked once a second at most, since they only inform. */
export class LogStarts {
  private readonly known = new Map<string, Promise<number>>();
  private clearedAtMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly services: Pick<ProtocolServices, 'records' | 'time'>) {}

  /** Resolves with −1 if the partition does not answer. */
  of(target: Target): Promise<number> {
    const nowMs = this.services.time.clock.monotonicMs();
    if (nowMs - this.clearedAtMs >= FRESH_MS) {
      this.known.clear();
      this.clearedAtMs = nowMs;
    }
    const name = `${target.topic}/${target.partition}`;
    let start = this.known.get(name);
    if (start === undefined) {
      start = this.services.records.earliest(SYSTEM_USER, target, { effects: true }).then(kafkaBoundOf, () => UNKNOWN);
      this.known.set(name, start);
    }
    return start;
  }
}
