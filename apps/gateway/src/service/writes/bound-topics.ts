import { abilitiesOf, rejectOnExternalTopic } from '#command-log';
import type { AppendOptions, AppendResult, CommandLog, LogTopic, ProducerSessions, Target } from '#command-log';
import { KAFKA_INTAKE, TidelineError } from '#kernel';
import type { ViewQuery } from '#views';
import { batchSessionHigh, batchSessionLow } from '#wire';
import type { GatewayLimits } from '../gateway-options.js';
import type { TopicDirectory } from '../topic-directory.js';

/** Only its intake changes a bound topic. Deletions of records and Kafka's transactions ask this too, since they pass no admission. @throws TidelineError `method-not-allowed` */
export const checkUnbound = (name: string, intake: string | undefined): void => {
  const { writeRefusal } = abilitiesOf({ intake });
  if (writeRefusal === null) return;
  throw new TidelineError('method-not-allowed', `topic ${name} ${writeRefusal}`, { details: { topic: name, intake } });
};

interface ClientLogParts {
  readonly log: CommandLog;
  readonly sessions: ProducerSessions;
  readonly views: Pick<ViewQuery, 'kafkaWrites'>;
  readonly topics: Pick<TopicDirectory, 'intakeOf'>;
  readonly limits: GatewayLimits;
}

/** The log as clients' plain writes reach it. With `--kafka-write`, those to a topic that follows Kafka go through Kafka. */
export class ClientLog implements ProducerSessions {
  constructor(private readonly parts: ClientLogParts) {}

  get topics(): readonly LogTopic[] {
    return this.parts.log.topics;
  }

  passesOn(topic: string): boolean {
    const { views, topics } = this.parts;
    return views.kafkaWrites !== undefined && topics.intakeOf(topic) === KAFKA_INTAKE;
  }

  append(target: Target, batch: Buffer, options?: AppendOptions): Promise<AppendResult> {
    return this.passesOn(target.topic)
      ? this.passOn(target, batch, options)
      : this.parts.log.append(target, batch, options);
  }

  /** A client without a producer id sends one batch at a time, and repeats none that is in doubt. */
  openSession(target: Target): Promise<number> {
    if (!this.passesOn(target.topic)) return this.parts.sessions.openSession(target);
    return Promise.reject(
      new TidelineError('method-not-allowed', `topic ${target.topic} follows Kafka, and has no producer ids`),
    );
  }

  private async passOn(target: Target, batch: Buffer, options?: AppendOptions): Promise<AppendResult> {
    const { views, limits } = this.parts;
    if (batchSessionHigh(batch) !== 0) rejectOnExternalTopic('an Idempotency-Key has no effect');
    if (batchSessionLow(batch) !== 0)
      throw new TidelineError('session-expired', `topic ${target.topic} has moved to Kafka`);
    return views.kafkaWrites!.append(target, batch, options?.timeoutMs ?? limits.writeTimeoutMs);
  }
}
