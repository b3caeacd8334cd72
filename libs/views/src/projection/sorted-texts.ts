const BLOCK_ITEMS_MAX = 512;

const bits = Buffer.alloc(8);
export const SORTABLE_NUMBER_CHARS = 16;

/** Returns 16 hex digits that sort as the numbers do. */
export const sortableNumber = (value: number): string => {
  // Adding 0 turns −0 into 0.
  bits.writeDoubleBE(value + 0);
  if (value >= 0) bits[0] ^= 0x80;
  else for (let i = 0; i < bits.length; i++) bits[i] ^= 0xff;
  return bits.toString('hex');
};

/** Returns the number whose `sortableNumber` the text begins with. */
export const numberOfSortable = (text: string): number => {
  bits.write(text.slice(0, SORTABLE_NUMBER_CHARS), 'hex');
  if (bits[0] >= 0x80) bits[0] ^= 0x80;
  else for (let i = 0; i < bits.length; i++) bits[i] ^= 0xff;
  return bits.readDoubleBE();
};

/** A set of strings, sorted by UTF-16 unit. They are kept in blocks, which are in order and never empty. */
export class SortedTexts {
  private readonly blocks: string[][] = [];

  get first(): string | undefined {
    return this.blocks[0]?.[0];
  }

  get last(): string | undefined {
    return this.blocks.at(-1)?.at(-1);
  }

  add(text: string): void {
    const { blocks } = this;
    if (blocks.length === 0) {
      blocks.push([text]);
      return;
    }
    const number = this.blockOf(text);
    const block = blocks[number];
    const at = lowerBound(block, text);
    if (block[at] === text) return;
    block.splice(at, 0, text);
    if (block.length <= BLOCK_ITEMS_MAX) return;
    blocks.splice(
      number + 1,
      0,
      block.splice(number === blocks.length - 1 && at === block.length - 1 ? at : block.length >>> 1),
    );
  }

  remove(text: string): void {
    if (this.blocks.length === 0) return;
    const number = this.blockOf(text);
    const block = this.blocks[number];
    const at = lowerBound(block, text);
    if (block[at] !== text) return;
    block.splice(at, 1);
    if (block.length === 0) this.blocks.splice(number, 1);
  }

  /** Visits texts from the first that is not below `from` on, until `visit` returns false. */
  walk(from: string, visit: (text: string) => boolean): void {
    if (this.blocks.length === 0) return;
    let number = this.blockOf(from);
    let at = lowerBound(this.blocks[number], from);
    for (; number < this.blocks.length; number++, at = 0) {
      const block = this.blocks[number];
      for (; at < block.length; at++) if (!visit(block[at])) return;
    }
  }

  /** Visits the texts below `before`, descending, until `visit` returns false. */
  walkDown(before: string, visit: (text: string) => boolean): void {
    for (let number = this.blocks.length === 0 ? -1 : this.blockOf(before); number >= 0; number--) {
      const block = this.blocks[number];
      for (let at = lowerBound(block, before) - 1; at >= 0; at--) if (!visit(block[at])) return;
    }
  }

  /** The last block that begins at or below the text, or the first. */
  private blockOf(text: string): number {
    let low = 0;
    let high = this.blocks.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.blocks[middle][0] <= text) low = middle + 1;
      else high = middle;
    }
    return Math.max(0, low - 1);
  }
}

const lowerBound = (block: readonly string[], text: string): number => {
  let low = 0;
  let high = block.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (block[middle] < text) low = middle + 1;
    else high = middle;
  }
  return low;
};
