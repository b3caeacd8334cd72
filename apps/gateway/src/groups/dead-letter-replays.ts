import type { Replayed } from '#api';
import type { LogTopic } from '#command-log';
import { LEVEL_OF, TidelineError, asOffset, isTidelineError } from '#kernel';
import { LINEARIZABLE, partitionsOf } from '#view-reads';
import { deadLetterOriginOf, levelOfMember, type ReplayedLetter } from '#wire';
import { SYSTEM_USER, type User } from '../access/user.js';
import type { ClusterLevel } from '../service/cluster-level.js';
import type { GatewayLimits, GatewayTime } from '../service/gateway-options.js';
import type { RecordReader } from '../service/records/record-reader.js';
import type { RecordsEnd } from '../service/records/records-end.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import { ErasedLetters, pageOfLetters } from './erased-letters.js';
import { recordAt } from './failed-records.js';
import type { Groups } from './groups.js';
import { letterIdOf, type Lane, type QueuedLetter, type ReplaySource } from './replay-queue.js';

interface Consumer {
  readonly group: string;
  readonly topic: string;
  readonly deadLetterTopic: string;
}

/** The offsets at which a replay ends, by `DEAD-LETTER TOPIC ID/PARTITION`. A record that fails again is beyond them. */
type Ends = Record<string, number | undefined>;

const endsOf = (cursor: string): Ends => {
  const pairs = cursor.split(',').map((pair) => /^(.+\/\d+)=(\d{1,16})$/.exec(pair));
  if (pairs.includes(null)) throw new TidelineError('bad-request', 'the cursor is not one of an earlier answer');
  return Object.fromEntries(pairs.map((pair) => [pair![1], Number(pair![2])]));
};

interface DeadLetterReplaysParts {
  readonly groups: Groups;
  readonly topics: TopicDirectory;
  readonly records: RecordReader;
  readonly recordsEnd: RecordsEnd;
  readonly level: ClusterLevel;
  readonly limits: GatewayLimits;
  readonly time: GatewayTime;
}

/**
 * Gives a group its dead letters again. They are not appended to their topic, where every other reader would get them too:
 *
 *     dead-letter topic ──replay──► the group's queue (replay-queue.ts) ──next──► the member that has the record's partition
 *
 * A letter leaves the queue when that member has handled it, or has made a new dead letter of it.
 */
export class DeadLetterReplays {
  private readonly erased: ErasedLetters;

  constructor(private readonly parts: DeadLetterReplaysParts) {
    this.erased = new ErasedLetters(parts);
  }

  /**
   * Queues the group's letters that have not been queued before. It returns a cursor if it has run out of time.
   * @throws (rejects) TidelineError `forbidden` · `unknown-group` · `unknown-topic` · `bad-request` · `overloaded` · `unsupported-version`
   */
  async replay(
    user: User,
    group: string,
    asked: { readonly topic?: string; readonly cursor?: string },
  ): Promise<Replayed> {
    const { topics, recordsEnd, limits, time } = this.parts;
    const ends: Ends = asked.cursor === undefined ? {} : endsOf(asked.cursor);
    const logs: { topic: string; letters: LogTopic; partition: number; end: number }[] = [];
    for (const { topic, deadLetterTopic } of await this.sourcesFor(user, group, asked.topic)) {
      const letters = await topics.topic(deadLetterTopic);
      for (const partition of partitionsOf(letters)) {
        const name = `${letters.id}/${partition}`;
        const end = await recordsEnd.of(SYSTEM_USER, { topic: deadLetterTopic, partition });
        logs.push({ topic, letters, partition, end: (ends[name] = Math.min(end, ends[name] ?? end)) });
      }
    }
    const deadlineMs = time.clock.monotonicMs() + limits.searchMs;
    let replayed = 0;
    for (const log of logs) {
      for (let queued; (queued = await this.queuePage(group, log)) !== null;) {
        replayed += queued;
        if (time.clock.monotonicMs() < deadlineMs) continue;
        return {
          replayed,
          cursor: Object.entries(ends)
            .map(([name, end]) => `${name}=${end}`)
            .join(),
        };
      }
    }
    return { replayed, cursor: null };
  }

  /** Returns the partitions for which letters wait. @throws (rejects) TidelineError `forbidden` · `unknown-topic` */
  async partitions(user: User, consumer: Consumer & { readonly isFirst: boolean }): Promise<number[]> {
    const lane = await this.laneOf(user, consumer);
    if (consumer.isFirst) await this.register(consumer, lane);
    const found: number[] = [];
    for (;;) {
      // This is only a hint, which each consumer asks for every second.
      const letter = await this.parts.groups.replays.first(consumer.group, lane, (found.at(-1) ?? -1) + 1, {
        kind: 'stale',
      });
      if (letter === null) return found;
      found.push(letter.partition);
    }
  }

  /** Removes the handled letter, and returns the partition's next one. @throws (rejects) TidelineError `forbidden` · `unknown-topic` */
  async next(
    user: User,
    asked: Consumer & { readonly partition: number; readonly handled: string | null },
  ): Promise<ReplayedLetter | null> {
    const { groups, records, topics } = this.parts;
    const { group, partition, handled } = asked;
    const lane = await this.laneOf(user, asked);
    if (handled !== null) await groups.replays.remove(group, lane, handled);
    const letter = await groups.replays.first(group, lane, partition, LINEARIZABLE);
    if (letter?.partition !== partition) return null;
    const target = { topic: asked.deadLetterTopic, partition: letter.letterPartition };
    const found = await recordAt(records, target, letter.letterOffset);
    const place = found?.key && { partition: target.partition, offset: letter.letterOffset, key: found.key };
    const record = place && (await this.erased.has(await topics.topic(target.topic), place)) ? null : found;
    return {
      id: letterIdOf(lane, letter),
      log: `${lane.deadLetterTopicId}.${letter.letterPartition}`,
      offset: asOffset(letter.letterOffset),
      content: record && { record, logTime: record.logTime },
    };
  }

  /** A consumer names its dead-letter topic in each call, so that it never gets a record that somebody has put into another topic. */
  private async laneOf(user: User, { group, topic, deadLetterTopic }: Consumer): Promise<Lane> {
    const { groups, topics, level } = this.parts;
    await groups.membersOf(user, group);
    user.allowAll('read', topic);
    user.allowSome('write', deadLetterTopic);
    level.assert(LEVEL_OF.groupFailures, 'the replay of dead letters');
    await topics.topic(topic);
    return { topic, deadLetterTopicId: (await topics.topic(deadLetterTopic)).id };
  }

  private async register({ group, deadLetterTopic }: Consumer, lane: Lane): Promise<void> {
    const { groups, topics } = this.parts;
    for (;;) {
      const state = await groups.replays.stateOf(group);
      const before = state.sources.find(({ topic }) => topic === lane.topic);
      if (before?.deadLetterTopicId === lane.deadLetterTopicId) return;
      if (before && topics.withId(before.deadLetterTopicId) === undefined) await groups.replays.clear(group, before);
      try {
        return await groups.replays.store(group, state, { ...lane, deadLetterTopic, next: before?.next ?? {} }, []);
      } catch (error) {
        if (!isTidelineError(error, 'condition-failed')) throw error;
      }
    }
  }

  private async sourcesFor(user: User, group: string, only: string | undefined): Promise<readonly ReplaySource[]> {
    const { groups, level } = this.parts;
    groups.allow(user, group);
    level.assert(LEVEL_OF.groupFailures, 'the replay of dead letters');
    const { members } = (await groups.existing(group)).record;
    const sources = (await groups.replays.stateOf(group)).sources.filter(({ topic }) => topic === (only ?? topic));
    if (only !== undefined) user.allowAll('read', only);
    for (const { topic, deadLetterTopic } of sources) {
      if (!user.mayKnow(topic))
        throw new TidelineError('forbidden', `group ${group} has a topic that this user may not read`);
      user.allowAll('read', topic);
      user.allowAll('read', deadLetterTopic);
      user.allowAll('write', deadLetterTopic);
    }
    const unable = members.find(({ id }) => (levelOfMember(id) ?? 0) < LEVEL_OF.groupFailures);
    if (unable !== undefined)
      throw new TidelineError(
        'bad-request',
        `member ${unable.clientId} of group ${group} is a Kafka client or of a release before 0.5.0, and cannot get dead letters`,
      );
    if (sources.length > 0) return sources;
    throw new TidelineError(
      'bad-request',
      `no consumer of group ${group} has run with the option deadLetterTopic${only === undefined ? '' : ` in topic ${only}`}, in release 0.5.0 or later`,
    );
  }

  /** Queues the group's letters among the next records of a log. Returns their number, or null if the log has been read to `end`. */
  private async queuePage(
    group: string,
    log: { readonly topic: string; readonly letters: LogTopic; readonly partition: number; readonly end: number },
  ): Promise<number | null> {
    const { groups, topics } = this.parts;
    const state = await groups.replays.stateOf(group);
    const source = state.sources.find(({ topic }) => topic === log.topic);
    const name = `${log.letters.id}/${log.partition}`;
    const from = asOffset(source?.next[name] ?? 1);
    if (source?.deadLetterTopicId !== log.letters.id || from >= log.end) return null;
    const target = { topic: log.letters.name, partition: log.partition };
    const page = await pageOfLetters(this.parts, target, { from, end: log.end });
    if (page.nextOffset <= from) return null;
    const { partitions } = await topics.topic(log.topic);
    const found = page.records.flatMap(({ headers, offset }): QueuedLetter[] => {
      const origin = deadLetterOriginOf(headers);
      if (offset >= log.end || origin?.group !== group || origin.topic !== log.topic) return [];
      // A topic that was created anew may have fewer partitions.
      return [{ partition: origin.partition % partitions, letterPartition: log.partition, letterOffset: offset }];
    });
    const letters = found.slice(0, found.length === 0 ? 0 : await this.roomOf(group));
    const next = found.at(letters.length)?.letterOffset ?? Math.min(page.nextOffset, log.end);
    try {
      await groups.replays.store(group, state, { ...source, next: { ...source.next, [name]: next } }, letters);
      return letters.length;
    } catch (error) {
      // Another replay has come first, and the next page begins where that one has ended.
      if (isTidelineError(error, 'condition-failed')) return 0;
      throw error;
    }
  }

  /** @throws (rejects) TidelineError `overloaded` */
  private async roomOf(group: string): Promise<number> {
    const limit = this.parts.limits.waitingLettersMax;
    const room = limit - (await this.parts.groups.replays.count(group));
    if (room > 0) return room;
    const message = `${limit} dead letters wait for group ${group}, which is the limit: replay the others when it has handled these`;
    throw new TidelineError('overloaded', message, { details: { limit } });
  }
}
