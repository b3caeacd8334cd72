import { TidelineError } from '#kernel';
import { Observable } from 'rxjs';

interface PartitionOfView {
  readonly view: string;
  readonly partition: number;
}

interface Following<Host> {
  readonly host: Host;
  readonly end: (why: TidelineError) => void;
}

const nameOf = ({ view, partition }: PartitionOfView): string => `${partition} ${view}`;

/**
 * The hosts whose changes this gateway sends to live queries. A host of a computed view may skip a state that another host shows, and would
 * then report no change from that state. So reads go to the followed host, and an answer of another host ends the watch.
 */
export class FollowedHosts<Host> {
  private readonly followings = new Map<string, Set<Following<Host>>>();

  hostOf(part: PartitionOfView): Host | null {
    for (const { host } of this.of(part)) return host;
    return null;
  }

  /** Passes on the host's watch, and fails with `not-ready` when another host has answered a read. */
  follow<Chunk>(part: PartitionOfView, host: Host, watch: Observable<Chunk>): Observable<Chunk> {
    return new Observable((subscriber) => {
      const name = nameOf(part);
      const all = this.followings.get(name) ?? new Set();
      const following: Following<Host> = { host, end: (why) => subscriber.error(why) };
      this.followings.set(name, all.add(following));
      subscriber.add(() => {
        all.delete(following);
        if (all.size === 0) this.followings.delete(name);
      });
      return watch.subscribe(subscriber);
    });
  }

  noteAnswer(part: PartitionOfView, answering: Host): void {
    for (const { host, end } of this.of(part))
      if (host !== answering) end(new TidelineError('not-ready', `another host answers for view ${part.view} now`));
  }

  private of(part: PartitionOfView): Iterable<Following<Host>> {
    return (this.followings.size > 0 && this.followings.get(nameOf(part))) || NOBODY;
  }
}

const NOBODY: readonly never[] = [];
