import { asOffset, type GroupId, type Offset } from '#kernel';
import { batchFirstOffset, batchLastOffset } from '#wire';
import type { FileSystem } from '../disk/file-system.js';
import { FRAME_HEADER_BYTES, parseSegmentFileName, segmentFileName } from '../segment/format.js';
import { scanSegment } from '../segment/scan.js';
import { listCheckpointsSync, readCheckpointSync } from './checkpoint-file.js';
import type { Checkpoint } from './partition-log.js';
import { readStateSync, type StateRecord } from './state-file.js';

/**
 * The intact parts of a log's folder, which may be too damaged to be opened. Nothing is written. A failed read throws Node's error, because
 * it is no proof of damage.
 */
export class LogRemains {
  /** The intact checkpoints, newest first. */
  readonly checkpoints: readonly Checkpoint[];
  /** The offset up to which the log is known to have reached. */
  readonly knownEnd: Offset;
  /** Null if the state file is missing or damaged. */
  private readonly state: StateRecord | null;

  constructor(
    private readonly fs: FileSystem,
    private readonly directory: string,
    private readonly group: GroupId,
  ) {
    this.state = readStateSync(fs, directory, group);
    const offsets = listCheckpointsSync(fs, directory);
    this.checkpoints = offsets
      .map((offset) => readCheckpointSync(fs, directory, group, offset))
      .filter((checkpoint) => typeof checkpoint !== 'string');
    this.knownEnd = asOffset(Math.max(this.state?.durable ?? 0, ...offsets));
  }

  /** The last offset that was trimmed, with its term and log time. It is null if the state file is missing or damaged. */
  get base(): Pick<StateRecord, 'baseOffset' | 'baseTerm' | 'baseLogTime'> | null {
    return this.state;
  }

  /** Yields the intact batches of each segment that begin after an offset. They ascend, and have gaps where the log is damaged. */
  *segmentsAfter(offset: Offset): Generator<Buffer[]> {
    const { fs, directory, group, state } = this;
    const cutAfter = state?.truncateAfter ?? Infinity;
    let last = offset;
    for (const base of fs.readdirSync(directory).map(parseSegmentFileName)) {
      if (base === null) continue;
      const found: Buffer[] = [];
      const file = fs.openSync(`${directory}/${segmentFileName(base)}`, { readOnly: true });
      try {
        const { incarnation } = scanSegment(file, {
          group,
          base,
          visit: ({ bytes, batchAt, position, end }) =>
            void found.push(bytes.subarray(batchAt, batchAt + end - position - FRAME_HEADER_BYTES)),
        });
        // A snapshot from another replica has replaced such a segment.
        if (incarnation < (state?.minIncarnation ?? 0)) continue;
      } finally {
        file.closeSync();
      }
      const batches = found.filter((batch) => batchFirstOffset(batch) > last && batchLastOffset(batch) <= cutAfter);
      if (batches.length === 0) continue;
      last = batchLastOffset(batches.at(-1)!);
      yield batches;
    }
  }
}
