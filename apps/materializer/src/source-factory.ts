import { ConcurrencyLimit, asPartitionId, birthOf } from '#kernel';
import { StreamDefinition } from '#views';
import type { HostedViews } from './partition/hosted-views.js';
import { Expiry } from './maintenance/expiry.js';
import type { HostedPartition, PartitionHost } from './partition/hosted-partition.js';
import type { HostedView } from './partition/hosted-view.js';
import { replayOptionsOf, type ReplayParts } from './partition/starting/replay.js';
import { StartSources, type StartSourcesOptions } from './partition/starting/start-sources.js';
import { ExternalBeginning } from './projections/external-beginning.js';
import type { HeldVersions } from './projections/held-versions.js';
import { StateMigration } from './projections/state-migration.js';
import { VersionBeginning } from './projections/version-beginning.js';
import { Inheritance } from './split/inheritance.js';
import { StreamBeginning } from './streams/stream-beginning.js';
import type { HostedStreams } from './streams/hosted-streams.js';

interface SourceFactoryOptions extends Pick<StartSourcesOptions, 'store' | 'peers'> {
  readonly views: HostedViews;
  readonly streams: HostedStreams;
  readonly held: HeldVersions;
}

type Serving = Pick<StartSourcesOptions, 'mapOptions' | 'report'>;

/** Puts together the sources from which a partition of a view is built: snapshots, the log, a parent, and an earlier version. */
export class SourceFactory implements ReplayParts {
  /** Snapshots are loaded one after the other. */
  private readonly loads = new ConcurrencyLimit(1);
  private readonly migrations = new ConcurrencyLimit(1);

  constructor(private readonly options: SourceFactoryOptions) {}

  /** `served` is null for a view that serves nothing. */
  of(view: HostedView, partition: number, host: PartitionHost, served: Serving | null): StartSources {
    const { store, peers, views, held, streams } = this.options;
    const { topic, topicId, name, external, definition } = view;
    const { mapOptions, report } = served ?? { mapOptions: replayOptionsOf(view), report: () => undefined };
    const birth = birthOf(view.layout, partition);
    const inheritance =
      birth && new Inheritance(view, partition, birth, { host, views, replays: this }, served !== null);
    // A replay may be a part of a migration that has the turn.
    const turns = served === null ? new ConcurrencyLimit(1) : this.migrations;
    const parts = { host, view, partition, mapOptions };
    const migration = definition?.migration ? new StateMigration({ ...parts, replays: this, turns }) : null;
    const beginning = { ...parts, views, held, migration };
    const version =
      definition instanceof StreamDefinition
        ? new StreamBeginning({ ...beginning, replays: this, streams })
        : definition && (external === null ? new VersionBeginning(beginning) : new ExternalBeginning(beginning));
    const source = { topicId, view: name, partition: asPartitionId(partition) };
    const { loads } = this;
    return new StartSources({
      ...host,
      topic,
      external,
      source,
      mapOptions,
      store,
      peers,
      loads,
      report,
      inheritance,
      version,
    });
  }

  unserved(view: HostedView, partition: number, host: PartitionHost): StartSources {
    return this.of(view, partition, host, null);
  }

  equip(hosted: HostedPartition, host: PartitionHost): void {
    new Expiry(host).follow(hosted);
    this.options.streams.follow(hosted, null);
  }
}
