import type { CommandLog, LogTopic } from '#command-log';
import {
  TidelineError,
  isReservedName,
  isTidelineError,
  newCountIn,
  pause,
  retryDelayMs,
  ownerOfPartials,
  viewOfStream,
  disclosedError,
  type Clock,
  type Scheduler,
  type MayRead,
} from '#kernel';
import { sourcesOf, type ProjectionDescription, type ViewQuery } from '#views';
import { partitionsOf } from './partitions.js';
import { placementOf } from './placement.js';
import { ViewDescriptions } from './view-descriptions.js';

/** The bounds of the pause before a refused read is repeated. */
const PAUSE = { minMs: 1, maxMs: 200 };

/** A view's topic. For a derived view it is that of the first source, with the view's own number of partitions. */
export interface ViewTopic extends LogTopic {
  /** Present for a projection or a derived view; see placement.ts. */
  readonly placement?: string;
  /** The name of the projection or derived view; absent for the topic's own view. */
  readonly computedView?: string;
  /** `hasOneSource` is true if the view reads a single partition of a single source. */
  readonly derived?: { readonly hasOneSource: boolean };
}

/** A view that can be read, and the topic it is built from. */
export interface ReadableView {
  readonly view: string;
  readonly topic: ViewTopic;
}

/** One list of dead letters: those of a projection's partition, or the rows that a partition of a derived view leaves out. */
export interface DeadLetterPlace extends ReadableView {
  readonly partition: number;
  /** The topics and views whose keys and values the list may quote. */
  readonly sources: readonly string[];
}

export interface ViewDirectoryParts {
  readonly log: Pick<CommandLog, 'topics' | 'topic' | 'untilPartitions'>;
  readonly views: Pick<ViewQuery, 'projections'>;
  readonly time: { readonly clock: Clock; readonly scheduler: Scheduler };
}

/** Finds views by name, in the log's topics and in the hosts' descriptions. An unknown name is looked up again each time. */
export class ViewDirectory {
  protected readonly descriptions: ViewDescriptions;
  /** A view keeps its object for as long as its description and its topic do, because barriers are cached by that object. */
  private readonly readables = new WeakMap<ProjectionDescription, ReadableView & { readonly source: LogTopic }>();

  constructor(
    private readonly parts: ViewDirectoryParts,
    /** Selects the topics that are treated as nonexistent. */
    protected readonly isHidden: (name: string) => boolean = isReservedName,
  ) {
    this.descriptions = ViewDescriptions.of(parts.views);
  }

  /** Returns the topic as last known, or null if the name is unknown. */
  known(name: string): LogTopic | null {
    return this.isHidden(name) ? null : (this.parts.log.topics.find((topic) => topic.name === name) ?? null);
  }

  /** @throws (rejects) TidelineError `unknown-topic` */
  async topic(name: string): Promise<LogTopic> {
    try {
      return await this.find(name);
    } catch (error) {
      const projection = isTidelineError(error, 'unknown-topic') ? await this.computed(name) : null;
      if (projection === null) throw error;
      const message = `${name} is a view and has no log: it is computed from topic ${projection.topic.name}`;
      throw new TidelineError('unknown-topic', message, { details: { topic: projection.topic.name } });
    }
  }

  private async find(name: string): Promise<LogTopic> {
    if (this.isHidden(name)) throw new TidelineError('unknown-topic', `topic ${name} belongs to the system`);
    return this.known(name) ?? (await this.parts.log.topic(name));
  }

  /** The topic whose map view has this name. @throws (rejects) TidelineError `unknown-view` · `method-not-allowed` */
  async view(name: string): Promise<LogTopic> {
    let topic: LogTopic;
    try {
      topic = await this.find(name);
    } catch (error) {
      if (!isTidelineError(error, 'unknown-topic')) throw error;
      const projection = await this.computed(name);
      if (projection === null) throw this.noView(name, `no view is named ${name}`);
      const message = `view ${name} takes no writes: it is computed from topic ${projection.topic.name}`;
      throw new TidelineError('method-not-allowed', message, { details: { topic: projection.topic.name } });
    }
    if (topic.view.kind === 'none') throw this.noView(name, `topic ${name} has no view`);
    return topic;
  }

  protected noView(name: string, message: string): TidelineError {
    const hint = this.described(viewOfStream(name)) ? `; the stream ${name} is the view ${viewOfStream(name)}` : '';
    return new TidelineError('unknown-view', message + hint, { details: { view: name } });
  }

  /** Returns a view of any kind as last known, or null. */
  knownView(name: string): ReadableView | null {
    const topic = this.known(name);
    if (topic !== null && topic.view.kind !== 'none') return { view: name, topic };
    const description = this.described(name);
    const source = description === undefined ? null : this.known(description.topic);
    return source === null ? null : this.readableOf(description!, source);
  }

  /** Finds a view for a read that runs within `following`. @throws (rejects) TidelineError `unknown-view` */
  async readable(name: string): Promise<ReadableView> {
    return this.knownView(name) ?? this.current(name);
  }

  /** Finds a view for a call that states no placement, and so asks the hosts again. @throws (rejects) TidelineError `unknown-view` */
  async current(name: string): Promise<ReadableView> {
    const known = this.known(name);
    const computed = known === null || known.view.kind === 'none' ? await this.computed(name) : null;
    return computed ?? { view: name, topic: await this.view(name) };
  }

  private described(name: string): ProjectionDescription | undefined {
    const description = this.descriptions.get(name);
    return description === undefined || ownerOfPartials(name) !== null ? undefined : description;
  }

  /** Asks the hosts for a projection or derived view of this name. */
  private async computed(name: string): Promise<ReadableView | null> {
    if (this.isHidden(name)) return null;
    await this.descriptions.refresh();
    const description = this.described(name);
    return description === undefined ? null : this.readableOf(description, await this.firstTopicOf(description));
  }

  private async firstTopicOf({ view, topic, derived, rejection }: ProjectionDescription): Promise<LogTopic> {
    try {
      return await this.find(topic);
    } catch (cause) {
      if (derived === undefined || !isTidelineError(cause, 'unknown-topic')) throw cause;
      throw new TidelineError('not-ready', `view ${view} is not hosted: ${rejection || cause.message}`, { cause });
    }
  }

  private readableOf(description: ProjectionDescription, source: LogTopic): ReadableView {
    let readable = this.readables.get(description);
    if (readable?.source !== source) {
      readable = {
        view: description.view,
        topic: { ...viewTopicOf(description, source), computedView: description.view },
        source,
      };
      this.readables.set(description, readable);
    }
    return readable;
  }

  /** Returns the topics whose writes change a view, as last known: its own, or those from which it is computed. */
  topicsBehind(name: string): LogTopic[] {
    const names = new Set([name]);
    for (const each of names) {
      const description = this.descriptions.get(each);
      for (const source of description ? sourcesOf(description) : []) names.add(source);
    }
    return [...names].flatMap((each) => this.known(each) ?? []);
  }

  /** Returns the view's lists of dead letters, whose numbers clients see as partitions. A derived view's events come before its rows. */
  async deadLetterPlaces(name: string): Promise<DeadLetterPlace[]> {
    const own = await this.current(name);
    const description = this.described(name);
    const inputs = own.topic.derived ? (description?.derived?.sources ?? []) : [];
    const events = inputs.filter(({ kind }) => kind === 'events');
    const hidden = await Promise.all(
      events.map(async ({ view, topic }) => ({
        view,
        topic: { ...(await this.find(topic)), computedView: view },
        sources: [topic],
      })),
    );
    const sources = description === undefined ? [own.topic.name] : sourcesOf(description);
    return [...hidden, { ...own, sources }].flatMap((each) =>
      partitionsOf(each.topic).map((partition) => ({ ...each, partition })),
    );
  }

  /**
   * Runs a read, which gets the time that is left. While a host refuses it, because the topic was split or the view has changed, the view
   * is looked up again and the read repeated.
   * @throws (rejects) the read's errors, disclosed by `mayRead` if it is given, and TidelineError `not-ready` at the deadline
   */
  following<T>(
    view: string,
    timeoutMs: number,
    read: (timeoutMs: number) => Promise<T>,
    mayRead?: MayRead,
  ): Promise<T> {
    const deadlineMs = this.parts.time.clock.monotonicMs() + timeoutMs;
    const routedBy = this.knownView(view);
    return read(timeoutMs).catch((error: unknown) =>
      this.readAgain({ view, deadlineMs, read }, routedBy, error).catch((last: unknown) => {
        throw mayRead ? disclosedError(last, mayRead) : last;
      }),
    );
  }

  private async readAgain<T>(
    { view, deadlineMs, read }: { view: string; deadlineMs: number; read: (timeoutMs: number) => Promise<T> },
    firstRoutedBy: ReadableView | null,
    firstError: unknown,
  ): Promise<T> {
    const { log, time } = this.parts;
    const leftMs = (): number => Math.max(0, Math.ceil(deadlineMs - time.clock.monotonicMs()));
    let [routedBy, error] = [firstRoutedBy, firstError];
    for (let attempt = 0; ; attempt++) {
      if (!this.wasMisrouted(routedBy, error)) throw error;
      const { topic } = await this.current(view);
      await log.untilPartitions?.(topic.name, newCountIn(error) || 0, leftMs());
      await pause(time.scheduler, Math.min(retryDelayMs(attempt, PAUSE), leftMs()));
      if (leftMs() === 0) {
        const message = `view ${view} is changing, and its hosts do not agree on its topic, partitions or version yet`;
        throw new TidelineError('not-ready', message, { cause: error });
      }
      routedBy = this.knownView(view);
      try {
        return await read(leftMs() || 1);
      } catch (thrown) {
        error = thrown;
      }
    }
  }

  private wasMisrouted(routedBy: ReadableView | null, error: unknown): boolean {
    const count = newCountIn(error);
    if (routedBy === null) return count !== null;
    const { placement, partitions } = routedBy.topic;
    // A map view changes only by a split. Without a higher count, its reader has misplaced the keys itself.
    if (placement === undefined) return count !== null && count > partitions;
    // Another read may have refreshed the directory while this one waited for its barrier.
    const now = this.knownView(routedBy.view)?.topic;
    return count !== null || now?.placement !== placement || now.partitions !== partitions;
  }
}

const viewTopicOf = ({ derived }: ProjectionDescription, topic: LogTopic): ViewTopic => {
  const { name, id, partitions, view } = topic;
  const placement = placementOf(id, derived !== undefined);
  if (derived === undefined) return { ...topic, placement };
  const hasOneSource = partitions === 1 && derived.sources.length === 1 && topic.external === undefined;
  return { name, id, view, partitions: derived.isPartitioned ? partitions : 1, placement, derived: { hasOneSource } };
};
