import { setTimeout as pause } from 'node:timers/promises';
import { Inject, Injectable, Logger } from '@nestjs/common';
import { ApplicationConfig, DiscoveryService, ExternalContextCreator, ModuleRef } from '@nestjs/core';
import type { EventTopic } from '#views';
import type { ConsumeOptions } from '../group-consumer.js';
import { TidelineError, isTidelineError } from '../index.js';
import type { TidelineClient } from '../tideline-client.js';
import type { Subscription } from './on-record.js';
import { findRecordMethods, type RecordMethod } from './record-methods.js';
import { RecordPipeline } from './record-pipeline.js';

const RETRY_MS_MIN = 1_000;
const RETRY_MS_MAX = 30_000;

/** The client of one TidelineModule. */
interface RecordSource {
  readonly client: TidelineClient;
  readonly inheritAppConfig: boolean;
}

/** The handles of values and of events take the same arguments. */
const consume = (
  client: TidelineClient,
  { topic, options }: Subscription,
  more: Pick<ConsumeOptions, 'signal' | 'logger'>,
  handler: RecordPipeline['handle'],
): Promise<void> =>
  typeof topic === 'string'
    ? client.consume(topic, { ...options, ...more }, handler)
    : client.topic(topic as EventTopic).consume({ ...options, ...more }, handler);

/** Runs a consumer for each OnRecord of the application. */
@Injectable()
export class RecordConsumers {
  readonly sources: RecordSource[] = [];
  private readonly logger = new Logger('TidelineModule');
  private readonly stopping = new AbortController();
  private running: readonly Promise<void>[] = [];

  constructor(
    @Inject(DiscoveryService) private readonly discovery: DiscoveryService,
    @Inject(ExternalContextCreator) private readonly creator: ExternalContextCreator,
    @Inject(ApplicationConfig) private readonly config: ApplicationConfig,
    @Inject(ModuleRef) private readonly module: ModuleRef,
  ) {}

  get isStopping(): boolean {
    return this.stopping.signal.aborted;
  }

  /** Starts no consumer unless all can work. @throws (rejects) TidelineError `bad-option` */
  async start(): Promise<void> {
    const { creator, logger } = this;
    const methods = findRecordMethods(this.discovery);
    const consumers = this.sources.flatMap(({ client, inheritAppConfig }) => {
      const config = inheritAppConfig ? this.config : new ApplicationConfig();
      const parts = { container: this.module['container'], config, creator, logger };
      return methods.map((method) => ({ client, method, pipeline: new RecordPipeline(method, parts) }));
    });
    await Promise.all(consumers.map(({ client, method }) => checkOptions(client, method)));
    this.running = consumers.map(({ client, method, pipeline }) => this.run(client, method.subscription, pipeline));
  }

  /** Waits for the running handlers. */
  async stop(): Promise<void> {
    this.stopping.abort();
    await Promise.all(this.running);
  }

  private async run(client: TidelineClient, subscription: Subscription, pipeline: RecordPipeline): Promise<void> {
    const { topicName: topic, options } = subscription;
    const { signal } = this.stopping;
    let retryMs = RETRY_MS_MIN;
    while (!signal.aborted) {
      let handlerError: unknown;
      const handle: RecordPipeline['handle'] = async (record, context) => {
        try {
          await pipeline.handle(record, context);
        } catch (error) {
          handlerError = error;
          throw error;
        }
        retryMs = RETRY_MS_MIN;
      };
      try {
        await consume(client, subscription, { logger: options.logger ?? this.logger, signal }, handle);
        // `consume` resolves only when the application stops or the client is closed.
        return;
      } catch (error) {
        const { message = String(error), stack } = (error ?? {}) as Partial<Error>;
        const line = `group ${options.group} at topic ${topic}, again in ${retryMs} ms: ${message}`;
        // `consume` has logged the stack of a handler's error, with the record.
        this.logger.error(line, ...(error === handlerError ? [] : [stack]));
      }
      await pause(retryMs, undefined, { signal }).catch(() => undefined);
      retryMs = Math.min(2 * retryMs, RETRY_MS_MAX);
    }
  }
}

/** A consumer that is stopped already only checks its options. A topic that is missing may still be created. */
const checkOptions = async (client: TidelineClient, { name, subscription }: RecordMethod): Promise<void> => {
  try {
    await consume(client, subscription, { signal: AbortSignal.abort() }, async () => undefined);
  } catch (cause) {
    if (isTidelineError(cause, 'bad-option'))
      throw new TidelineError('bad-option', `${name}: ${cause.message}`, { cause });
  }
};
