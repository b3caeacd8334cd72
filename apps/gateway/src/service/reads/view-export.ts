import { TidelineError, logTimeNow } from '#kernel';
import { SnapshotEntries } from '#maps';
import type { SnapshotInfo, ViewUpkeep } from '#views';
import { EXPORT_SECTION_BYTES, SNAPSHOT_PIECE_BYTES_MAX, ViewExportWriter, type ExportedEntry } from '#wire';
import type { User } from '../../access/user.js';
import type { Administration } from '../administration.js';
import type { GatewayTime } from '../gateway-options.js';
import type { TopicDirectory } from '../topic-directory.js';

/** Bytes that an entry takes in a section beyond its key and value. */
const ENTRY_OVERHEAD_BYTES = 16;

interface ViewExportParts {
  readonly administration: Administration;
  readonly topics: TopicDirectory;
  readonly time: GatewayTime;
}

/**
 * Exports all entries of a map view as one file (libs/wire view-export-v1.ts).
 * It takes a new snapshot of each partition and reads it piece by piece, at the reader's pace.
 */
export const exportView = async (
  services: ViewExportParts,
  user: User,
  view: string,
): Promise<AsyncGenerator<Buffer, void, undefined>> => {
  const upkeep = await services.administration.upkeep(user, view, 'read');
  const { topic } = await services.topics.readable(view);
  if (topic.name !== view) {
    throw new TidelineError('bad-request', `view ${view} cannot be exported: it is computed from topic ${topic.name}`);
  }
  const snapshots = await upkeep.createSnapshots({ view, partition: null });
  return pieces({ services, upkeep, topicId: topic.id, snapshots });
};

interface Export {
  readonly services: ViewExportParts;
  readonly upkeep: ViewUpkeep;
  readonly topicId: string;
  readonly snapshots: readonly SnapshotInfo[];
}

async function* pieces({ services, upkeep, topicId, snapshots }: Export): AsyncGenerator<Buffer, void, undefined> {
  const writer = new ViewExportWriter();
  yield writer.head({
    createdAt: logTimeNow(services.time.clock),
    clusterId: topicId,
    view: snapshots[0].view,
    entries: snapshots.reduce((sum, { entries }) => sum + entries, 0),
    partitions: snapshots.map(({ partition, offset, logTime }) => ({ partition, offset, logTime })),
  });
  for (const info of snapshots) {
    const part = { topicId, view: info.view, partition: info.partition };
    const ready: Buffer[] = [];
    const source = new SnapshotEntries((entries) => ready.push(...sectionsOf(writer, entries)));
    for (let position = 0; position < info.bytes; position += SNAPSHOT_PIECE_BYTES_MAX) {
      const length = Math.min(SNAPSHOT_PIECE_BYTES_MAX, info.bytes - position);
      const { bytes } = await upkeep.piece({ ...part, offset: info.offset, position, length });
      if (bytes.length !== length) throw new TidelineError('storage-damaged', 'a snapshot is shorter than it was');
      source.push(bytes);
      yield* ready.splice(0);
    }
    source.finish();
    yield* ready;
  }
  yield writer.end();
}

/** Encodes the entries at once, so that they need not be kept. */
function* sectionsOf(writer: ViewExportWriter, entries: readonly ExportedEntry[]): Generator<Buffer, void, undefined> {
  for (let from = 0; from < entries.length;) {
    let to = from;
    for (let bytes = 0; to < entries.length && bytes < EXPORT_SECTION_BYTES; to++) {
      bytes += entries[to].key.length + entries[to].value.length + ENTRY_OVERHEAD_BYTES;
    }
    yield writer.entries(entries.slice(from, to));
    from = to;
  }
}
