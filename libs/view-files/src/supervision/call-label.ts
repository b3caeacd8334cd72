import { CALL_ID_NUMBERS, running, writeCallId, type Boundary, type Call } from '#views';

const OWNER_BYTES_MAX = 2048;
const UNKNOWN_OWNER = Buffer.from('["a view or topic",null]\n');

/** The shared memory that says which call is running. The watchdog's thread reads it when the call's own thread does not answer. */
export interface CallLabelMemory {
  /** One line of JSON: the title of the call's boundary, and the id of its view or null. */
  readonly owner: Uint8Array;
  /** The numbers of `writeCallId`. */
  readonly id: Float64Array;
}

export const outermostOf = (call: Call): Call => (call.outer === null ? call : outermostOf(call.outer));

/** Writes the label of each call before it runs. A call costs this a hash of its key, and no allocation. */
export class CallLabel {
  readonly memory: CallLabelMemory = {
    owner: new Uint8Array(new SharedArrayBuffer(OWNER_BYTES_MAX)),
    id: new Float64Array(new SharedArrayBuffer(CALL_ID_NUMBERS * Float64Array.BYTES_PER_ELEMENT)),
  };
  private lines = new WeakMap<Boundary, Uint8Array>();
  private written: Boundary | null = null;

  constructor(private readonly viewIdOf: (boundary: Boundary) => string | null) {
    this.memory.owner.set(UNKNOWN_OWNER);
  }

  /** The callback of a timer or a promise gets the label of the call that has left it, since a restart must not run that call again. */
  write(call: Call): void {
    const { boundary, subject } = outermostOf(running.leftover ?? call);
    if (boundary !== this.written) this.memory.owner.set(this.lineOf(boundary));
    this.written = boundary;
    if (boundary.isRemembered) writeCallId(subject, this.memory.id);
  }

  /** Must be called when the ids of the views have changed. */
  forget(): void {
    this.lines = new WeakMap();
    this.written = null;
  }

  private lineOf(boundary: Boundary): Uint8Array {
    let line = this.lines.get(boundary);
    if (line === undefined) {
      line = Buffer.from(`${JSON.stringify([boundary.title, this.viewIdOf(boundary)])}\n`);
      if (line.length > OWNER_BYTES_MAX) line = UNKNOWN_OWNER;
      this.lines.set(boundary, line);
    }
    return line;
  }
}
