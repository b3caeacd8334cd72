import type { CustomDecorator } from '@nestjs/common';
import type { DeclaredTopic } from '#views';
import type { ConsumeOptions } from '../group-consumer.js';
import { TidelineError } from '../index.js';
import type { EventTypeOf, RecordOf } from '../topic-records.js';
import type { TypeFilter } from '../typed-topic.js';

const ON_RECORD = 'tideline:on-record';

export type OnRecordOptions = Omit<ConsumeOptions, 'signal'>;

export interface Subscription {
  readonly topic: string | DeclaredTopic;
  readonly topicName: string;
  readonly options: OnRecordOptions & TypeFilter<string>;
}

/** Fits only a method whose first parameter takes these records. */
export type RecordDecorator<Record> = <Method extends (record: Record, ...rest: never[]) => unknown>(
  target: object,
  key: string | symbol,
  descriptor: TypedPropertyDescriptor<Method>,
) => void;

export const subscriptionsOf = (method: object): readonly Subscription[] =>
  (Reflect.getMetadata(ON_RECORD, method) as readonly Subscription[] | undefined) ?? [];

/**
 * Makes a provider's or controller's method consume a topic. Application instances with the same group share the partitions: see
 * TidelineClient.consume. A method may have several of these decorators. Consumers start after every `onApplicationBootstrap`.
 *
 *     @OnRecord('orders', { group: 'billing' })
 *     async bill(record: TailRecord, { transaction }: ConsumedRecord): Promise<void> {}
 *
 * Without `deadLetterTopic`, the member leaves its group after a record's last attempt, and joins again after a pause that grows from 1 to
 * 30 seconds. With `retries: Infinity` it stays, and its other partitions go on.
 *
 * The rest works as with `@EventPattern`, in a context of type `rpc`. `@Payload()` is the record, and `@Ctx()` the second argument.
 *
 * - Request-scoped and transient providers are made for each record. One from `useFactory` is found only if its token is its class.
 * - A guard's refusal is a failure like any other, and never skips the record.
 * - Pipes get the decorated parameters, or else the record.
 * - Filters see each failed attempt. The record counts as handled only if one returns an Observable that completes, such as `EMPTY`. That
 *   is logged, also if an interceptor ends the error.
 * - Global guards, pipes, interceptors and filters apply if the module has `inheritAppConfig`.
 *
 * The start fails if two methods have the same topic and group, if an option is invalid, or if a decorator would have no effect.
 */
export function OnRecord(topic: string, options: OnRecordOptions): CustomDecorator;
/**
 * Consumes a declared topic, as its typed handle does. The method gets a `RecordOf` the topic. If a pipe or `@Payload('value')` changes
 * that parameter, write `@(OnRecord(…) as MethodDecorator)`.
 */
export function OnRecord<Topic extends DeclaredTopic, Types extends EventTypeOf<Topic> = EventTypeOf<Topic>>(
  topic: Topic,
  options: Omit<OnRecordOptions, 'effects'> & TypeFilter<Types>,
): RecordDecorator<RecordOf<Topic, Types>>;
export function OnRecord(topic: Subscription['topic'], options: Subscription['options']): CustomDecorator {
  const topicName = typeof topic === 'string' ? topic : topic?.name;
  const decorate = (target: object, key?: string | symbol, descriptor?: PropertyDescriptor): void => {
    const method: unknown = descriptor?.value;
    const refuse = (problem: string): never => {
      const { name } = typeof target === 'function' ? target : target.constructor;
      throw new TidelineError('bad-option', `${key === undefined ? name : `${name}.${String(key)}`}: ${problem}`);
    };
    if (typeof target === 'function' || typeof key !== 'string' || typeof method !== 'function')
      return refuse('@OnRecord needs a method that has a name and is not static');
    if (typeof topicName !== 'string' || typeof options?.group !== 'string')
      refuse('@OnRecord takes (topic, { group })');
    if (typeof topic === 'string' && options.types !== undefined) refuse('types needs a declared topic, not its name');
    Reflect.defineMetadata(ON_RECORD, [{ topic, topicName, options }, ...subscriptionsOf(method)], method);
  };
  return Object.assign(decorate, { KEY: ON_RECORD });
}
