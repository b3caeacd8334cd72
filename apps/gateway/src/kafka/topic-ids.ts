import { createHash } from 'node:crypto';
import type { Target } from '#command-log';
import type { TopicDirectory } from '../service/topic-directory.js';
import { SYSTEM_USER } from '../access/user.js';

const UUID_BYTES = 16;

/** Maps topics to Kafka's 16-byte topic ids, which are the first bytes of the SHA-256 of Tideline's id. */
export class TopicIds {
  private known = new Map<string, Omit<Target, 'partition'>>();

  constructor(private readonly topics: TopicDirectory) {}

  of(id: string): Buffer {
    return createHash('sha256').update(id).digest().subarray(0, UUID_BYTES);
  }

  /** Returns undefined if no topic has this id. */
  async find(uuid: Buffer): Promise<Omit<Target, 'partition'> | undefined> {
    const name = uuid.toString('hex');
    const found = this.known.get(name);
    // The cached topic may have been deleted and its name reused.
    if (found !== undefined && this.topics.known(found.topic)?.id === found.id) return found;
    await this.refresh();
    return this.known.get(name);
  }

  private async refresh(): Promise<void> {
    const { topics } = await this.topics.describe(SYSTEM_USER);
    this.known = new Map(
      topics.map(({ name, partitions }) => {
        const id = this.topics.idOf(partitions[0].group) ?? name;
        return [this.of(id).toString('hex'), { topic: name, id }];
      }),
    );
  }
}
