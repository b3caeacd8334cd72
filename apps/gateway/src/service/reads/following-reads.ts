import { birthOf } from '#kernel';
import type { HashScanPage } from '#maps';
import { LINEARIZABLE, type Consistency } from '#view-reads';
import { User } from '../../access/user.js';
import { ReadPath, type CommandsRead, type EntryRead, type ScanRead } from './read-path.js';

type Arguments<Name extends keyof ReadPath> = ReadPath[Name] extends (...given: infer Given) => unknown ? Given : never;

/** Reads that follow a split or a change of the view: see `ViewDirectory.following`. */
export class FollowingReads extends ReadPath {
  override get(user: User, view: string, key: Buffer, wanted: Consistency, timeoutMs?: number): Promise<EntryRead> {
    return this.following(user, view, timeoutMs, (leftMs) => super.get(user, view, key, wanted, leftMs));
  }

  override async getOrRemoved(...[user, view, key, wanted, timeoutMs]: Arguments<'getOrRemoved'>): Promise<EntryRead> {
    const read = await this.following(user, view, timeoutMs, (leftMs) =>
      super.getOrRemoved(user, view, key, wanted, leftMs),
    );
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

  override getMany(...[user, request, wanted, timeoutMs]: Arguments<'getMany'>): ReturnType<ReadPath['getMany']> {
    return this.following(user, request.view, timeoutMs, (leftMs) => super.getMany(user, request, wanted, leftMs));
  }

  override commands(...[user, view, commands, wanted, timeoutMs]: Arguments<'commands'>): Promise<CommandsRead> {
    return this.following(user, view, timeoutMs, (leftMs) => super.commands(user, view, commands, wanted, leftMs));
  }

  override scan(...[user, view, request, wanted, timeoutMs]: Arguments<'scan'>): Promise<ScanRead> {
    return this.following(user, view, timeoutMs, async (leftMs) => {
      const { topic } = await this.parts.topics.readable(view);
      // A client that knows one partition states a plain offset, which says nothing about the others. A barrier covers all that it has seen.
      const knowsOne = typeof wanted.after === 'number' && request.partition === null && topic.splits?.[0].from === 1;
      return super.scan(user, view, request, knowsOne ? LINEARIZABLE : wanted, leftMs);
    });
  }

  override scanHashes(...given: Arguments<'scanHashes'>): Promise<HashScanPage> {
    return this.following(given[0], given[1], undefined, () => super.scanHashes(...given));
  }

  override parked(...[user, view, request]: Arguments<'parked'>): ReturnType<ReadPath['parked']> {
    return this.following(user, view, request.timeoutMs, (leftMs) =>
      super.parked(user, view, { ...request, timeoutMs: leftMs }),
    );
  }

  private following<T>(
    user: User,
    view: string,
    timeoutMs: number | undefined,
    read: (leftMs: number) => Promise<T>,
  ): Promise<T> {
    return this.parts.topics.following(view, this.points.limitMs(timeoutMs), read, user.mayRead);
  }
}
