import { asOffset, viewNameOf, type Offset } from '#kernel';
import type { MapView } from '#maps';
import type { Failure } from '../boundary/boundary.js';

/*
 * A projection halts at a call that was stopped, since a faster host may have finished it. A *skip* in the log (discard-command.ts) then
 * makes the call fail on all hosts, so its event is listed and can be replayed. The skip lies behind the call, and so acts backwards:
 *
 *     a host that has halted     finds the skip ahead, and goes on
 *     a host that has finished   meets the skip, which its note `skips` lacks, and builds the view anew from before the call
 */

/** One call of a partition: that for an event, or that for the timer of a state. */
export interface SkippedCall {
  /** The offset before which the view has halted. */
  readonly haltOffset: Offset;
  /** The offset of the event, or that of the timer's state. */
  readonly offset: Offset;
}

export const SKIPPED: Failure = { message: 'its function was stopped, and an operator has skipped it' };

const NOTE = 'skips';
const REMEDY = /offset (\d+): tideline view skip \S+$/;

/** Returns the end of the reason of a halt at a stopped call. Descriptions of views carry nothing but that text. */
export const remedyOfOverrun = (view: string, offset: Offset): string =>
  `Deploy code that mends this, or go on without offset ${offset}: tideline view skip ${viewNameOf(view)}`;

/** Returns the call at which a view has halted, or null if it has halted for another reason. */
export const stoppedCallOf = (halt: { readonly offset: Offset; readonly reason: string }): SkippedCall | null => {
  const [, offset] = REMEDY.exec(halt.reason) ?? [];
  return offset === undefined ? null : { haltOffset: halt.offset, offset: asOffset(Number(offset)) };
};

/** The skips of one partition of a projection. */
export class Skips {
  constructor(
    private readonly map: MapView,
    private readonly partition: number,
    /** The skips that this host has seen ahead of its view. They outlast the view, which may be built anew. */
    private readonly ahead: Set<string>,
  ) {}

  private nameOf({ haltOffset, offset }: SkippedCall): string {
    return `${this.partition}/${haltOffset}/${offset}`;
  }

  private get taken(): string[] {
    return this.map.notes.get(NOTE)?.toString().split(' ') ?? [];
  }

  private note(name: string): void {
    this.map.notes.set(NOTE, Buffer.from([...new Set([...this.taken, name])].join(' ')));
  }

  foresee(call: SkippedCall): void {
    this.ahead.add(this.nameOf(call));
  }

  /** Whether the call that is due must fail without being made. */
  takes(haltOffset: Offset, offset: Offset): boolean {
    const name = this.ahead.size === 0 ? null : this.nameOf({ haltOffset, offset });
    if (name === null || !this.ahead.has(name)) return false;
    this.note(name);
    return true;
  }

  /** Whether a call for the event at this offset has been skipped already. */
  hasTaken(offset: Offset): boolean {
    return this.taken.some((name) => name.endsWith(`/${offset}`));
  }

  /** Called at a skip's own record. Returns false if the view has made the call, and must be built anew. */
  meet(call: SkippedCall): boolean {
    const name = this.nameOf(call);
    const agrees = this.ahead.delete(name) || this.taken.includes(name);
    if (agrees) this.note(name);
    else this.ahead.add(name);
    return agrees;
  }
}
