import { deserialize, serialize } from 'node:v8';
import { assert } from '#kernel';

/*
 * The state of a view or of its indexes at one moment, as a list of *frames* for a cache file. Each part of the state has two methods that
 * mirror each other: `freeze` notes its frames, and `restore` reads them in the same order. Only the release that has written the frames
 * reads them, so they need no lasting format.
 */

/** The values in one frame of a list. */
const FRAME_VALUES = 2048;
/** An estimate of the heap that a copied value takes while it waits for its frame. */
const VALUE_BYTES = 16;

/** Work that gets the next frame at each `yield`. A frame is valid only until the next `yield`. */
export type Loading<Result = void> = Generator<void, Result, Buffer>;

/** The state has a part that would not come back as it is. The message completes "it is not stored, because …". */
export class Unstorable extends Error {}

/** The pages or tables that their owner shares with a frozen state, until that has written them. */
export class SharedParts<Part extends object> {
  private readonly unwritten: Set<Part>;

  constructor(
    parts: readonly Part[],
    private readonly state: FrozenState,
    private readonly bytesOf: (part: Part) => number,
  ) {
    this.unwritten = new Set(parts);
  }

  /** Returns true if the owner must change a copy of the part, and leave the part itself to the frozen state. */
  giveUp(part: Part): boolean {
    if (this.unwritten.size === 0 || !this.unwritten.delete(part)) return false;
    this.state.bufferBytes += this.bytesOf(part);
    return true;
  }

  written(part: Part): void {
    if (!this.unwritten.delete(part)) this.state.bufferBytes -= this.bytesOf(part);
  }

  release(): void {
    this.unwritten.clear();
  }
}

/** Values are copied at once. Pages, tables and entries are copied only if they change before they are written. */
export class FrozenState {
  /** The memory that only this state still needs, outside the heap and on it. */
  bufferBytes = 0;
  heapBytes = 0;
  private pieces: (Iterable<Buffer> | null)[] = [];
  private readonly releases: (() => void)[] = [];

  /** Notes one frame. */
  value(value: unknown): void {
    this.pieces.push([serialize(value)]);
  }

  /**
   * Notes the values that `add` pushes for each item, with a pause after each frame. They must never change, since they are encoded only
   * when they are written. `check` gets them then, and may throw `Unstorable`.
   */
  *list<Item>(
    items: Iterable<Item>,
    add: (item: Item, values: unknown[]) => void,
    check?: (values: readonly unknown[]) => void,
  ): Generator<void, void, undefined> {
    let values: unknown[] = [];
    for (const item of items) {
      add(item, values);
      if (values.length < FRAME_VALUES) continue;
      this.heapBytes += VALUE_BYTES * values.length;
      this.pieces.push(this.frameOf(values, check));
      values = [];
      yield;
    }
    this.heapBytes += VALUE_BYTES * values.length;
    if (values.length > 0) this.pieces.push(this.frameOf(values, check));
    this.value(null);
  }

  private *frameOf(values: readonly unknown[], check?: (values: readonly unknown[]) => void): Generator<Buffer> {
    check?.(values);
    this.heapBytes -= VALUE_BYTES * values.length;
    yield serialize(values);
  }

  /** Notes the number of the parts, and a frame for each. Their owner must ask the result before it changes one. */
  share<Part extends object>(
    parts: readonly Part[],
    bytesOf: (part: Part) => number,
    frameOf: (part: Part) => Buffer,
  ): SharedParts<Part> {
    const shared = new SharedParts(parts, this, bytesOf);
    const left = parts.toReversed();
    function* frames(): Generator<Buffer> {
      for (let part = left.pop(); part !== undefined; part = left.pop()) {
        // The frame may be the part's own memory, so the part is shared until the frame has been taken.
        yield frameOf(part);
        shared.written(part);
      }
    }
    this.value(parts.length);
    this.add(frames(), () => shared.release());
    return shared;
  }

  /** Notes frames that are made when they are written. `release` is called at the end, also if they never are. */
  add(frames: Iterable<Buffer>, release: () => void): void {
    this.pieces.push(frames);
    this.releases.push(release);
  }

  /** Yields the frames once. Each is valid only until the next one is asked for. @throws Unstorable */
  *frames(): Generator<Buffer, void, undefined> {
    const { pieces } = this;
    for (const [i, piece] of pieces.entries()) {
      pieces[i] = null;
      for (const frame of piece!) {
        yield frame;
        assert(pieces === this.pieces, 'a frozen state is written after its release');
      }
    }
  }

  /** Lets the owners change their parts in place again. It must be called, whether the state was written or not. */
  release(): void {
    for (const release of this.releases.splice(0)) release();
    this.pieces = [];
    this.bufferBytes = this.heapBytes = 0;
  }
}

/** Reads the frame of `FrozenState.value`. The value must have no typed array, which would refer to the frame's memory. */
export function* readValue<Value>(): Loading<Value> {
  return deserialize(yield) as Value;
}

/** Reads the frames of `FrozenState.list`. `take` reads one item by calling `next` for each of its values. */
export function* readList(take: (next: <Value>() => Value) => void): Loading {
  for (let values = yield* readValue<unknown[] | null>(); values !== null; values = yield* readValue()) {
    const frame = values;
    let at = 0;
    const next = <Value>(): Value => frame[at++] as Value;
    while (at < frame.length) take(next);
  }
}

/** Reads the frames of `FrozenState.share`. */
export function* readParts(take: (frame: Buffer, number: number) => void): Loading {
  for (let [number, count] = [0, yield* readValue<number>()]; number < count; number++) take(yield, number);
}

export const bytesOfTable = ({ buffer, byteOffset, byteLength }: ArrayBufferView): Buffer =>
  Buffer.from(buffer, byteOffset, byteLength);

/** Returns a copy of the frame, for a typed array. */
export const memoryOfFrame = (frame: Buffer): ArrayBuffer => new Uint8Array(frame).buffer;
