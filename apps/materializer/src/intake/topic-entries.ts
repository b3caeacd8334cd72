import { viewOffsetOf, type CommandLog, type LogTopic } from '#command-log';
import { GET_KEYS_MAX, partitionOf } from '#kernel';
import type { ReadPoint, ViewQuery } from '#views';
import { readAllFound, viewServiceV1 } from '#wire';
import type { SourceHosts } from '../derived/source-hosts.js';

/** A view may have a long way to go after a copy or a start. */
const TIMEOUT_MS = 10_000;
const ANSWER_BYTES_MAX = 1024 * 1024;
/** A scan by hashes has no limit in bytes, and a key can have 4 KiB. */
const PAGE_KEYS = 1_000;

type HashScan = Parameters<ViewQuery['scanHashes']>[0];

export interface EntriesParts {
  readonly log: CommandLog;
  readonly hosts: SourceHosts;
  readonly reader: Pick<ViewQuery, 'getMany' | 'scanHashes'>;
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

  /**
   * Yields the keys of a partition in pages, none of which is empty. The caller may delete keys meanwhile. They come in the order of their
   * hashes, because a view that is once asked for sorted keys spends memory on their order from then on.
   */
  async *keyPages(partition: number): AsyncGenerator<Buffer[], void> {
    const { hosts, reader } = this.parts;
    const { name: view } = this.topic;
    const at = await this.pointOf(partition);
    for (let from: number | null = 0; from !== null;) {
      const request: HashScan = { view, partition, at, timeoutMs: TIMEOUT_MS, from, limit: PAGE_KEYS };
      const { keys, next } = await hosts.askNearest({ topic: view, partition }, viewServiceV1.scanHashes, request, () =>
        reader.scanHashes(request),
      );
      let [page, bytes]: [Buffer[], number] = [[], 0];
      for (const { key } of keys) {
        page.push(key);
        if ((bytes += key.length) < ANSWER_BYTES_MAX) continue;
        yield page;
        [page, bytes] = [[], 0];
      }
      if (page.length > 0) yield page;
      from = next;
    }
  }

  async isEmpty(partition: number): Promise<boolean> {
    return (await this.keyPages(partition).next()).done === true;
  }

  private async pointOf(partition: number): Promise<ReadPoint> {
    const { name: topic, id } = this.topic;
    const barrier = await this.parts.log.barrier({ topic, id, partition }, { isUntimed: true });
    return { offset: viewOffsetOf(barrier), time: null };
  }
}
