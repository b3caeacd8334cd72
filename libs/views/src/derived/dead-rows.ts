import { JSON_TYPE, asLogTime, asOffset, confidential, type Offset } from '#kernel';
import type { ParkedEvent } from '#wire';
import { messageOf } from '../projection/definition.js';
import { bytesOfKey } from '../projection/key-text.js';
import { SortedTexts, sortableNumber } from '../projection/sorted-texts.js';
import { hashOfEntry, textBytes } from './rows.js';

const ERROR_CHARS_MAX = 512;
/** A longer row is listed without its value. */
const VALUE_CHARS_MAX = 4096;
const LETTER_BYTES = 320;

interface DeadRow {
  /** The letter's place in the listing: a hash of its step and key. */
  readonly offset: Offset;
  readonly step: string;
  readonly key: string;
  readonly value: string | null;
  readonly isJson: boolean;
  readonly error: string;
  readonly halts: boolean;
}

const bytesOf = ({ key, value, error }: DeadRow): number =>
  LETTER_BYTES + 2 * textBytes(key) + textBytes(value ?? '') + textBytes(error);

/** The rows that a view leaves out because they cannot be computed. A row is listed until it changes or is deleted. */
export class DeadRows {
  bytes = 0;
  /** A dead row's name is made of the hex digits of the offset, the step's number and the key. */
  private readonly letters = new Map<string, DeadRow>();
  private readonly order = new SortedTexts();
  private readonly halting = new Set<DeadRow>();
  private steps = 0;

  /** `sources` are those of the view. A row may have parts of all of them. */
  constructor(readonly sources: readonly string[]) {}

  get size(): number {
    return this.letters.size;
  }

  /** Names a row of a view with `onError: 'halt'`; null if there is none. */
  get haltReason(): string | null {
    for (const { step, key, error } of this.halting)
      return `${step}, ${confidential(this.sources, `row ${JSON.stringify(key)}: ${error}`)}`;
    return null;
  }

  /** Returns the part of the list that one step of a chain keeps up to date. */
  ofStep(step: string, halts: boolean): StepFailures {
    return new StepFailures(this, { number: this.steps++, step, halts });
  }

  add(id: string, letter: DeadRow): void {
    this.letters.set(id, letter);
    this.order.add(id);
    if (letter.halts) this.halting.add(letter);
    this.bytes += bytesOf(letter);
  }

  remove(id: string): void {
    const letter = this.letters.get(id)!;
    this.letters.delete(id);
    this.order.remove(id);
    this.halting.delete(letter);
    this.bytes -= bytesOf(letter);
  }

  /** Returns the letters with offsets above `after`, in the form of a projection's. Their type names the step that failed. */
  page(request: { readonly partition: number; readonly after: Offset; readonly limit: number }): {
    readonly events: readonly ParkedEvent[];
    readonly more: boolean;
  } {
    const { partition, after, limit } = request;
    const events: ParkedEvent[] = [];
    let more = false;
    this.order.walk(sortableNumber(after + 1), (id) => {
      more = events.length === limit;
      if (more) return false;
      const { offset, step, key, value, isJson, error } = this.letters.get(id)!;
      events.push({
        partition,
        offset,
        logTime: asLogTime(0),
        type: step,
        key: bytesOfKey(key),
        value: value === null ? null : Buffer.from(value),
        contentType: isJson ? JSON_TYPE : null,
        error,
        attempts: 1,
      });
      return true;
    });
    return { events, more };
  }
}

const jsonOf = (row: unknown): string | undefined => {
  try {
    return JSON.stringify(row);
  } catch {
    return undefined;
  }
};

/** The dead letters of one step. */
export class StepFailures {
  private readonly ids = new Map<string, string>();

  constructor(
    private readonly list: DeadRows,
    private readonly of: { readonly number: number; readonly step: string; readonly halts: boolean },
  ) {}

  /** Lists the row, in place of an earlier letter of its key. `text` is given for a row that is not JSON. */
  add(key: string, thrown: unknown, { row, text }: { readonly row?: unknown; readonly text?: string }): void {
    this.clear(key);
    const { number, step, halts } = this.of;
    const offset = asOffset(hashOfEntry(bytesOfKey(key), Buffer.from(String(number))));
    const id = `${sortableNumber(offset)}${number} ${key}`;
    const whole = text ?? jsonOf(row);
    const value = whole !== undefined && whole.length <= VALUE_CHARS_MAX ? whole : null;
    const error = messageOf(thrown).slice(0, ERROR_CHARS_MAX);
    this.ids.set(key, id);
    this.list.add(id, { offset, step, key, value, isJson: text === undefined, error, halts });
  }

  has(key: string): boolean {
    return this.ids.has(key);
  }

  clear(key: string): void {
    const id = this.ids.size === 0 ? undefined : this.ids.get(key);
    if (id === undefined) return;
    this.ids.delete(key);
    this.list.remove(id);
  }
}
