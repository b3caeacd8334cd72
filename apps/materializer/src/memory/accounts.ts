import type { MapView } from '#maps';
import type { MemoryParts } from '#wire';

/** A sum of bytes, divided by their purposes. */
export class Tally {
  readonly parts: Record<keyof MemoryParts, number> = { entries: 0, indexes: 0, workingState: 0 };
  bytes = 0;
  /** An estimate of the part of `bytes` that is on V8's heap. */
  heapBytes = 0;

  add(purpose: keyof MemoryParts, bytes: number, heapBytes = 0): this {
    this.parts[purpose] += bytes;
    this.bytes += bytes;
    this.heapBytes += heapBytes;
    return this;
  }

  addMap({ bytes, indexBytes, heapBytes }: MapView): this {
    return this.add('entries', bytes - indexBytes).add('indexes', indexBytes, heapBytes);
  }
}

/** One holder of data on a host. Views that are still on their way to the host count too, and so does what a snapshot has captured. */
export interface Account {
  /** Empty if all views share the data. */
  readonly view: string;
  count(tally: Tally): void;
  /** Present if the data only saves time, as the copies for a cache file do. It frees the data before any view halts. */
  abandon?(): void;
}

/** The account of a view that can give up its memory, and be built again later. */
export interface HaltableAccount extends Account {
  readonly isDerived: boolean;
  readonly isBuilding: boolean;
  /** Whether the view has work left, and so runs users' functions even while writes are refused. */
  readonly isBehind: boolean;
  /** Whether `partitioned: true` would divide the view among nodes. */
  readonly canBeDivided: boolean;
  /** The keys of its largest JavaScript map. */
  readonly rows: number;
  /** Frees the view's memory. Its readers get the reason. Returns null if the view is not wanted again. */
  halt(reason: string): HaltedView | null;
}

export interface HaltedView {
  /** False once the view has been closed, or built again for another reason. */
  readonly isHalted: boolean;
  /** The entries of its sources on this host; 0 if they say nothing about its size. */
  readonly sourceEntries: number;
  /** Whether a change of its sources may have removed what made it large, although they have as many entries as before. */
  readonly mayBeMended?: boolean;
  resume(): void;
}

export const isHaltable = (account: Account): account is HaltableAccount => 'halt' in account;

export const tallyOf = (accounts: Iterable<Pick<Account, 'count'>>): Tally => {
  const tally = new Tally();
  for (const account of accounts) account.count(tally);
  return tally;
};
