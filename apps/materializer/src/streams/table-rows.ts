import type { CommandLog } from '#command-log';
import { TidelineError, partitionOf, toTidelineError, type Clock, type Scheduler } from '#kernel';
import { consumedValueOf } from '#maps';
import { KeyPlaces, LINEARIZABLE, ReadPoints, ViewDirectory, isScattered, type ReadableView } from '#view-reads';
import type { ViewQuery, WantedRows } from '#views';
import { readAllFound, viewServiceV1, type IntakeDrainRequest } from '#wire';
import type { SourceHosts } from '../derived/source-hosts.js';

const TIMEOUT_MS = 5_000;
/** The time after which another host is asked. */
const HOST_MS = 2_000;
const ANSWER_BYTES_MAX = 4 * 1024 * 1024;

export interface TableRowsParts {
  readonly log: CommandLog;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/** Reads the rows that streams look up, from any view and on any host. A read has every write that was acknowledged before it began. */
export class TableRows {
  private readonly directory: ViewDirectory;
  private readonly points: ReadPoints;
  private readonly places: KeyPlaces;

  constructor(
    time: TableRowsParts,
    private readonly here: ViewQuery,
    private readonly hosts: SourceHosts,
  ) {
    const views = {
      projections: () => here.projections(),
      keyPlaces: here.keyPlaces!.bind(here),
      drainIntake: (request: IntakeDrainRequest) => here.drainIntake!(request),
      nextExpiry: (request: Parameters<ViewQuery['nextExpiry']>[0]) =>
        hosts.askNearest({ topic: request.view, partition: request.partition }, viewServiceV1.nextExpiry, request, () =>
          here.nextExpiry(request),
        ),
    };
    const parts = { log: time.log, views, time, limits: { readTimeoutMs: TIMEOUT_MS } };
    this.directory = new ViewDirectory(parts);
    this.points = new ReadPoints(parts);
    this.places = new KeyPlaces(parts, this.points);
  }

  /** Returns the text of each key's row, or null. @throws (rejects) TidelineError, with the view's name */
  async read({ view, versionMin, keys }: WantedRows): Promise<(string | null)[]> {
    const { directory, points } = this;
    const deadlineMs = points.deadlineMs(undefined);
    try {
      return await directory.following(view, TIMEOUT_MS, async () => {
        const readable = await directory.readable(view);
        const { topic } = readable;
        const placeOf = isScattered(topic)
          ? await this.places.in(view, topic, LINEARIZABLE, deadlineMs)
          : (key: Buffer): number => partitionOf(key, topic.partitions);
        const partitions = keys.map(placeOf);
        const rows = new Map<Buffer, string | null>();
        const reads = [...new Set(partitions)].map((partition) => {
          const own = keys.filter((_, i) => partitions[i] === partition);
          return this.readInto(rows, readable, { partition, versionMin, keys: own, deadlineMs });
        });
        await Promise.all(reads);
        return keys.map((key) => rows.get(key)!);
      });
    } catch (thrown) {
      const { code, message, details } = toTidelineError(thrown);
      throw new TidelineError(code, `the lookup cannot read view ${view}: ${message}`, { cause: thrown, details });
    }
  }

  private async readInto(
    rows: Map<Buffer, string | null>,
    { view, topic }: ReadableView,
    asked: Omit<WantedRows, 'view'> & { readonly partition: number; readonly deadlineMs: number },
  ): Promise<void> {
    const { partition, versionMin, deadlineMs } = asked;
    const at = await this.points.pointFor(topic, partition, LINEARIZABLE, deadlineMs);
    // A host answers for as many keys as fit into one answer.
    for (let { keys } = asked; keys.length > 0; keys = keys.filter((key) => !rows.has(key))) {
      const request = { view, partition, versionMin, at, keys, bytesMax: ANSWER_BYTES_MAX, timeoutMs: HOST_MS };
      const { found } = await this.hosts.askNearest(
        { topic: topic.name, partition },
        viewServiceV1.getMany,
        request,
        () => this.here.getMany(request),
      );
      for (const [i, entry] of readAllFound(found, keys.length).entries())
        if (entry !== undefined) rows.set(keys[i], entry && consumedValueOf(entry).value.toString());
    }
  }
}
