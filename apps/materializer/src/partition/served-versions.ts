import type { LogTopic } from '#command-log';
import { LEVEL_OF, THIS_PROGRAM, asOffset, pause } from '#kernel';
import type { PartitionHost } from './hosted-partition.js';
import { StartRecords } from './starting/start-records.js';

const RETRY_MS = 100;

export type ServedVersionsHost = Pick<PartitionHost, 'log' | 'bookmarks' | 'cluster' | 'scheduler'>;

/**
 * The highest version of a view that any host has served, as each partition of the view's first topic remembers it. An earlier version
 * never stands in for that one again. A host's own files could not tell, since a new or restored node lacks them.
 *
 * The number is the `firstOffset` of a start record with the id `NAME@served`. That is the id of no version, so views pass over it. An
 * external topic takes no such record, and remembers nothing.
 */
export class ServedVersions {
  constructor(
    private readonly host: ServedVersionsHost,
    private readonly topic: Pick<LogTopic, 'name' | 'id' | 'external'>,
    private readonly view: string,
    /** Calls are repeated while this holds. */
    private readonly isWanted: () => boolean,
  ) {}

  get canRemember(): boolean {
    return this.topic.external === undefined && this.host.bookmarks !== undefined;
  }

  /** Whether a later version than this one has served in one of these partitions. It is true if the answer is no longer wanted. */
  async hasReplaced(version: number, partitions: Iterable<number>): Promise<boolean> {
    const highest = [...partitions].map((partition) =>
      this.repeated(async () => (await this.recordsOf(partition).last())?.firstOffset ?? 0),
    );
    return (await Promise.all(highest)).some((each) => each === null || each > version);
  }

  /**
   * Whether the version with this id may have served although none of these partitions remembers any. Release 0.4.0 noted only that a
   * version had migrated its states, which it does shortly before it serves.
   */
  async mayHaveServed(id: string, partitions: Iterable<number>): Promise<boolean> {
    const { name: topic, id: topicId } = this.topic;
    const answers = [...partitions].map((partition) =>
      this.repeated(async () => {
        const start = await new StartRecords(this.host, { topic, id: topicId, partition }, id).last();
        const hasMigrated = start?.migrates === true && (start.stage === 'built' || start.stage === 'final');
        return Number(hasMigrated && (await this.recordsOf(partition).last()) === null);
      }),
    );
    return answers.length > 0 && (await Promise.all(answers)).every((each) => each !== 0);
  }

  /** Resolves when these partitions remember the version, or that is no longer wanted. A first version replaces none. */
  async note({ version }: { readonly version: number }, partitions: Iterable<number>): Promise<void> {
    const level = this.host.cluster?.describe().level ?? THIS_PROGRAM.level;
    if (version === 1 || !this.canRemember || level < LEVEL_OF.startRecords) return;
    const record = { stage: 'named', firstOffset: asOffset(version), partitions: 0, migrates: false } as const;
    const noted = [...partitions].map((partition) =>
      this.repeated(async () => {
        const records = this.recordsOf(partition);
        const last = await records.last();
        return (last?.firstOffset ?? 0) >= version || (await records.append(last, record)) ? version : null;
      }),
    );
    await Promise.all(noted);
  }

  private recordsOf(partition: number): StartRecords {
    return new StartRecords(this.host, { topic: this.topic.name, id: this.topic.id, partition }, `${this.view}@served`);
  }

  private async repeated(attempt: () => Promise<number | null>): Promise<number | null> {
    while (this.isWanted()) {
      const result = await attempt().catch(() => null);
      if (result !== null) return result;
      await pause(this.host.scheduler, RETRY_MS);
    }
    return null;
  }
}
