import { IDEMPOTENCY_KEY_MS, LEVEL_OF, type GroupId } from '#kernel';
import {
  batchHasBookmark,
  batchLogTime,
  batchSessionHigh,
  batchSessionLow,
  idempotencySession,
  isIdempotencyKey,
} from '#wire';
import type { Checker, GroupRecord, Replica } from '../observer.js';
import type { ShadowEntry } from '../shadow-log.js';

/** How the idempotency keys of one log have aged. */
class LogAge {
  /** For each term, the last offset whose batch follows a time in which the leader was below LEVEL_OF.lostTime. */
  readonly agingUpTo = new Map<number, number>();
  /** The log time of the last committed batch. */
  logTime = 0;
  /** The log time that has passed before such batches. */
  agedMs = 0;
  /** For each key, `agedMs` at its last batch. */
  readonly writtenAt = new Map<string, number>();
}

/**
 * Finds the writes that a log has rightly stored again, because it had forgotten their idempotency keys.
 *
 * No run lasts a key's five minutes, but log time leaps when most nodes start with clocks that are ahead. Such a leap ages keys until an
 * upgraded cluster has reached LEVEL_OF.lostTime (docs/upgrades.md#from-060), since the replicas of an earlier release forget them too. Only the log
 * time under a leader below that level counts here, so a later leader that fails to record a leap as lost time still breaks invariant 21.
 */
export class ForgottenKeys implements Checker {
  private readonly logs = new Map<GroupId, LogAge>();
  /** The offsets of the batches that have repeated a forgotten key, by that key. */
  private readonly repeats = new Map<string, number[]>();

  /** A cluster that is not upgraded has the level from its beginning, whatever a node believes. */
  constructor(private readonly swarm: { readonly isUpgraded: boolean }) {}

  touched({ group }: Replica): void {
    if (!this.swarm.isUpgraded || !group.isLeader || group.host.level >= LEVEL_OF.lostTime) return;
    // The next batch counts too, because log time may leap now and the level may rise before that batch shows the leap.
    this.logOf(group.id).agingUpTo.set(group.term, group.lastOffset + 1);
  }

  committed(record: GroupRecord, { bytes, term, firstOffset }: ShadowEntry): void {
    const log = this.logOf(record.id);
    const batch = bytes!;
    const logTime = batchLogTime(batch);
    if (firstOffset <= (log.agingUpTo.get(term) ?? 0)) log.agedMs += logTime - log.logTime;
    log.logTime = logTime;
    // A bookmark's writer has an id in the range of the keys, but a log never forgets it.
    if (!isIdempotencyKey(batchSessionHigh(batch)) || batchHasBookmark(batch)) return;
    const key = keyIn(batch);
    const ageMs = log.agedMs - (log.writtenAt.get(key) ?? log.agedMs);
    if (ageMs >= IDEMPOTENCY_KEY_MS) this.repeats.set(key, [...(this.repeats.get(key) ?? []), firstOffset]);
    log.writtenAt.set(key, log.agedMs);
  }

  /** Whether this committed batch repeats a key that its log had forgotten. */
  isRepeat({ bytes, firstOffset }: ShadowEntry): boolean {
    return this.repeats.get(keyIn(bytes!))?.includes(firstOffset) ?? false;
  }

  /** Returns how often the write with this key has rightly taken effect again. */
  repeatsOf(idempotencyKey: string | null): number {
    if (idempotencyKey === null || this.repeats.size === 0) return 0;
    const { low, high } = idempotencySession(idempotencyKey);
    return this.repeats.get(`${low}/${high}`)?.length ?? 0;
  }

  private logOf(group: GroupId): LogAge {
    let log = this.logs.get(group);
    if (log === undefined) this.logs.set(group, (log = new LogAge()));
    return log;
  }
}

const keyIn = (batch: Uint8Array): string => `${batchSessionLow(batch)}/${batchSessionHigh(batch)}`;
