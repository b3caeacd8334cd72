import { LEVEL_OF, TidelineError, hiddenKey, ownerIn, partitionOf } from '#kernel';
import type { LogTopic } from '#command-log';
import { LINEARIZABLE } from '#view-reads';
import { encodeGuard } from '#wire';
import { SYSTEM_USER } from '../access/user.js';
import type { ClusterLevel } from './cluster-level.js';
import type { GatewayTime } from './gateway-options.js';
import type { ReadPath } from './reads/read-path.js';
import type { TopicDirectory } from './topic-directory.js';
import type { WritePath } from './writes/write-path.js';

/** The hidden entry that marks a topic. */
const MARK = hiddenKey('joined', ownerIn(0, 1));
/** A gateway looks for the mark again after this time, because a `clear` removes it. */
const RECHECK_MS = 5_000;

export interface JoinedKeysParts {
  readonly topics: TopicDirectory;
  readonly reads: ReadPath;
  readonly scriptWrites: WritePath;
  readonly level: ClusterLevel;
  readonly time: GatewayTime;
}

/** Marks the topics in which Redis clients use several keys in one step, as job queues do. A split would part those keys for good. */
export class JoinedKeys {
  /** The monotonic time of the last look for the mark, by the topic's id. */
  private readonly checkedAtMs = new Map<string, number>();

  constructor(private readonly parts: JoinedKeysParts) {}

  /**
   * Notes that a script or transaction has used several keys of the topic. Only a topic's first call waits for the mark, and none
   * rejects: a later one makes up for a failure.
   */
  async note(name: string): Promise<void> {
    const { topics, level, time } = this.parts;
    const topic = topics.known(name);
    if (topic === null || !mayBeMarked(topic) || !level.has(LEVEL_OF.scriptReceipts)) return;
    const [nowMs, checkedAtMs] = [time.clock.monotonicMs(), this.checkedAtMs.get(topic.id)];
    if (checkedAtMs !== undefined && nowMs - checkedAtMs < RECHECK_MS) return;
    this.checkedAtMs.set(topic.id, nowMs);
    const marked = this.mark(topic).catch(() => undefined);
    if (checkedAtMs === undefined) await marked;
  }

  private async mark({ name, partitions }: LogTopic): Promise<void> {
    if (await this.isMarked(name)) return;
    const guard = { key: MARK, op: encodeGuard([{ key: MARK, condition: { kind: 'absent' } }], 1) };
    const target = { topic: name, partition: partitionOf(MARK, partitions) };
    await this.parts.scriptWrites.appendAllowed(SYSTEM_USER, target, [guard, { key: MARK, value: Buffer.from('1') }]);
  }

  /** @throws (rejects) TidelineError `bad-request` if the topic is marked · errors of a read */
  async allowSplit(topic: LogTopic): Promise<void> {
    if (!mayBeMarked(topic) || !(await this.isMarked(topic.name))) return;
    const message =
      `Redis scripts or transactions use several keys of ${topic.name} together, as job queues do. After a split they would fail with ` +
      `CROSSSLOT for good, whatever their hash tags. To split it anyway: tideline topic alter ${topic.name} --partitions N --force`;
    throw new TidelineError('bad-request', message, { details: { parameter: 'force' } });
  }

  private async isMarked(name: string): Promise<boolean> {
    return (await this.parts.reads.get(SYSTEM_USER, name, MARK, LINEARIZABLE)).entry !== null;
  }
}

const mayBeMarked = ({ view, external }: LogTopic): boolean => view.kind !== 'none' && external === undefined;
