import { VIEW_DEFAULTS, asLogTime, asOffset, type ViewSettings } from '#kernel';
import type { CommandLog, LogTopic, TailChunk } from '#command-log';
import { batchLastOffset } from '#wire';
import { Observable, of } from 'rxjs';

/** Topic of the log. */
export const GENERATED = 'generated';

/** A read-only log that is generated while it is read, so that it takes no memory beside the view that is built from it. */
export class GeneratedLog implements CommandLog {
  private last = 0;
  private send: () => void = () => undefined;

  constructor(
    private readonly batches: Iterator<Buffer>,
    private readonly view: Partial<ViewSettings> = {},
  ) {}

  get topics(): readonly LogTopic[] {
    const view = { kind: 'map' as const, ...VIEW_DEFAULTS, ...this.view };
    return [{ name: GENERATED, id: GENERATED, partitions: 1, view }];
  }

  get topicChanges(): Observable<readonly LogTopic[]> {
    return of(this.topics);
  }

  /** Sends as far ahead as the credit allows. */
  tail(_target: unknown, _from: unknown, { creditBytes = 1024 * 1024 } = {}): Observable<TailChunk> {
    return new Observable((subscriber) => {
      let credit = creditBytes;
      let scheduled = false;
      const schedule = (): void => {
        if (scheduled) return;
        scheduled = true;
        setImmediate(send);
      };
      // One batch is generated per turn, so that generating does not lengthen the measured turns.
      const send = (): void => {
        scheduled = false;
        if (credit <= 0 || subscriber.closed) return;
        const { value: batches, done } = this.batches.next();
        if (done) return;
        credit -= batches.length;
        this.last = batchLastOffset(batches);
        subscriber.next({
          batches,
          nextOffset: asOffset(this.last + 1),
          commitOffset: asOffset(this.last),
          release: () => {
            credit += batches.length;
            schedule();
          },
        });
        schedule();
      };
      this.send = schedule;
      schedule();
    });
  }

  /** Resumes the tail after more batches have become available. */
  wake(): void {
    this.send();
  }

  barrier(): ReturnType<CommandLog['barrier']> {
    return Promise.resolve({ offset: asOffset(0), time: asLogTime(0) });
  }

  topic(): ReturnType<CommandLog['topic']> {
    return Promise.resolve(this.topics[0]);
  }

  extent(): ReturnType<CommandLog['extent']> {
    return Promise.resolve({ firstOffset: asOffset(1), lastOffset: asOffset(this.last) });
  }

  append(): never {
    return readOnly();
  }

  /** A host with snapshots fetches to learn whether the log is trimmed. */
  fetch(): ReturnType<CommandLog['fetch']> {
    return Promise.reject(new Error('the log is only tailed'));
  }

  offsetAtTime(): never {
    return readOnly();
  }

  transferLeadership(): never {
    return readOnly();
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

const readOnly = (): never => {
  throw new Error('the log is only read');
};
