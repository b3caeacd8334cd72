import { LEVEL_OF, asOffset, toTidelineError } from '#kernel';
import { DEAD_LETTER_PREFIX, USER_HEADER, deadLetterOriginOf, gatewayServiceV1, type ReplayedLetter } from '#wire';
import { pauseUnlessAborted, type Delivery, type FailureOptions } from './handler-failures.js';
import { toBuffer } from './record-inputs.js';
import type { GatewayRouter } from './routing/gateway-router.js';

const ASK_EVERY_MS = 1_000;

export interface LetterConsumer {
  readonly group: string;
  readonly topic: string;
  readonly deadLetterTopic: string;
}

/** Resolves with true when the record is handled or has become a dead letter again. */
type Settle = (delivery: Delivery) => Promise<boolean>;

/** Returns the record as its handler got it the first time. It lacks the TTL and the writer's name, and has the letter's log time. */
const deliveryOf = ({ content, ...letter }: ReplayedLetter, partition: number): Delivery | null => {
  if (content === null) return null;
  const { key, value, type, op, timestamp = 0, headers = [] } = content.record;
  const origin = deadLetterOriginOf(headers)!;
  const record = {
    partition,
    offset: asOffset(origin.offset),
    timestamp,
    logTime: content.logTime,
    key: key ? toBuffer(key) : null,
    value: value ? toBuffer(value) : null,
    headers: headers.filter(({ name }) => name !== USER_HEADER && !name.startsWith(DEAD_LETTER_PREFIX)),
    ttlMs: undefined,
    type,
    op: op && toBuffer(op),
  };
  return { record, letter, applied: new Set(origin.applied) };
};

/**
 * The dead letters that `tideline group replay` has queued for one consumer's partitions. A partition's letters take turns with its new
 * records, so its handler still gets one record at a time.
 */
export class ReplayedLetters {
  /** The end of the last turn that was asked for, by partition. */
  private readonly turns = new Map<number, Promise<unknown>>();

  constructor(
    private readonly router: GatewayRouter,
    private readonly consumer: LetterConsumer,
    private readonly logger: NonNullable<FailureOptions['logger']>,
  ) {}

  /** Runs `settle` after the partition's earlier turns. Resolves with false if the signal has aborted by then. */
  inTurn(partition: number, signal: AbortSignal, settle: () => Promise<boolean>): Promise<boolean> {
    const turn = Promise.resolve(this.turns.get(partition)).then(() => !signal.aborted && settle());
    this.turns.set(partition, turn);
    return turn;
  }

  /** Handles the letters of these partitions until the signal aborts. A failure of `settle` goes to `failed`. */
  async run(
    partitions: readonly number[],
    signal: AbortSignal,
    settle: Settle,
    failed: (error: unknown) => void,
  ): Promise<void> {
    const { router, consumer } = this;
    const draining = new Map<number, Promise<unknown>>();
    this.turns.clear();
    for (let isFirst = true, hasLogged = false; !signal.aborted && !router.isClosed;) {
      try {
        const isKnown = (router.description?.level ?? 0) >= LEVEL_OF.groupFailures;
        const waiting = isKnown
          ? await router.ask(gatewayServiceV1.replayPartitions, { ...consumer, isFirst }, null)
          : [];
        isFirst &&= !isKnown;
        for (const partition of waiting) {
          if (!partitions.includes(partition) || draining.has(partition) || signal.aborted) continue;
          const drained = this.drain(partition, signal, settle).catch(failed);
          draining.set(
            partition,
            drained.finally(() => draining.delete(partition)),
          );
        }
      } catch (thrown) {
        const { retriable, message } = toTidelineError(thrown);
        if (!retriable && !hasLogged)
          this.logger.error(`group ${consumer.group} cannot get its dead letters again: ${message}`);
        hasLogged ||= !retriable;
      }
      if (!router.isClosed) await pauseUnlessAborted(router, ASK_EVERY_MS, signal);
    }
    await Promise.all(draining.values());
  }

  private async drain(partition: number, signal: AbortSignal, settle: Settle): Promise<void> {
    const { group, deadLetterTopic } = this.consumer;
    for (let handled: string | null = null; ;) {
      const request: LetterConsumer & { partition: number; handled: string | null } = {
        ...this.consumer,
        partition,
        handled,
      };
      // If this fails, the letter stays in the queue, and comes again.
      const letter: ReplayedLetter | null = await this.router
        .ask(gatewayServiceV1.nextReplay, request, null)
        .catch(() => null);
      if (letter === null) return;
      const delivery = deliveryOf(letter, partition);
      if (signal.aborted) return;
      if (delivery === null)
        this.logger.error(
          `group ${group} has missed the dead letter at offset ${letter.offset} of topic ${deadLetterTopic}: it was removed before its replay, or its key was erased`,
        );
      else if (!(await this.inTurn(partition, signal, () => settle(delivery)))) return;
      handled = letter.id;
    }
  }
}
