import type { GatewayTime } from '../../service/gateway-options.js';

/** Scripts yield to the event loop after this time. */
const TURN_MS = 10;

/** Shares the event loop between the scripts of all partitions and the rest of the node: one script goes on in each turn. */
export class ScriptTurns {
  private readonly waiting: (() => void)[] = [];
  /** The monotonic time at which the present turn ends. */
  private turnEndsMs = 0;
  /** Whether the event loop has not moved on since the present turn began. */
  private isSamePass = false;

  constructor(private readonly time: GatewayTime) {}

  get isOver(): boolean {
    return this.time.clock.monotonicMs() > this.turnEndsMs;
  }

  /** Resolves at the beginning of the caller's turn. */
  next(): Promise<void> {
    return new Promise((resolve) => {
      if (this.waiting.push(resolve) === 1) this.grantLater();
    });
  }

  private grantLater(): void {
    this.time.scheduler.after(0, () => {
      this.begin();
      this.waiting.shift()!();
      if (this.waiting.length > 0) this.grantLater();
    });
  }

  /**
   * Begins a turn for scripts that have just waited for I/O, unless other scripts wait for theirs. Groups that run in one pass of the event
   * loop share a turn. The rest of an earlier pass's turn would make a busy queue wait for a timer every TURN_MS.
   */
  beginIfIdle(): void {
    if (this.waiting.length === 0 && (this.isOver || !this.isSamePass)) this.begin();
  }

  private begin(): void {
    this.turnEndsMs = this.time.clock.monotonicMs() + TURN_MS;
    this.isSamePass = true;
    this.time.scheduler.defer(() => (this.isSamePass = false));
  }
}
