import { birthOf, newCountIn } from '#kernel';
import type { HashScanPage } from '#views';
import { User } from '../../access/user.js';
import { LINEARIZABLE, type Consistency } from './consistency.js';
import { ReadPath, type CommandsRead, type EntryRead, type ScanRead } from './read-path.js';

type Arguments<Name extends keyof ReadPath> = ReadPath[Name] extends (...given: infer Given) => unknown ? Given : never;

/** Reads that follow a split. A view that has passed its fence refuses a read by the old count, which then waits for the new one. */
export class SplitReads extends ReadPath {
  override get(user: User, view: string, key: Buffer, wanted: Consistency, timeoutMs?: number): Promise<EntryRead> {
    return this.following(view, () => super.get(user, view, key, wanted, timeoutMs));
  }

  override async getOrRemoved(...given: Arguments<'getOrRemoved'>): Promise<EntryRead> {
    const [, view, key] = given;
    const read = await this.following(view, () => super.getOrRemoved(...given));
    const { topic } = await this.parts.topics.readable(view);
    if (read.entry !== null || read.removed?.partition === read.partition || birthOf(topic, read.partition) === null)
      return read;
    // An ancestor may have archived the entry, on other hosts.
    const { entries } = await this.parts.views.archive({
      view,
      key,
      from: null,
      to: null,
      newestFirst: true,
      limit: 1,
      cursor: null,
    });
    return { ...read, removed: entries.at(0) ?? null };
  }

  override getMany(...given: Arguments<'getMany'>): ReturnType<ReadPath['getMany']> {
    return this.following(given[1].view, () => super.getMany(...given));
  }

  override commands(...given: Arguments<'commands'>): Promise<CommandsRead> {
    return this.following(given[1], () => super.commands(...given));
  }

  override scan(...[user, view, request, wanted, timeoutMs]: Arguments<'scan'>): Promise<ScanRead> {
    return this.following(view, async () => {
      const { topic } = await this.parts.topics.readable(view);
      // A client that knows one partition states a plain offset, which says nothing about the others. A barrier covers all that it has seen.
      const knowsOne = typeof wanted.after === 'number' && request.partition === null && topic.splits?.[0].from === 1;
      return super.scan(user, view, request, knowsOne ? LINEARIZABLE : wanted, timeoutMs);
    });
  }

  override scanHashes(...given: Arguments<'scanHashes'>): Promise<HashScanPage> {
    return this.following(given[1], () => super.scanHashes(...given));
  }

  override parked(...given: Arguments<'parked'>): ReturnType<ReadPath['parked']> {
    return this.following(given[1], () => super.parked(...given));
  }

  private following<T>(view: string, read: () => Promise<T>): Promise<T> {
    const { topics, limits } = this.parts;
    const known = topics.knownView(view)?.topic.partitions ?? 0;
    return read().catch(async (error: unknown) => {
      const count = newCountIn(error) ?? 0;
      if (count <= known) throw error;
      await topics.untilPartitions((await topics.readable(view)).topic.name, count, limits.readTimeoutMs);
      return this.following(view, read);
    });
  }
}
