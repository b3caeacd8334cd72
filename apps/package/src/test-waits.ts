/** Waits for conditions of a test node. Each wait has a time limit, and then rejects with the reason. */
import type { INestApplication } from '@nestjs/common';
import { GatewayServices, SYSTEM_USER } from '#apps/gateway';
import { TopicCreation, ViewHost, type HostedPartition } from '#apps/materializer';
import { COMMAND_LOG } from '#apps/raft-log';
import type { LogPorts } from '#command-log';
import { TidelineError, isTidelineError, pause, systemClock, systemScheduler } from '#kernel';
import type { MapView } from '#maps';
import { HealthRegistry } from '#platform';

const POLL_MS = 5;
/** A test that loads old events waits only this long for the partitions that have got none. */
const QUIET_MS = 1_000;
const START_MS_MAX = 60_000;
const WAIT_MS_MAX = 30_000;

/** Polls until `missing` returns null. @throws (rejects) TidelineError `timeout`, with what it returned last */
const until = async (timeoutMs: number, missing: () => Promise<string | null> | string | null): Promise<void> => {
  const deadlineMs = systemClock.monotonicMs() + timeoutMs;
  for (let why = await missing(); why !== null; why = await missing()) {
    if (systemClock.monotonicMs() > deadlineMs) throw new TidelineError('timeout', `after ${timeoutMs} ms, ${why}`);
    await pause(systemScheduler, POLL_MS);
  }
};

const hasExpired = (view: MapView): boolean =>
  (view.nextExpiry() ?? Infinity) <= view.logTime || view.removals.isForwarding;

export class TestWaits {
  private readonly health: HealthRegistry;
  private readonly services: GatewayServices;
  private readonly host: ViewHost;
  private readonly creation: TopicCreation;
  /** The node's own log, without external topics. */
  private readonly log: LogPorts['log'];

  constructor(app: INestApplication) {
    const anywhere = { strict: false };
    this.health = app.get(HealthRegistry, anywhere);
    this.services = app.get(GatewayServices, anywhere);
    this.host = app.get(ViewHost, anywhere);
    this.host.streams.arrivals.quietMs = QUIET_MS;
    this.creation = app.get(TopicCreation, anywhere);
    this.log = app.get<LogPorts>(COMMAND_LOG, anywhere).log;
  }

  /** Waits until the node is ready. @throws (rejects) TidelineError `bad-option` if a topic cannot be created, or a view is rejected although all exist */
  ready(topics: readonly { readonly name: string }[]): Promise<void> {
    return until(START_MS_MAX, async () => {
      const hasTopics =
        !this.creation.isStarting && topics.every((topic) => this.log.topics.some(({ name }) => name === topic.name));
      const [problem] = this.creation.problems.filter(({ code }) => code === 'topic-missing');
      if (problem !== undefined) throw new TidelineError('bad-option', problem.detail);
      const { checks: failed = [] } = (await this.health.ready({ verbose: false })).body;
      if (failed.length === 0) return hasTopics ? null : 'the node has not created its topics';
      const details = failed.map(({ name, detail = name }) => detail).join('; ');
      if (hasTopics && failed.every(({ name }) => name === 'projections'))
        throw new TidelineError('bad-option', details);
      return `the node is not ready: ${details}`;
    });
  }

  /** Waits until log time has reached `timeMs` in all partitions of the node's own log, and the entries that expired by then are removed. */
  async logTime(timeMs: number): Promise<void> {
    const own = this.log.topics;
    for (const { name: topic, partitions } of own) {
      for (let partition = 0; partition < partitions; partition++) {
        await until(WAIT_MS_MAX, async () =>
          (await this.log.barrier({ topic, partition })).time >= timeMs ? null : `the time of topic ${topic} is behind`,
        );
      }
    }
    await until(WAIT_MS_MAX, () => {
      const late = [...this.host.hosted.values()].find(
        ({ topicId, partitions }) =>
          own.some(({ id }) => id === topicId) && partitions.some((hosted) => hosted && hasExpired(hosted.view)),
      );
      return late === undefined ? null : `view ${late.name} still has expired entries`;
    });
    this.host.streams.arrivals.forgetSamples();
    // An event that is still on its way sets a timer, whose record may set one in the next stream. So each stream with a state adds a round.
    const states = this.partitions.flatMap(({ stream }) =>
      stream?.definition.isStateless === false ? stream.definition.name : [],
    );
    const held = new Set<object>();
    await this.streamsDrained();
    for (let rounds = new Set(states).size; rounds > 0; rounds--) {
      await until(WAIT_MS_MAX, () => this.streamBefore(timeMs, held));
      await this.streamsDrained();
    }
  }

  private get partitions(): HostedPartition[] {
    return [...this.host.hosted.values()].flatMap(({ partitions }) => partitions.flatMap((hosted) => hosted ?? []));
  }

  /**
   * Moves the time of the streams that have timers. Returns which one has not run those that are due. A history and an open transaction
   * hold a partition's time, and `held` notes that. It counts from the second answer on, since the first may be from before the clock's jump.
   */
  private async streamBefore(timeMs: number, held: Set<object>): Promise<string | null> {
    for (const { stream, view, partition, haltedError } of this.partitions) {
      if (!stream?.clock || haltedError !== null) continue;
      const wanted = timeMs - this.host.streams.writers.graph.delayMsUpTo(stream.definition.topic);
      const isDue = (): boolean => stream.nextDue <= wanted;
      if (!isDue()) continue;
      const { name } = stream.definition;
      const request = { view: name, partition, partitions: view.partitions, wanted, isForRead: false };
      const { reason, awaitsProducers } = await this.host.streams.time(request);
      const isHeld = awaitsProducers && held.has(stream);
      if (awaitsProducers) held.add(stream);
      if (isDue() && !isHeld) return `stream ${name} has timers that are due. ${reason}`;
    }
    return null;
  }

  /** Waits until all streams have sent the records of their sources' events and timers so far. */
  streamsDrained(): Promise<void> {
    const topics = this.log.topics.map(({ name }) => name);
    return this.host.streams.upstream.drain(topics, WAIT_MS_MAX);
  }

  /** Waits until the group has committed the end of each of its partitions. */
  groupCaughtUp(group: string, timeoutMs: number = WAIT_MS_MAX): Promise<void> {
    return until(timeoutMs, async () => {
      const described = await this.services.groups.describe(SYSTEM_USER, group).catch((error: unknown) => {
        if (isTidelineError(error, 'unknown-group')) return null;
        throw error;
      });
      if (described === null || described.partitions.length === 0) return `group ${group} has no partitions`;
      // A partition without records has no committed offset, and ends at its first offset.
      const late = described.partitions.find(
        ({ committedOffset, endOffset }) => (committedOffset ?? 1) < (endOffset ?? Infinity),
      );
      if (late === undefined) return null;
      const { topic, partition, committedOffset, endOffset } = late;
      return `group ${group} is at offset ${committedOffset ?? 'none'} of ${endOffset} in topic ${topic}, partition ${partition}`;
    });
  }
}
