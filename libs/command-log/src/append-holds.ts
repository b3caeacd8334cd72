import type { GroupId, Scheduler } from '#kernel';
import { RecordCursor, batchIsControl } from '#wire';
import type { Target } from './command-log.js';

/** A hold ends after this time at the latest, before the attempts of the appends that it delays run out. */
export const HOLD_MS_MAX = 2_000;
/** Further holds of a partition are not granted, and their callers go on without one. */
const HOLDS_MAX = 64;

/** The calls of a writer that reads entries and then writes under their versions, and whom other writers keep overtaking. */
export interface HoldCalls {
  /**
   * Resolves once the leader has committed the earlier appends, and delays later ones until a batch begins with a record of this key.
   * With `msMax`, the leader ends the hold sooner than after HOLD_MS_MAX.
   */
  hold(target: Target, key: Buffer, msMax?: number): Promise<void>;
  /** Ends a hold whose writer has appended nothing. */
  release(target: Target, key: Buffer): Promise<void>;
}

interface Hold {
  readonly key: Buffer;
  readonly msMax: number;
  readonly grant: () => void;
}

interface HeldGroup {
  /** The first hold is in force, and the others wait for their turn. */
  readonly holds: Hold[];
  readonly delayed: (() => void)[];
  cancelTimeout: () => void;
}

/** The holds on one node's groups. A hold only delays appends, so nothing but a writer's progress depends on it. */
export class AppendHolds {
  private readonly held = new Map<GroupId, HeldGroup>();
  /** Each group's last append, while it is in flight. */
  private readonly lastAppends = new Map<GroupId, Promise<unknown>>();

  constructor(private readonly scheduler: Scheduler) {}

  /** Calls `append` now, or when the group's present hold has ended. */
  pass<Appended>(group: GroupId, batch: Buffer, append: () => Promise<Appended>): Promise<Appended> {
    const held = this.held.get(group);
    if (held === undefined) return this.begin(group, append);
    const [{ key }] = held.holds;
    if (!beginsWith(batch, key))
      return new Promise((resolve) => held.delayed.push(() => resolve(this.begin(group, append))));
    const appended = this.begin(group, append);
    this.release(group, key);
    return appended;
  }

  /** See `HoldCalls.hold`. */
  hold(group: GroupId, key: Buffer, msMax = HOLD_MS_MAX): Promise<void> {
    const held = this.held.get(group) ?? { holds: [], delayed: [], cancelTimeout: () => undefined };
    if (held.holds.length >= HOLDS_MAX) return Promise.resolve();
    this.held.set(group, held);
    return new Promise((grant) => {
      if (held.holds.push({ key: Buffer.from(key), msMax, grant }) === 1) this.grantFirst(group, held);
    });
  }

  release(group: GroupId, key: Buffer): void {
    const held = this.held.get(group);
    const at = held?.holds.findIndex((hold) => hold.key.equals(key)) ?? -1;
    if (held === undefined || at < 0) return;
    held.holds.splice(at, 1)[0].grant();
    if (at > 0) return;
    held.cancelTimeout();
    // The delayed appends go in front of the next hold, so that holds do not starve them in turn.
    for (const append of held.delayed.splice(0)) append();
    if (held.holds.length > 0) this.grantFirst(group, held);
    else this.held.delete(group);
  }

  private grantFirst(group: GroupId, held: HeldGroup): void {
    const [{ key, msMax, grant }] = held.holds;
    held.cancelTimeout = this.scheduler.after(Math.min(msMax, HOLD_MS_MAX), () => this.release(group, key));
    Promise.resolve(this.lastAppends.get(group)).then(() => grant(), grant);
  }

  private begin<Appended>(group: GroupId, append: () => Promise<Appended>): Promise<Appended> {
    const appended = append();
    this.lastAppends.set(group, appended);
    const forget = (): boolean => this.lastAppends.get(group) === appended && this.lastAppends.delete(group);
    appended.then(forget, forget);
    return appended;
  }
}

/** A batch that does not parse is left to the log, which refuses it. */
const beginsWith = (batch: Buffer, key: Buffer): boolean => {
  try {
    const cursor = new RecordCursor().reset(batch);
    return !batchIsControl(batch) && cursor.next() && cursor.key?.equals(key) === true;
  } catch {
    return false;
  }
};
