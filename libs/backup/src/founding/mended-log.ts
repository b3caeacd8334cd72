import { asOffset, type Offset } from '#kernel';
import { LogState, decodeCheckpoint, encodeCheckpoint, type OfflineLog } from '#replica';
import { LogRemains, groupDirectoryName, type CopyFolder } from '#storage';
import { batchLastOffset, type OffsetRange } from '#wire';
import { LogMender, trimmedBaseOf, type MendedPartition } from '../format/log-mender.js';
import type { Site } from './found-cluster.js';

/** The part of a mended log that is written. */
export interface WrittenPart {
  readonly lastOffset: Offset;
  /** The log counts as trimmed up to the batch with this offset; 0 keeps its start. */
  readonly trimmedUpTo: number;
}

/** The log that the intact batches of a copy's folder give. It can be read once, by `survey` or by `writeTo`. */
export class MendedLog {
  private readonly remains: LogRemains;
  private readonly mender: LogMender;
  /** The encoded state before the first batch. */
  private readonly base: Buffer;
  readonly baseOffset: Offset;

  constructor({ fs, dataDir }: Site, copy: CopyFolder, place: MendedPartition) {
    this.remains = new LogRemains(fs, `${dataDir}/${groupDirectoryName(copy.group, copy.name)}`, copy.group);
    const { state, isKnown } = baseStateOf(this.remains, copy);
    this.base = Buffer.concat(state.encode());
    this.baseOffset = state.lastOffset;
    this.mender = new LogMender(place, state, isKnown);
  }

  /** Reads the whole log. `intactEnd` is the last offset of its last intact batch, or its base. */
  survey(): { readonly state: LogState; readonly lost: OffsetRange[]; readonly intactEnd: Offset } {
    const { mender, remains } = this;
    for (const batches of remains.segmentsAfter(this.baseOffset)) for (const batch of batches) mender.take(batch);
    const intactEnd = mender.state.lastOffset;
    mender.fillUpTo(remains.knownEnd);
    return { state: mender.state, lost: mender.lost, intactEnd };
  }

  /** Writes the log into an empty one. */
  async writeTo(log: OfflineLog, { lastOffset, trimmedUpTo }: WrittenPart): Promise<void> {
    const base = LogState.decode(this.base);
    if (base.lastOffset > 0 && base.lastOffset >= trimmedUpTo)
      await log.install(Buffer.concat(encodeCheckpoint([this.base], null)));
    for (const run of this.runs()) {
      const batches = run.filter((batch) => batchLastOffset(batch) <= lastOffset);
      while (base.lastOffset < trimmedUpTo && batches.length > 0) {
        base.apply(batches.shift()!);
        if (base.lastOffset >= trimmedUpTo) await log.install(trimmedBaseOf(base));
      }
      await log.append(batches);
    }
  }

  private *runs(): Generator<Buffer[]> {
    const { mender, remains } = this;
    for (const batches of remains.segmentsAfter(this.baseOffset)) yield batches.flatMap((batch) => mender.take(batch));
    yield mender.fillUpTo(remains.knownEnd);
  }
}

/** Only a checkpoint has the sessions and transactions at the start of a trimmed log. Without one, the log goes on without them. */
const baseStateOf = (
  { base, checkpoints }: LogRemains,
  { name }: CopyFolder,
): { state: LogState; isKnown: boolean } => {
  if (base?.baseOffset !== 0) {
    for (const { bytes } of checkpoints) {
      const state = LogState.decode(decodeCheckpoint(bytes).base);
      if (state.lastOffset >= (base?.baseOffset ?? 0)) return { state, isKnown: true };
    }
  }
  const state = LogState.initial([name]);
  if (base === null || base.baseOffset === 0) return { state, isKnown: true };
  state.lastOffset = base.baseOffset;
  state.lastTerm = base.baseTerm;
  state.logTime = base.baseLogTime;
  state.recordsEnd = asOffset(base.baseOffset + 1);
  return { state, isKnown: false };
};
