import type { ProtocolServices } from '../../protocol/protocol-services.js';
import type { ScriptTarget } from './leader-scripts.js';

/** A time is used for this long. That is short beside the life of a receipt, and long enough that its barrier costs nothing. */
const USED_MS = 60_000;

/** Keeps a recent log time of each partition, which the identities of scripts name. A gateway's own clock says nothing about log time. */
export class RecentTimes {
  /** The times by `view/partition`, with the monotonic time at which each was asked for. */
  private readonly times = new Map<string, { readonly time: Promise<number>; readonly askedMs: number }>();

  constructor(private readonly services: Pick<ProtocolServices, 'reads' | 'time'>) {}

  /** Resolves with a log time that the partition has reached. Callers share a promise, and so keep their order. @throws (rejects) TidelineError */
  of(target: ScriptTarget): Promise<number> {
    const {
      reads,
      time: { clock },
    } = this.services;
    const [id, nowMs] = [`${target.view}/${target.partition}`, clock.monotonicMs()];
    const known = this.times.get(id);
    if (known !== undefined && nowMs - known.askedMs < USED_MS) return known.time;
    const time = reads.copyPoint(target).then((point) => point.time ?? 0);
    this.times.set(id, { time, askedMs: nowMs });
    time.catch(() => this.times.delete(id));
    return time;
  }

  /** Forgets all times, because log time has jumped. */
  clear(): void {
    this.times.clear();
  }
}
