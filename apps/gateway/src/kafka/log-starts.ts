import type { Target } from '#command-log';
import { SYSTEM_USER } from '../access/user.js';
import type { GatewayServices } from '../service/gateway-services.js';

const FRESH_MS = 1_000;
const UNKNOWN = -1;

/** The start offsets that answers to Produce name. Each partition is asked once a second at most, since they only inform. */
export class LogStarts {
  private readonly known = new Map<string, Promise<number>>();
  private clearedAtMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly services: Pick<GatewayServices, 'records' | 'time'>) {}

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
      start = this.services.records.earliest(SYSTEM_USER, target, { effects: true }).catch(() => UNKNOWN);
      this.known.set(name, start);
    }
    return start;
  }
}
