import type { ClusterAdmin } from '#command-log';
import { KAFKA_INTAKE, TidelineError } from '#kernel';
import { LINEARIZABLE } from '#view-reads';
import type { DeclaredTopics, ViewQuery } from '#views';
import type { IntakeChangeRequest } from '#wire';
import { SYSTEM_USER, type User } from '../access/user.js';
import type { ReadPath } from './reads/read-path.js';
import type { TopicDirectory } from './topic-directory.js';
import type { WritePath } from './writes/write-path.js';

interface IntakesParts {
  /** Null if the log is not a Tideline cluster. */
  readonly cluster: ClusterAdmin | null;
  readonly views: Pick<ViewQuery, 'changeIntake'>;
  readonly topics: TopicDirectory;
  readonly declared: DeclaredTopics;
  readonly reads: Pick<ReadPath, 'get'>;
  readonly writes: Pick<WritePath, 'erase'>;
}

/** The changes that operators make to intakes and to their topics. */
export class Intakes {
  constructor(private readonly parts: IntakesParts) {}

  /** Ends the report of a topic's gap. Returns the topic's name if it had one. @throws (rejects) `forbidden` · `bad-request` … */
  async acceptGap(user: User, topic: string): Promise<readonly string[]> {
    user.allowAll('admin', topic);
    return this.change('accept-gap', topic);
  }

  /** Unbinds one topic, or all with null, and returns their names. The last one takes the slot along, so a topic's admin may not do this. */
  async remove(user: User, topic: string | null): Promise<readonly string[]> {
    user.allowEverywhere('admin');
    const removed = await this.change('remove', topic);
    // This gateway then takes the caller's next write.
    await this.parts.cluster?.catchUp();
    return removed;
  }

  private async change(action: IntakeChangeRequest['action'], topic: string | null): Promise<readonly string[]> {
    const { cluster, topics, views } = this.parts;
    if (cluster === null)
      throw new TidelineError('method-not-allowed', 'the log behind this gateway is not a cluster of ours');
    await cluster.catchUp();
    if (topic !== null && (await topics.topic(topic)).intake === undefined)
      throw new TidelineError(
        'bad-request',
        `topic ${topic} follows no source: tideline intake list shows those that do`,
      );
    return (await views.changeIntake?.({ action, topic, isForwarded: false })) ?? [];
  }

  /** Erases a key of any topic. The entry of a table's row must stay, so its key is erased only once the row is deleted. */
  async erase(user: User, name: string, key: Buffer): ReturnType<WritePath['erase']> {
    const { topics, reads, writes } = this.parts;
    user.allowAll('admin', name);
    const { intake, view } = await topics.topic(name);
    if (intake === undefined || intake === KAFKA_INTAKE || view.kind === 'none' || (await this.hasEvents(name)))
      return writes.erase(user, name, key);
    const message = `topic ${name} follows a table of PostgreSQL that has this key: delete the row first`;
    const rowExists = new TidelineError('method-not-allowed', message, { details: { topic: name, intake } });
    // A rejected erasure would add the key to the log, so the condition only covers a row that arrives after this read.
    if ((await reads.get(SYSTEM_USER, name, key, LINEARIZABLE)).entry !== null) throw rowExists;
    return writes.erase(user, name, key, rowExists);
  }

  /** The intake's report counts before the declaration, which may have changed. A topic of unknown kind counts as a table. */
  private async hasEvents(name: string): Promise<boolean> {
    const { topics, declared } = this.parts;
    const kind = (await topics.followed()).get(name)?.kind;
    return kind === undefined ? declared.byName.get(name)?.kind === 'events' : kind !== 'table';
  }
}
