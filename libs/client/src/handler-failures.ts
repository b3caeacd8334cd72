import { createHash } from 'node:crypto';
import { TidelineError } from '#kernel';
import { USER_HEADER, type RecordHeader } from '#wire';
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
   */
  readonly deadLetterTopic?: string;
  /** Gets a line for each failed attempt. Default: the console, or Nest's logger for `@OnRecord`. */
  readonly logger?: { error(message: string, stack?: string): void };
}

interface Parts {
  readonly client: Pick<TidelineClient, 'append'>;
  readonly router: Pick<GatewayRouter, 'topic' | 'sleep' | 'isClosed'>;
}

const HEADER_PREFIX = 'dead-letter-';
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

/** Logs, retries and sets aside the records of one consumer whose handler throws. */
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
  async settle(record: TailRecord, signal: AbortSignal, attempt: () => unknown): Promise<boolean> {
    const { retries = 0, backoffMs = 1_000, backoffMsMax = 30_000, deadLetterTopic } = this.options;
    for (let attempts = 1, pauseMs = backoffMs; ; attempts++, pauseMs *= 2) {
      try {
        await attempt();
        return true;
      } catch (error) {
        // A handler that throws after its signal has aborted has not failed.
        if (signal.aborted) throw error;
        if (attempts > retries || lasting.has(error as Error)) {
          const next = deadLetterTopic === undefined ? '' : `, moving it to topic ${deadLetterTopic}`;
          this.log(record, error, `attempt ${attempts}${next}`);
          if (deadLetterTopic === undefined) throw error;
          await this.setAside(record, deadLetterTopic, error, attempts);
          return true;
        }
        pauseMs = Math.min(pauseMs, backoffMsMax);
        this.log(record, error, `attempt ${attempts}, again in ${pauseMs} ms`);
      }
      await pauseUnlessAborted(this.parts.router, pauseMs, signal);
      if (signal.aborted || this.parts.router.isClosed) return false;
    }
  }

  private log({ partition, offset, key }: TailRecord, error: unknown, progress: string): void {
    const { group, logger = console } = this.options;
    const keyText = key === null ? 'no key' : `key ${JSON.stringify(key.toString().slice(0, TEXT_CHARS_MAX))}`;
    const where = `topic ${this.topic}, partition ${partition}, offset ${offset}, ${keyText}`;
    logger.error(
      `group ${group} failed at ${where} (${progress}): ${messageOf(error)}`,
      (error as Error | null)?.stack ?? '',
    );
  }

  private async setAside(record: TailRecord, deadLetterTopic: string, error: unknown, attempts: number): Promise<void> {
    const { topic, options, parts } = this;
    const { key, value, type, op, partition, offset, timestamp } = record;
    const { group } = options;
    const origin = { group, topic, partition, offset, attempts, error: messageOf(error).slice(0, TEXT_CHARS_MAX) };
    const headers: RecordHeader[] = [
      ...record.headers.filter(({ name }) => name !== USER_HEADER && !name.startsWith(HEADER_PREFIX)),
      ...Object.entries(origin).map(([name, text]) => ({
        name: HEADER_PREFIX + name,
        value: Buffer.from(String(text)),
      })),
    ];
    // The group of its first partition tells the topic from an earlier one of the same name.
    const topicId = (await parts.router.topic(topic)).partitions[0].group;
    const idempotencyKey = createHash('sha256').update(`${group}/${topicId}/${partition}:${offset}`).digest('hex');
    await parts.client.append(deadLetterTopic, { key, value, type, op, timestamp, headers }, { idempotencyKey });
  }
}

const messageOf = (error: unknown): string => String((error as Error | null)?.message ?? error);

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
