import type { Scheduler } from '#kernel';
import { isCutShort, answerBytesOf } from '#maps';

/** Bytes of answers that a host builds before it lets the event loop send them. */
const TURN_BYTES_MAX = 16 * 1024 * 1024;
/** Smaller answers are not counted, so that ordinary reads schedule nothing. */
const COUNTED_BYTES_MIN = 16 * 1024;

/** Spreads large answers over turns of the event loop. One barrier can release thousands of reads, which would all copy their values at once. */
export class AnswerPace {
  private bytes = 0;
  private readonly waiting: (() => void)[] = [];

  constructor(private readonly scheduler: Scheduler) {}

  get isSpent(): boolean {
    return this.bytes >= TURN_BYTES_MAX;
  }

  /** Counts the answer, and returns it. */
  built<Answer>(answer: Answer): Answer {
    const bytes = isCutShort(answer as object) ? TURN_BYTES_MAX : answerBytesOf(answer as object);
    if (bytes < COUNTED_BYTES_MIN) return answer;
    if (this.bytes === 0) this.scheduler.defer(() => this.beginTurn());
    this.bytes += bytes;
    return answer;
  }

  /** Runs the read in a later turn. It may be called only while `isSpent`. */
  later(read: () => void): void {
    this.waiting.push(read);
  }

  private beginTurn(): void {
    this.bytes = 0;
    while (this.waiting.length > 0 && !this.isSpent) this.waiting.shift()!();
  }
}
