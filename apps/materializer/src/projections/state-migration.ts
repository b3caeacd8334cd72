import { LEVEL_OF, THIS_PROGRAM, asOffset, repeatWithin, toTidelineError, type ConcurrencyLimit } from '#kernel';
import { MapView, ViewState, type MapViewOptions } from '#maps';
import {
  isLasting,
  lastingRefusal,
  migrateStates,
  noteStart,
  projectionMapOptions,
  startOf,
  versionRejection,
  type ProjectionDefinition,
  type Reshape,
  type StateForms,
  type VersionStart,
} from '#views';
import { REPLACED, type PartitionHost } from '../partition/hosted-partition.js';
import type { HostedView } from '../partition/hosted-view.js';
import { Replay, silently, type ReplayParts } from '../partition/starting/replay.js';
import type { StartRequest } from '../partition/starting/start-sources.js';
import type { LocatedStart } from '../partition/starting/start-records.js';

/** The note that says which code has made a map's states. */
const CODE_NOTE = 'code';

export interface StateMigrationOptions {
  readonly host: PartitionHost;
  /** The new version. */
  readonly view: HostedView;
  readonly partition: number;
  readonly mapOptions: MapViewOptions;
  readonly replays: ReplayParts;
  /** Lets one partition migrate at a time, because that takes a second copy of its old states. */
  readonly turns: ConcurrencyLimit;
}

/**
 * Makes the first states of a version that has `migrate`. The earlier version is replayed from a snapshot up to the start record, beside
 * the view that serves it. So the result depends only on the log, and an interrupted migration leaves nothing behind.
 */
export class StateMigration {
  private readonly definition: ProjectionDefinition;
  private readonly from: ProjectionDefinition;

  constructor(private readonly options: StateMigrationOptions) {
    this.definition = options.view.definition!;
    this.from = this.definition.migration!.from;
  }

  private replay(from = this.from): Replay {
    const { host, view, partition, replays } = this.options;
    const settings = { ...view.settings, ...projectionMapOptions(from) };
    const earlier = { ...view, name: from.id, definition: from, settings, starts: new Map(), shares: new Map() };
    return new Replay(earlier, partition, host, replays);
  }

  /** Makes sure that the earlier version can be built, so that a start record is not appended in vain. @throws (rejects) TidelineError */
  async prepare(request: StartRequest): Promise<void> {
    const { definition, from } = this;
    await this.options.turns
      .take(async () => request.cancelled || this.replay().sources.best({}, silently(request)))
      .catch((thrown: unknown) => {
        const error = toTidelineError(thrown);
        if (!isLasting(error)) throw error;
        throw lastingRefusal(
          `view ${definition.id} cannot migrate without the states of version ${from.version}: ${error.message}`,
        );
      });
  }

  /** Returns the new version's view at its start. Returns null if the earlier version cannot be replayed up to there. */
  at(start: LocatedStart, request: StartRequest): Promise<MapView | null> {
    return this.options.turns.take(async () => {
      const old = request.cancelled ? null : await this.earlierAt(start, request);
      return old && migratedView({ ...this.options, fromVersion: this.from.version, old, start }, request);
    });
  }

  /** Returns the new version's view with the states of the earlier one's best snapshot, and with what that knows of an external log. */
  latest(request: StartRequest): Promise<MapView | null> {
    return this.options.turns.take(async () => {
      const { view: old } = (await this.replay().sources.best({}, silently(request))) ?? {};
      return old === undefined ? null : this.copyOf(old, request);
    });
  }

  private async copyOf(old: MapView, request: StartRequest): Promise<MapView | null> {
    const view = await migratedView(
      { ...this.options, fromVersion: this.from.version, old, start: startOf(old) },
      request,
    );
    for (const [name, note] of old.notes) if (name !== CODE_NOTE) view?.notes.set(name, note);
    return view;
  }

  private async earlierAt({ firstOffset }: LocatedStart, request: StartRequest): Promise<MapView | null> {
    const replay = this.replay();
    const start = await replay.sources.best({ below: firstOffset }, silently(request)).catch((error: unknown) => {
      if (isLasting(toTidelineError(error))) return null;
      throw error;
    });
    if (start === null) return null;
    const end = asOffset(firstOffset - 1);
    let hosted = await replay.until(end, start.view, request);
    hosted.close(REPLACED);
    // New code that keeps the states may be the correction of a halt. It goes on at that event, which is the same on every host.
    if (hosted.haltedError !== null && this.definition.migration!.keepsStates === true) {
      const halted = await this.copyOf(hosted.view, request);
      if (halted === null) return null;
      hosted = await this.replay(this.definition.standInFor(this.from.version)).until(end, halted, request);
      hosted.close(REPLACED);
    }
    const { haltedError } = hosted;
    if (haltedError !== null)
      throw versionRejection(`version ${this.definition.version} cannot migrate, because ${haltedError.message}`);
    return hosted.view;
  }
}

export interface CarriedOver extends Pick<StateMigrationOptions, 'host' | 'view' | 'partition' | 'mapOptions'> {
  readonly fromVersion: number;
  /** The earlier version's view at the start of the new one. */
  readonly old: MapView;
  readonly start: Omit<VersionStart, 'since'>;
  /** See `migrateStates`. */
  readonly reshape?: Reshape | undefined;
  readonly forms?: StateForms;
}

/** Returns the new version's view with the states of `old`, or null if the request is cancelled. @throws (rejects) a `versionRejection` */
export const migratedView = async (carried: CarriedOver, request: StartRequest): Promise<MapView | null> => {
  const { host, mapOptions, partition, fromVersion, old, start, reshape, forms } = carried;
  const definition = carried.view.definition!;
  const state = new ViewState({ ...mapOptions, partitions: old.partitions });
  state.isSplit = old.isSplit;
  const view = new MapView(mapOptions, state);
  const { level } = host.cluster?.describe() ?? THIS_PROGRAM;
  const steps = migrateStates(definition, old, view, { isLenient: level < LEVEL_OF.boundary, reshape, forms });
  let step = steps.next();
  while (step.done !== true) {
    repeatWithin(await host.share.next(), () => (step = steps.next()).done !== true);
    if (request.cancelled) return null;
  }
  if (step.value !== null)
    throw versionRejection(
      `version ${definition.version} cannot migrate a state of version ${fromVersion} in partition ${partition}, ${step.value}`,
    );
  noteStart(view, { ...start, since: startOf(old).since });
  return view;
};
