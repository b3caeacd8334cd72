import type { LogTime, Offset } from '#kernel';
import type { Answers, ReadPoint, viewServiceV1 } from '#wire';
import { readPointOf, viewOffsetOf, type CommandLog, type LogTopic } from './command-log.js';

/** After a partition's views have not answered, its reads get timed barriers for this long. */
const UNANSWERED_MS = 10_000;
/** The longest wait for the views' answer. */
const ANSWER_MS = 500;

/** The views' last answer about a partition. */
type Known =
  | { readonly offset: Offset; readonly nextExpiry: LogTime | null }
  | { readonly offset: null; readonly askAgainAt: number };

/**
 * Gets the barriers of reads. To promise the present time, an idle log must append a time record, and its offset adds to the lag of every
 * consumer group. Until an entry is due in one of the topic's views, a read does not need that promise.
 *
 * An idle log still takes an offset, at most once a second, for an expiry, for a snapshot that its retention needs, for a read of a key's
 * history, and for the TypeScript client's `endOffset` or tail from the end.
 */
export class QuietBarriers {
  private readonly known = new WeakMap<LogTopic, Known[]>();

  constructor(
    private readonly parts: {
      readonly log: Pick<CommandLog, 'barrier'>;
      readonly views: Answers<Pick<typeof viewServiceV1, 'nextExpiry'>>;
    },
  ) {}

  async pointOf(topic: LogTopic, partition: number, remainingMs: () => number): Promise<ReadPoint> {
    const { log } = this.parts;
    const target = { topic: topic.name, partition };
    const barrier = await log.barrier(target, { timeoutMs: remainingMs(), isUntimed: true });
    const { unloggedTime: time } = barrier;
    if (time === undefined) return readPointOf(barrier);
    const offset = viewOffsetOf(barrier);
    let known = this.known.get(topic)?.[partition];
    if (known === undefined || (known.offset === null ? known.askAgainAt <= time : known.offset < offset))
      known = await this.ask(topic, partition, { offset, time }, remainingMs());
    if (known.offset === null || (known.nextExpiry ?? Infinity) <= time)
      return readPointOf(await log.barrier(target, { timeoutMs: remainingMs() }));
    return { offset: known.offset, time, isTimeUnlogged: true };
  }

  /** The answer holds for the offset that the views have reached, which may be beyond the barrier. */
  private async ask(
    topic: LogTopic,
    partition: number,
    { offset, time }: { readonly offset: Offset; readonly time: LogTime },
    remainingMs: number,
  ): Promise<Known> {
    const timeoutMs = Math.min(ANSWER_MS, Math.ceil(remainingMs / 2));
    const answer = await this.parts.views
      .nextExpiry({ view: topic.name, partition, topicId: topic.id, offset, timeoutMs })
      .then(
        ({ nextExpiry, position }): Known => ({ offset: position.offset, nextExpiry }),
        (): Known => ({ offset: null, askAgainAt: time + UNANSWERED_MS }),
      );
    const known = this.known.get(topic) ?? [];
    known[partition] = answer;
    this.known.set(topic, known);
    return answer;
  }
}
