import type { MapView } from '#maps';

/**
 * The last offset of a view up to which its listeners have heard of every change. Hosts remove expired entries at different times, so an
 * offset counts only when nothing that had expired by then is left.
 */
export class SettledOffset {
  private settled = 0;
  private next = { offset: 0, logTime: 0 };

  constructor(private readonly view: MapView) {}

  get value(): number {
    const { offset, logTime } = this.view;
    const expiry = this.view.nextExpiry() ?? Infinity;
    if (expiry > this.next.logTime) {
      this.settled = expiry > logTime ? offset : this.next.offset;
      this.next = { offset, logTime };
    }
    return this.settled;
  }
}
