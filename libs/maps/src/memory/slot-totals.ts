/** The sizes of a slot, or of several, in bytes. */
export interface SlotSizes {
  readonly bytes: number;
  readonly liveBytes: number;
  readonly deadBytes: number;
}

export const NO_SIZES: SlotSizes = { bytes: 0, liveBytes: 0, deadBytes: 0 };

/** A slot as its view's totals see it. */
interface CountedSlot {
  /** Returns by how much the sizes have changed since the last call. */
  takeGrowth(): SlotSizes;
}

/** Running totals of the sizes of a view's slots. Reading them visits only the slots that have changed since the last reading. */
export class SlotTotals {
  private readonly changed: CountedSlot[] = [];
  private readonly sums = { ...NO_SIZES };

  /** A slot calls this at its first change after a `takeGrowth`. */
  noteChange(slot: CountedSlot): void {
    this.changed.push(slot);
  }

  get sizes(): SlotSizes {
    const { changed, sums } = this;
    for (let slot = changed.pop(); slot !== undefined; slot = changed.pop()) {
      const { bytes, liveBytes, deadBytes } = slot.takeGrowth();
      sums.bytes += bytes;
      sums.liveBytes += liveBytes;
      sums.deadBytes += deadBytes;
    }
    return sums;
  }
}
