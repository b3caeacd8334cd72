import { readValue, type FrozenState, type Loading } from '#maps';
import type { Boundary } from '../boundary/boundary.js';
import { Rebuild } from './dead-rows.js';

/** A row that is written again unchanged is combined with its partners if it has at most this many. */
export const RECHECKED_PARTNERS_MAX = 16;

/**
 * Decides whether a view may drop a change that leaves all the fields as they were which its later steps read. Equal fields are not
 * always enough:
 *
 * - **The row's time is a hidden field**, which a function gets from the clock, and which seeds its random numbers. So the view stops
 *   dropping once any of its functions has read either. A row that a join keeps may by then lack the time of a dropped change, so a view
 *   that has dropped any is built again.
 * - **An impure function is found only by calling it again.** So a probe drops nothing, and a row that is written again unchanged passes,
 *   unless a join would combine it with many partners.
 */
export class DroppedChanges {
  /** Set while a resumed view replaces rows by themselves. */
  isProbing = false;
  /** Set while a source passes on an entry whose text is that of the former one. */
  isRewriting = false;
  private hasDropped = false;

  constructor(
    private readonly boundary: Boundary,
    private readonly isAllowed: boolean,
  ) {}

  /** Returns whether the caller drops the change. A join gives the number of the row's partners. */
  drops(partners = 0): boolean {
    if (!this.isAllowed || this.isProbing || this.boundary.timeReads > 0) return false;
    if (this.isRewriting && partners <= RECHECKED_PARTNERS_MAX) return false;
    this.hasDropped = true;
    return true;
  }

  /** Must be called after each call of a user's function, before its result is used. @throws Rebuild */
  checkTimes(): void {
    if (this.hasDropped && this.boundary.timeReads > 0)
      throw new Rebuild('a function has begun to read the clock or a random number');
  }

  freeze(state: FrozenState): void {
    state.value([this.hasDropped, this.boundary.timeReads > 0]);
  }

  *restore(): Loading {
    const [hasDropped, hasReadTime] = yield* readValue<[boolean, boolean]>();
    this.hasDropped = hasDropped;
    if (hasReadTime) this.boundary.timeReads++;
  }
}
