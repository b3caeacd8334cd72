import { LEVEL_OF, NO_OFFSET, THIS_PROGRAM, TidelineError, asOffset, assertLevel, retryDelayMs } from '#kernel';
import { followsTimeZone, type StreamDefinition, type StreamProjection } from '#views';
import { Subscription, first } from 'rxjs';
import type { SnapshotRounds } from '../maintenance/snapshot-rounds.js';
import type { PartitionHost, StreamPartition } from '../partition/hosted-partition.js';
import { SenderLoop } from '../partition/sending/sender-loop.js';
import type { HeldVersions } from '../projections/held-versions.js';
import { StreamTurns } from './stream-turns.js';
import type { Timekeeper } from './timekeeper.js';

const RETRY = { minMs: 20, maxMs: 1_000 };

/** @throws TidelineError `not-ready` | `unsupported-version` unless every node understands the stream */
export const assertStreamsLevel = ({ cluster }: PartitionHost, stream: StreamDefinition): void => {
  const described = cluster?.describe() ?? { level: THIS_PROGRAM.level, nodes: [] };
  assertLevel(described, LEVEL_OF.streams, 'streams');
  if (stream.lateTo !== null) assertLevel(described, LEVEL_OF.lateEvents, 'streams with lateTo');
  if (followsTimeZone(stream)) assertLevel(described, LEVEL_OF.timeZones, 'windows with timeZone');
  if (stream.timedTopic !== null) assertLevel(described, LEVEL_OF.eventTimes, 'topics with the option at');
};

/**
 * Lets one partition of a stream apply its source only while its version has the turn, and gives the turn away when a later version asks.
 * stream-beginning.ts is the other side.
 */
export class VersionTurn {
  private readonly stream: StreamProjection;
  private readonly turns: StreamTurns;

  /** `rounds` is null for a view that serves nothing, and on a host without snapshots. */
  constructor(
    private readonly hosted: StreamPartition,
    private readonly host: PartitionHost,
    private readonly rounds: SnapshotRounds | null,
    private readonly time: Pick<Timekeeper, 'begin' | 'follow'>,
  ) {
    this.stream = hosted.stream;
    this.turns = new StreamTurns(host, hosted.target, this.stream.definition.name);
  }

  /** Must be called before the partition applies anything. Never rejects. */
  async follow(held: HeldVersions): Promise<void> {
    const { hosted, stream } = this;
    hosted.backlog.pause('turn');
    await this.until(() => this.take());
    hosted.backlog.resume('turn');
    if (stream.lastOffsetMax === Infinity) this.time.follow();
    // Readers and the partition itself learn of a halt in this way.
    if (stream.halt !== null) hosted.applied.next(hosted.view.offset);
    const hasEnded = (): boolean => stream.hasGivenWay;
    if (!hasEnded()) await new Promise((resolve) => hosted.applied.pipe(first(hasEnded, null)).subscribe(resolve));
    if (hosted.isClosed) return;
    void hosted.handover.follow(stream, held);
    if (this.rounds !== null && stream.note.endedFor !== undefined) await this.until(() => this.give());
  }

  /** Repeats the attempt until it returns true, or the partition is closed. */
  private until(isDone: () => Promise<boolean>): Promise<void> {
    return new Promise((resolve) => {
      const subscription = new Subscription(resolve);
      let polls = 0;
      const attempt = async (): Promise<void> =>
        (await isDone()) ? subscription.unsubscribe() : loop.wait(retryDelayMs(polls++, RETRY));
      const options = { scheduler: this.host.scheduler, subscription, retry: RETRY };
      const loop = new SenderLoop({ isPending: true, isBehind: true, attempt }, options);
      this.hosted.addSender(loop, subscription);
      loop.hurry();
    });
  }

  private async take(): Promise<boolean> {
    const { hosted, stream, turns, host } = this;
    const { version, writtenTopics } = stream.definition;
    assertStreamsLevel(host, stream.definition);
    const last = await turns.last();
    if (!(await this.time.begin({ hasTurn: last !== null }))) return false;
    if (last !== null && last.version > version) {
      const isOwnEnd = last.from === version;
      // The later version may be about to go on from an old snapshot. This append makes that fail, and it sees this host instead.
      if (isOwnEnd && last.stage === 'asked') {
        stream.sendFrom(last.firstOffset);
        return turns.append(last, last);
      }
      if (!isOwnEnd || last.firstOffset <= stream.lastOffsetMax) stream.giveWayTo(last.version);
      return true;
    }
    if (last !== null && (last.version < version || last.stage === 'asked')) {
      const reason = `version ${last.from || last.version} has not finished this partition`;
      // Two versions have begun as the first one, and the earlier has got the turn. This one must begin again, and ask for it.
      if (stream.offset < stream.start.firstOffset && !stream.start.migrates) {
        stream.overruled = { cause: 'turn', reason, goodThrough: NO_OFFSET };
        hosted.applied.next(hosted.view.offset);
      }
      throw new TidelineError('not-ready', reason);
    }
    if (last !== null) stream.sendFrom(last.firstOffset);
    if (last?.stage === 'taken') return true;
    // A version that has never had a topic to send to can be replaced by any other.
    for (const topic of writtenTopics) await host.log.topic(topic);
    // The snapshots of the version before may be gone by the time that another host needs these states.
    if (last !== null) await this.rounds?.takeFirst(hosted);
    return turns.append(last, { version, from: 0, firstOffset: NO_OFFSET, ...last, stage: 'taken' });
  }

  /** A snapshot waits for an empty outbox, so it proves that all records up to its offset have arrived. */
  private async give(): Promise<boolean> {
    const { hosted, turns } = this;
    const { offset } = hosted.view;
    if (hosted.queuedBytes > 0) return false;
    if (hosted.snapshotOffset < offset) await this.rounds!.takeFirst(hosted);
    if (hosted.snapshotOffset < offset) return false;
    const last = await turns.last();
    if (last?.stage !== 'asked' || last.from !== this.stream.definition.version) return true;
    return turns.append(last, { ...last, stage: 'given', firstOffset: asOffset(offset + 1) });
  }
}
