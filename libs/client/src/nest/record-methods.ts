import type { Type } from '@nestjs/common';
import { MetadataScanner, type DiscoveryService } from '@nestjs/core';
import type { InstanceWrapper } from '@nestjs/core/injector/instance-wrapper.js';
import { TidelineError } from '../index.js';
import { subscriptionsOf, type Subscription } from './on-record.js';

/** One OnRecord on a method of a provider or controller. */
export interface RecordMethod {
  readonly wrapper: InstanceWrapper;
  /** The provider's instance, or its class's prototype if each record gets an instance. */
  readonly host: Record<string, (...args: unknown[]) => Promise<void>>;
  readonly key: string;
  /** `Class.method`, for messages. */
  readonly name: string;
  readonly subscription: Subscription;
}

export const isSingleton = (wrapper: InstanceWrapper): boolean =>
  wrapper.isDependencyTreeStatic() && !wrapper.isTransient;

/** The class of a scoped factory's instances is known only if it is the provider's token. */
const hostOf = (wrapper: InstanceWrapper): unknown =>
  isSingleton(wrapper)
    ? wrapper.instance
    : ((wrapper.isFactory ? wrapper.token : wrapper.metatype) as Type | null)?.prototype;

/** @throws TidelineError `bad-option` if two methods would share the records of one topic */
export const findRecordMethods = (discovery: DiscoveryService): RecordMethod[] => {
  const scanner = new MetadataScanner();
  const wrappers = [...discovery.getProviders(), ...discovery.getControllers()].filter(({ isAlias }) => !isAlias);
  const hosts = new Map<RecordMethod['host'], InstanceWrapper>();
  for (const wrapper of wrappers) {
    const host = hostOf(wrapper) as RecordMethod['host'] | null;
    // A factory may return another provider's instance, whose enhancers are in that provider's module.
    if (typeof host === 'object' && host !== null && !(hosts.has(host) && wrapper.isNotMetatype))
      hosts.set(host, wrapper);
  }
  const methods = [...hosts].flatMap(([host, wrapper]) => {
    const prototype = (isSingleton(wrapper) ? Object.getPrototypeOf(host) : host) as RecordMethod['host'] | null;
    return scanner.getAllMethodNames(prototype).flatMap((key) =>
      subscriptionsOf(prototype![key]).map((subscription) => ({
        wrapper,
        host,
        key,
        name: `${host.constructor.name}.${key}`,
        subscription,
      })),
    );
  });
  for (const method of methods) checkAlone(method, methods);
  return methods;
};

/** A class that several modules provide is no conflict: its method gets each record once. */
const checkAlone = ({ name, host, subscription }: RecordMethod, methods: readonly RecordMethod[]): void => {
  const { topicName: topic, options } = subscription;
  const rival = methods.find(
    ({ host: its, subscription: other }) =>
      other.topicName === topic &&
      other.options.group === options.group &&
      (other !== subscription || its.constructor !== host.constructor),
  );
  if (rival === undefined) return;
  throw new TidelineError(
    'bad-option',
    `${name} and ${rival.name} both consume topic ${topic} in group ${options.group}, so each would get only some of the records: give each a group of its own`,
  );
};
