import { TidelineError } from '#kernel';

/** Smaller answers are not counted: the number of connections limits them. */
export const COUNTED_ANSWER_BYTES_MIN = 64 * 1024;

/** The part of Node's `ServerResponse` that AnswerMemory uses. */
export interface AnswerReceiver {
  readonly closed: boolean;
  /** Disconnects a client that reads nothing for `ms`. */
  setTimeout(ms: number): unknown;
  once(event: 'close', listener: () => void): unknown;
}

interface WaitingAnswer {
  readonly response: AnswerReceiver;
  readonly bytes: number;
  readonly begin: () => void;
}

/** Limits the memory of large answers that clients have not read yet, across all connections. */
export class AnswerMemory {
  private bytesUsed = 0;
  private readonly waiting: WaitingAnswer[] = [];

  /** A client that reads nothing for `slowReaderMs` is disconnected, so that its memory is released. */
  constructor(private readonly limits: { readonly answersBytesMax: number; readonly slowReaderMs: number }) {}

  /** Reserves `bytes` for an answer. Reservations resolve in FIFO order; that of a client that disconnects first never does. */
  reserve(response: AnswerReceiver, bytes: number): Promise<void> {
    return new Promise((begin) => {
      this.waiting.push({ response, bytes: Math.min(bytes, this.limits.answersBytesMax), begin });
      this.beginNext();
    });
  }

  /** Counts an answer that is already built. @throws TidelineError `overloaded` when there is no room */
  add(response: AnswerReceiver, bytes: number): void {
    if (this.bytesUsed + bytes > this.limits.answersBytesMax) {
      throw new TidelineError('overloaded', 'too many large answers are under way');
    }
    this.bytesUsed += bytes;
    response.setTimeout(this.limits.slowReaderMs);
    response.once('close', () => {
      this.bytesUsed -= bytes;
      this.beginNext();
    });
  }

  private beginNext(): void {
    for (let next = this.waiting.at(0); next !== undefined; next = this.waiting.at(0)) {
      if (!next.response.closed) {
        if (this.bytesUsed + next.bytes > this.limits.answersBytesMax) return;
        this.add(next.response, next.bytes);
        next.begin();
      }
      this.waiting.shift();
    }
  }
}
