import { createHash, randomUUID } from 'node:crypto';
import { TidelineError } from '#kernel';
import {
  DEAD_LETTER_PREFIX,
  FAILURE_CHARS_MAX,
  USER_HEADER,
  type FailureReport,
  type RecordHeader,
  type ReplayedLetter,
} from '#wire';
import type { TailRecord } from './record-tail.js';
import type { GatewayRouter } from './routing/gateway-router.js';
import type { TidelineClient } from './tideline-client.js';

/** The options for a consumer's handler that throws. Without `retries` and `deadLetterTopic`, the first error ends the consumer. */
export interface FailureOptions {
  /**
   * Further attempts at a record; `Infinity` is allowed. Only the record's partition waits for them. Default 0. A rebalance starts the
   * count again.
   */
  readonly retries?: number;
  /** The pause before the first retry, ms. It doubles with each retry. Default 1,000. */
  readonly backoffMs?: number;
  /** The longest pause, ms. Default 30,000. */
  readonly backoffMsMax?: number;
  /**
   * An existing topic that gets the record after its last attempt; the consumer then goes on. A dead letter has the record's key, value,
   * type, timestamp, command and headers, and no TTL. The headers `dead-letter-group`, `-topic`, `-partition`, `-offset`, `-attempts` and
   * `-error` say where it failed and why. If it cannot be appended, the consumer ends, and the record is not skipped.
   * `tideline group replay` gives the letters to this group again, with their first partition and offset, between its new records.
   */
  readonly deadLetterTopic?: string;
  /** Gets a line for each failed attempt. Default: the console, or Nest's logger for `@OnRecord`. */
  readonly logger?: { error(message: string, stack?: string): void };
}

/** A record on its way to a handler. */
export interface Delivery {
  readonly record: TailRecord;
  /** The place of the dead letter, if the record is given again. */
  readonly letter: Pick<ReplayedLetter, 'id' | 'log' | 'offset'> | null;
  /** The handler's transactions that have taken effect. A dead letter names them, so that its replay does not repeat them. */
  readonly applied: Set<string>;
}

interface Parts {
  readonly reports: { add(report: FailureReport): void };
  readonly client: Pick<TidelineClient, 'append'>;
  readonly router: Pick<GatewayRouter, 'topic' | 'sleep' | 'isClosed'>;
}

/** The most characters of a key in a log line, and of an error in a header. */
const TEXT_CHARS_MAX = 500;

const lasting = new WeakSet<Error>();

/** Marks an error that every attempt at the record would meet, so that the first attempt is the last. */
export const withoutRetries = (error: Error): Error => {
  lasting.add(error);
  return error;
};

/** @throws TidelineError `bad-option` */
export const checkFailureOptions = (topic: string, options: FailureOptions): void => {
  for (const name of ['retries', 'backoffMs', 'backoffMsMax'] as const) {
    const value = options[name] ?? 0;
    const isAllowed =
      (Number.isInteger(value) && value >= 0 && value < 2 ** 31) || (name === 'retries' && value === Infinity);
    if (!isAllowed)
      throw new TidelineError('bad-option', `${name} is ${value}; a whole number from 0 to 2^31 − 1 is allowed`);
  }
  if (options.deadLetterTopic === topic)
    throw new TidelineError('bad-option', `deadLetterTopic: topic ${topic} cannot take its own dead letters`);
};

/** Logs, reports, retries and sets aside the records of one consumer whose handler throws. */
export class HandlerFailures {
  constructor(
    private readonly parts: Parts,
    private readonly topic: string,
    private readonly options: FailureOptions & { readonly group: string },
  ) {}

  /**
   * Calls `attempt` until the record is handled or set aside, and resolves with true. Resolves with false if the signal aborts or the
   * client is closed during a pause. Rejects with the last error if there is no dead-letter topic.
   */
  async settle(delivery: Delivery, signal: AbortSignal, attempt: () => unknown): Promise<boolean> {
    const { retries = 0, backoffMs = 1_000, backoffMsMax = 30_000, deadLetterTopic } = this.options;
    const { record } = delivery;
    let series: string | undefined;
    for (let attempts = 1, pauseMs = backoffMs; ; attempts++, pauseMs *= 2) {
      try {
        await attempt();
        return true;
      } catch (error) {
        // A handler that throws after its signal has aborted has not failed.
        if (signal.aborted) throw error;
        series ??= randomUUID();
        const progress = { series, attempts, hasStopped: false };
        if (attempts > retries || lasting.has(error as Error)) {
          const next = deadLetterTopic === undefined ? '' : `, moving it to topic ${deadLetterTopic}`;
          this.log(record, error, `attempt ${attempts}${next}`);
          if (deadLetterTopic === undefined) {
            this.report(delivery, error, { ...progress, hasStopped: true });
            throw error;
          }
          await this.setAside(delivery, deadLetterTopic, error, attempts).catch((refusal: unknown) => {
            const message = `topic ${deadLetterTopic} has not taken the dead letter (${messageOf(refusal)}): ${messageOf(error)}`;
            this.report(delivery, { message, stack: stackOf(error) }, { ...progress, hasStopped: true });
            throw refusal;
          });
          return true;
        }
        pauseMs = Math.min(pauseMs, backoffMsMax);
        this.log(record, error, `attempt ${attempts}, again in ${pauseMs} ms`);
        this.report(delivery, error, progress);
      }
      await pauseUnlessAborted(this.parts.router, pauseMs, signal);
      if (signal.aborted || this.parts.router.isClosed) return false;
    }
  }

  private log({ partition, offset, key }: TailRecord, error: unknown, progress: string): void {
    const { group, logger = console } = this.options;
    const keyText = key === null ? 'no key' : `key ${JSON.stringify(key.toString().slice(0, TEXT_CHARS_MAX))}`;
    const where = `topic ${this.topic}, partition ${partition}, offset ${offset}, ${keyText}`;
    logger.error(`group ${group} failed at ${where} (${progress}): ${messageOf(error)}`, stackOf(error));
  }

  private report(
    { record, letter }: Delivery,
    error: unknown,
    progress: Pick<FailureReport, 'series' | 'attempts' | 'hasStopped'>,
  ): void {
    this.parts.reports.add({
      group: this.options.group,
      topic: this.topic,
      partition: record.partition,
      offset: record.offset,
      error: messageOf(error).slice(0, FAILURE_CHARS_MAX),
      stack: stackOf(error).slice(0, FAILURE_CHARS_MAX),
      letterId: letter?.id ?? null,
      ...progress,
    });
  }

  private async setAside(
    { record, letter, applied }: Delivery,
    deadLetterTopic: string,
    error: unknown,
    attempts: number,
  ): Promise<void> {
    const { topic, options, parts } = this;
    const { key, value, type, op, partition, offset, timestamp } = record;
    const { group } = options;
    const origin = {
      group,
      topic,
      partition,
      offset,
      attempts,
      error: messageOf(error).slice(0, TEXT_CHARS_MAX),
      ...(applied.size > 0 && { applied: [...applied].join(' ') }),
    };
    const headers: RecordHeader[] = [
      ...record.headers.filter(({ name }) => name !== USER_HEADER && !name.startsWith(DEAD_LETTER_PREFIX)),
      ...Object.entries(origin).map(([name, text]) => ({
        name: DEAD_LETTER_PREFIX + name,
        value: Buffer.from(String(text)),
      })),
    ];
    // The group of its first partition tells the topic from an earlier one of the same name.
    const topicId = (await parts.router.topic(topic)).partitions[0].group;
    // A record that fails again is no repeat of its earlier dead letter.
    const replay = letter === null ? '' : `/${letter.log}:${letter.offset}`;
    const idempotencyKey = createHash('sha256')
      .update(`${group}/${topicId}/${partition}:${offset}${replay}`)
      .digest('hex');
    await parts.client.append(deadLetterTopic, { key, value, type, op, timestamp, headers }, { idempotencyKey });
  }
}

const messageOf = (error: unknown): string => String((error as Error | null)?.message ?? error);
const stackOf = (error: unknown): string => String((error as Error | null)?.stack ?? '');

/** Resolves after `ms`, or as soon as the signal aborts. */
export const pauseUnlessAborted = (
  router: Pick<GatewayRouter, 'sleep'>,
  ms: number,
  signal: AbortSignal,
): Promise<void> =>
  new Promise((resolve) => {
    const end = (): void => {
      signal.removeEventListener('abort', end);
      resolve();
    };
    signal.addEventListener('abort', end);
    void router.sleep(signal.aborted ? 0 : ms).then(end);
  });
