import { ownerOfPartials } from '#kernel';
import { type ProjectionDescription, type ViewQuery } from '#views';
import { Subject } from 'rxjs';

type Hosts = Pick<ViewQuery, 'projections'>;

const caches = new WeakMap<Hosts, ViewDescriptions>();

/** The projections and derived views as their hosts have last described them. */
export class ViewDescriptions {
  /** Emits after each answer of the hosts. */
  readonly changes = new Subject<void>();
  private described: ReadonlyMap<string, ProjectionDescription> = new Map();
  private request: Promise<void> | null = null;

  private constructor(private readonly hosts: Hosts) {}

  /** Returns the cache that all readers through this port share, so that they route a read by the same description. */
  static of(hosts: Hosts): ViewDescriptions {
    if (!caches.has(hosts)) caches.set(hosts, new ViewDescriptions(hosts));
    return caches.get(hosts)!;
  }

  /** The names by which clients read views. */
  get names(): string[] {
    return [...this.described.keys()].filter((name) => ownerOfPartials(name) === null);
  }

  /** Also finds the hidden projections that aggregate events. */
  get(name: string): ProjectionDescription | undefined {
    return this.described.get(name);
  }

  /** Asks the hosts. Concurrent callers share one request. If it fails, the descriptions stay. */
  refresh(): Promise<void> {
    this.request ??= this.hosts
      .projections()
      .then(
        (list) => {
          this.described = new Map(list.map((each) => [each.view, each]));
          this.changes.next();
        },
        () => undefined,
      )
      .finally(() => {
        this.request = null;
      });
    return this.request;
  }
}
