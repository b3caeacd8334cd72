import { setTimeout as pause } from 'node:timers/promises';
import {
  Inject,
  Injectable,
  Logger,
  SetMetadata,
  type BeforeApplicationShutdown,
  type CustomDecorator,
  type OnApplicationBootstrap,
} from '@nestjs/common';
import { DiscoveryService, MetadataScanner } from '@nestjs/core';
import type { ConsumeOptions, RecordHandler } from '../group-consumer.js';
import { TidelineClient } from '../tideline-client.js';

const ON_RECORD = 'tideline:on-record';
const RETRY_MS_MIN = 1_000;
const RETRY_MS_MAX = 30_000;

export type OnRecordOptions = Omit<ConsumeOptions, 'signal'>;

interface Subscription {
  readonly topic: string;
  readonly options: OnRecordOptions;
}

/**
 * Makes a provider's or controller's method consume a topic. Application instances with the same group share the partitions: see
 * TidelineClient.consume. When the method throws, the record is logged and delivered again after a pause, unless
 * `deadLetterTopic` sets it aside.
 *
 *     @OnRecord('orders', { group: 'billing' })
 *     async bill(record: TailRecord, { transaction }: ConsumedRecord): Promise<void> {}
 */
export const OnRecord = (topic: string, options: OnRecordOptions): CustomDecorator =>
  SetMetadata<string, Subscription>(ON_RECORD, { topic, options });

/** Runs a consumer for each method marked with OnRecord, from bootstrap to shutdown. */
@Injectable()
export class RecordConsumers implements OnApplicationBootstrap, BeforeApplicationShutdown {
  private readonly logger = new Logger('TidelineModule');
  private readonly stopping = new AbortController();
  private running: readonly Promise<void>[] = [];

  constructor(
    @Inject(TidelineClient) private readonly client: TidelineClient,
    @Inject(DiscoveryService) private readonly discovery: DiscoveryService,
    @Inject(MetadataScanner) private readonly scanner: MetadataScanner,
  ) {}

  onApplicationBootstrap(): void {
    const instances = [...this.discovery.getProviders(), ...this.discovery.getControllers()]
      .filter((wrapper) => wrapper.isDependencyTreeStatic())
      .map(({ instance }) => instance as Record<string, RecordHandler> | null | undefined)
      .filter((instance) => typeof instance === 'object' && instance !== null);
    this.running = [...new Set(instances)].flatMap((instance) =>
      this.scanner.getAllMethodNames(Object.getPrototypeOf(instance) as object | null).flatMap((name) => {
        const subscription = Reflect.getMetadata(ON_RECORD, instance[name]) as Subscription | undefined;
        return subscription ? [this.run(subscription, (record, context) => instance[name](record, context))] : [];
      }),
    );
  }

  /** Waits for the running handlers before the client is closed. */
  async beforeApplicationShutdown(): Promise<void> {
    this.stopping.abort();
    await Promise.all(this.running);
  }

  private async run({ topic, options }: Subscription, handler: RecordHandler): Promise<void> {
    const { signal } = this.stopping;
    let retryMs = RETRY_MS_MIN;
    while (!signal.aborted) {
      let handlerError: unknown;
      const handle: RecordHandler = async (record, context) => {
        try {
          await handler(record, context);
        } catch (error) {
          handlerError = error;
          throw error;
        }
        retryMs = RETRY_MS_MIN;
      };
      try {
        await this.client.consume(topic, { logger: this.logger, ...options, signal }, handle);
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
