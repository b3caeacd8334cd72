import { TidelineError, asOffset, type ByteReader, type ByteWriter, type Offset } from '#kernel';
import { OffsetSet, type OffsetBlocks, type OffsetRange } from '#wire';

/** Blocks of rejected offsets in one section of a snapshot. */
const SECTION_BLOCKS = 128;

/**
 * What a map view has decided about conditions, for all other readers of its log. The rejected offsets are those of conditional puts and
 * deletes that had no effect, of transactions whose guard failed, and of long transactions that were cut off.
 */
export class OutcomeRecord {
  readonly rejected = new OffsetSet();
  /** For each projection that began under the old rule, the offset at which its rule changes (outcome-rule.ts). */
  readonly ruleChanges = new Map<string, Offset>();
  /** The view began at a snapshot of version 2 with this offset, which has no outcomes; 0: none is unknown. */
  unknownThrough: Offset = asOffset(0);
  /** True until the host has tried to learn the unknown outcomes from the log. */
  isLearning = false;
  /** The offset of the first known record with a condition; 0: none. */
  firstCondition: Offset = asOffset(0);
  /** Outcomes before this offset were dropped, because no replica has their records any more. */
  private keptFrom: Offset = asOffset(0);

  sawCondition(offset: Offset): void {
    if (this.firstCondition === 0 || offset < this.firstCondition) this.firstCondition = offset;
  }

  /** @throws TidelineError `offset-out-of-range` · `not-ready` while the outcomes are being learned */
  of(range: OffsetRange): { readonly rejected: OffsetBlocks; readonly unknownThrough: Offset } {
    const { keptFrom: logStartOffset, unknownThrough } = this;
    if (range.from < logStartOffset)
      throw new TidelineError('offset-out-of-range', `the log begins at offset ${logStartOffset}`, {
        details: { logStartOffset },
      });
    if (range.from <= unknownThrough && this.isLearning)
      throw new TidelineError('not-ready', 'the view is replaying its log once, to learn which writes were rejected');
    return { rejected: this.rejected.copyOf(range), unknownThrough };
  }

  /** Takes over the outcomes of a view that has replayed the log at least up to `unknownThrough`. */
  learnFrom({ rejected, firstCondition }: OutcomeRecord): void {
    this.rejected.addBlocks(rejected.copy());
    if (firstCondition > 0) this.sawCondition(firstCondition);
    this.unknownThrough = asOffset(0);
    this.isLearning = false;
  }

  dropBelow(logStartOffset: Offset): void {
    if (this.rejected.dropBelow(logStartOffset)) this.keptFrom = asOffset(Math.max(this.keptFrom, logStartOffset));
  }

  /** Returns the bodies of its sections in a snapshot (snapshot-v3.ts). */
  freeze(): ((out: ByteWriter) => void)[] {
    const { unknownThrough, isLearning, firstCondition, keptFrom } = this;
    const changes = [...this.ruleChanges];
    const blocks = this.rejected.copy();
    const sections = Math.max(1, Math.ceil(blocks.length / SECTION_BLOCKS));
    return Array.from({ length: sections }, (_, i) => (out) => {
      out.u64(unknownThrough).bool(isLearning).u64(firstCondition).u64(keptFrom).varint(changes.length);
      for (const [projection, offset] of changes) out.string(projection).u64(offset);
      for (const { first, bits } of blocks.slice(i * SECTION_BLOCKS, (i + 1) * SECTION_BLOCKS))
        out.u64(first).lengthPrefixed(bits);
    });
  }

  read(reader: ByteReader): void {
    this.unknownThrough = reader.offset();
    this.isLearning = reader.bool();
    this.firstCondition = reader.offset();
    this.keptFrom = reader.offset();
    for (let left = reader.varint(); left > 0; left--) this.ruleChanges.set(reader.string(), reader.offset());
    while (reader.remaining > 0) this.rejected.addBlocks([{ first: reader.offset(), bits: reader.lengthPrefixed() }]);
  }
}
