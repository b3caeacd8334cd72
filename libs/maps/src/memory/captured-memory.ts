import type { Arena, ArenaChunk } from './arena.js';
import { memoryBytesOf, type Block } from './blocked-value.js';

/**
 * The chunks and blocks of one slot that snapshots have captured. They stay in memory until the snapshots have written the slot, even if
 * the slot no longer needs them. Whatever the slot allocates after the capture is in no snapshot, so a snapshot keeps at most one copy.
 */
export class CapturedMemory {
  /** Bytes of the chunks and blocks that only snapshots still need. */
  keptBytes = 0;
  private readonly chunks = new Set<ArenaChunk>();
  private readonly keptChunks: ArenaChunk[] = [];
  /** The captured blocks that are still part of a value of the slot. */
  private readonly liveBlocks = new Set<Block>();

  add(chunks: readonly ArenaChunk[], values: readonly { readonly blocks: readonly Block[] }[]): void {
    for (const chunk of chunks) this.chunks.add(chunk);
    for (const { blocks } of values) for (const block of blocks) this.liveBlocks.add(block);
  }

  has(chunk: ArenaChunk): boolean {
    return this.chunks.has(chunk);
  }

  /** Takes over a captured chunk that the slot has given up. */
  keep(chunk: ArenaChunk): void {
    this.keptChunks.push(chunk);
    this.keptBytes += chunk.length;
  }

  /** Counts the captured blocks that a value loses in a change. Most changes are in one place, so the equal ends are skipped first. */
  replaceBlocks(before: readonly Block[], after: readonly Block[]): void {
    const shorter = Math.min(before.length, after.length);
    let [head, tail] = [0, 0];
    while (head < shorter && before[head] === after[head]) head++;
    while (head + tail < shorter && before[before.length - 1 - tail] === after[after.length - 1 - tail]) tail++;
    const staying = new Set(after.slice(head, after.length - tail));
    for (const block of before.slice(head, before.length - tail))
      if (!staying.has(block) && this.liveBlocks.delete(block)) this.keptBytes += memoryBytesOf(block);
  }

  /** Frees the kept chunks, when the last snapshot is done with the slot. */
  release(arena: Arena): void {
    for (const chunk of this.keptChunks) arena.free(chunk);
  }
}
