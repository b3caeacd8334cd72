import { viewOffsetOf, type CommandLog, type LogTopic } from '#command-log';
import { GET_KEYS_MAX, partitionOf } from '#kernel';
import type { ReadPoint, ViewQuery } from '#views';
import { readAllFound, viewServiceV1 } from '#wire';
import type { SourceHosts } from '../derived/source-hosts.js';

/** A view may have a long way to go after a copy or a start. */
const TIMEOUT_MS = 10_000;
const ANSWER_BYTES_MAX = 1024 * 1024;
const PAGE_KEYS = 5_000;

export interface EntriesParts {
  readonly log: CommandLog;
  readonly hosts: SourceHosts;
  readonly reader: Pick<ViewQuery, 'getMany' | 'page'>;
}

/** Reads a topic's own view, on any host, with all that its log had at the call. A default read would wait for the intake itself. */
export class TopicEntries {
  constructor(
    private readonly parts: EntriesParts,
    private readonly topic: LogTopic,
  ) {}

  /** Returns the text of each key, or null if it has no entry. Large texts leave out later keys, but never the first one. */
  async some(keys: Iterable<string>): Promise<Map<string, string | null>> {
    const { hosts, reader } = this.parts;
    const { name: view, partitions } = this.topic;
    const byPartition = new Map<number, Buffer[]>();
    for (const text of keys) {
      const key = Buffer.from(text);
      const partition = partitionOf(key, partitions);
      const own = byPartition.get(partition) ?? [];
      if (own.length < GET_KEYS_MAX) own.push(key);
      byPartition.set(partition, own);
    }
    const texts = new Map<string, string | null>();
    const read = async ([partition, own]: [number, Buffer[]]): Promise<void> => {
      const at = await this.pointOf(partition);
      const request = { view, partition, at, keys: own, bytesMax: ANSWER_BYTES_MAX, timeoutMs: TIMEOUT_MS };
      const { found } = await hosts.askNearest({ topic: view, partition }, viewServiceV1.getMany, request, () =>
        reader.getMany(request),
      );
      for (const [i, entry] of readAllFound(found, own.length).entries())
        if (entry !== undefined) texts.set(own[i].toString(), entry && entry.value.toString());
    };
    await Promise.all([...byPartition].map(read));
    return texts;
  }

  async all(keys: readonly string[]): Promise<Map<string, string | null>> {
    const texts = new Map<string, string | null>();
    for (let left = keys; left.length > 0; left = left.filter((key) => !texts.has(key)))
      for (const [key, text] of await this.some(left)) texts.set(key, text);
    return texts;
  }

  /** Returns the keys of a partition that follow `after`. There are none at the end. */
  async keysAfter(partition: number, after: Buffer | null, limit = PAGE_KEYS): Promise<Buffer[]> {
    const { hosts, reader } = this.parts;
    const { name: view } = this.topic;
    const prefix = Buffer.alloc(0);
    const range = { prefix, after, limit, bytesMax: ANSWER_BYTES_MAX, values: false };
    const request = { view, partition, at: await this.pointOf(partition), timeoutMs: TIMEOUT_MS, ...range };
    const { entries } = await hosts.askNearest({ topic: view, partition }, viewServiceV1.scan, request, () =>
      reader.page({ ...request, selection: { kind: 'scan', prefix } }),
    );
    return entries.map(({ key }) => key);
  }

  private async pointOf(partition: number): Promise<ReadPoint> {
    const { name: topic, id } = this.topic;
    const barrier = await this.parts.log.barrier({ topic, id, partition }, { isUntimed: true });
    return { offset: viewOffsetOf(barrier), time: null };
  }
}
