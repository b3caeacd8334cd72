import { randomUUID } from 'node:crypto';
import type { GroupCalls, LogPorts, LogTopic } from '#command-log';
import { KAFKA_INTAKE, LEVEL_OF, TidelineError, isTidelineError, waitAtMost } from '#kernel';
import { LINEARIZABLE, ReadPoints, partitionsOf, type ReadPointsParts } from '#view-reads';
import { pinLost, type ViewQuery } from '#views';
import type { User } from '../access/user.js';
import type { ClusterLevel } from '../service/cluster-level.js';
import type { GatewayTime } from '../service/gateway-options.js';
import type { SystemServices } from '../service/system-services.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import { barriersOf, cutOf, isFollowed, placesOf } from './pin-cuts.js';

const VIEWS_MAX = 256;
const NO_TURN =
  'the topics could not be held yet, because a node is slow or away, or because recent pauses of their writes were long';

export interface PinsParts extends Pick<LogPorts, 'log'>, Pick<ReadPointsParts, 'limits'> {
  readonly time: GatewayTime;
  readonly views: ViewQuery;
  readonly topics: TopicDirectory;
  readonly level: ClusterLevel;
  readonly system: SystemServices;
  /** The way to the coordinator. Undefined if the log is not a Tideline cluster. */
  readonly calls: GroupCalls | undefined;
}

/** A topic from another Kafka gets no pin, because Tideline cannot hold its writers, and its partitions arrive each at its own pace. */
const isOfKafka = ({ external, intake }: LogTopic): boolean => external !== undefined || intake === KAFKA_INTAKE;

/**
 * Makes the pins that clients ask for. Any gateway makes a pin of quiet topics by itself, and holds nothing for it. For busy topics it asks
 * the coordinator (pin-holds.ts).
 */
export class Pins {
  private readonly points: ReadPoints;

  constructor(private readonly parts: PinsParts) {
    this.points = new ReadPoints(parts);
  }

  /** See `gatewayServiceV1.pin`. @throws (rejects) TidelineError `pin-lost` · `bad-request` · the errors of a default read */
  async make(user: User, asked: readonly string[], timeoutMs: number): Promise<{ id: string; views: string[] }> {
    const { log, level, system, calls, time, topics: directory, views: hosts } = this.parts;
    if (asked.length > VIEWS_MAX) throw new TidelineError('bad-request', `one moment has at most ${VIEWS_MAX} views`);
    user.enter();
    level.assert(LEVEL_OF.pins, 'reads at one moment');
    const views = (await Promise.all([...new Set(asked)].map((view) => this.pinnable(user, view)))).flat();
    if (views.length === 0) return { id: '', views };
    const deadlineMs = this.points.deadlineMs(timeoutMs);
    const topics = [...new Set(views.flatMap((view) => directory.topicsBehind(view)))];
    const places = placesOf(topics);
    const first = await barriersOf(log, places, this.points.remainingMs(deadlineMs));
    await Promise.all(views.map((view) => this.readNothing(user, view, deadlineMs)));
    const second = await barriersOf(log, places, this.points.remainingMs(deadlineMs));
    // An open transaction may still be appending its records to other partitions.
    const busy = places.filter((_, i) => first[i].offset !== second[i].offset || second[i].held !== undefined);
    if (busy.length === 0) {
      const id = randomUUID();
      void hosts.pin({ id, views, cut: cutOf(places, second), isProven: true });
      return { id, views };
    }
    const holdsWrites = topics.some((topic) => !isFollowed(topic) && busy.some(({ id }) => id === topic.id));
    const request = { views, topics: topics.map(({ name }) => name), holdsWrites };
    const pinned = system.groups.open().then(() => calls!.pin(request));
    // The rest between two holds (hold-budget.ts) can outlast the caller, who would then get a timeout without a reason.
    const id = await waitAtMost(time.scheduler, this.points.remainingMs(deadlineMs), pinned);
    if (id === undefined) throw pinLost(NO_TURN);
    return { id, views };
  }

  /** Returns the view's name in a list, or an empty list. A read of a view that is left out tells the user why. */
  private async pinnable(user: User, view: string): Promise<string[]> {
    const { topics } = this.parts;
    try {
      user.allowSome('read', view);
      await topics.readable(view);
    } catch (error) {
      if (isTidelineError(error, 'forbidden') || isTidelineError(error, 'unknown-view')) return [];
      throw error;
    }
    return topics.topicsBehind(view).some(isOfKafka) ? [] : [view];
  }

  /**
   * Makes a default read of no keys, so that the pin has all that such a read would wait for: intakes, streams, and entries that are due
   * to expire. It also proves a quiet pin of PostgreSQL's tables. The first barriers have only transactions that had committed before this
   * read, and the read waits until those are appended whole. And no write is held for a view that could not answer anyway.
   */
  private readNothing(user: User, name: string, deadlineMs: number): Promise<unknown> {
    const { points } = this;
    const { topics, views } = this.parts;
    const read = async (): Promise<unknown> => {
      const { view, topic } = await topics.readable(name);
      const reads = partitionsOf(topic).map(async (partition) => {
        const at = await points.pointOfAll(topic, partition, LINEARIZABLE, deadlineMs);
        await views.getMany({ view, partition, at, keys: [], bytesMax: 0, timeoutMs: points.remainingMs(deadlineMs) });
      });
      return Promise.all(reads);
    };
    return topics.following(name, points.remainingMs(deadlineMs), read, user.mayRead);
  }
}
