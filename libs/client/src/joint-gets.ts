import { GET_KEYS_MAX, toTidelineError, type Clock, type Scheduler } from '#kernel';
import type { FoundEntryMessage } from '#wire';
import type { AppendTarget } from './producer/append-port.js';
import { ViewEntry } from './values.js';

/** The consistency levels at which gets of one partition can share a barrier. */
export type JointConsistency = 'linearizable' | 'session' | 'stale';

const CONSISTENCIES: readonly JointConsistency[] = ['linearizable', 'session', 'stale'];

/** A partition, and the view's count of partitions by which keys were mapped to it. */
export interface JointTarget extends AppendTarget {
  readonly partitions: number;
}

/** The reader that sends the requests of JointGets. */
export interface JointGetsReader {
  readonly options: {
    readonly clock: Clock;
    readonly scheduler: Scheduler;
    /** Total time limit of a get, ms, including a second request for its key alone. */
    readonly timeoutMs: number;
  };
  /** Gets 2 … GET_KEYS_MAX keys of one partition. An entry is null if it does not exist, undefined if it did not fit in the answer. */
  getTogether(
    target: JointTarget,
    keys: readonly Buffer[],
    consistency: JointConsistency,
  ): Promise<readonly (FoundEntryMessage | null | undefined)[]>;
  getAlone(
    view: string,
    key: Buffer,
    options: { readonly consistency: JointConsistency; readonly timeoutMs: number },
  ): Promise<ViewEntry | null>;
}

interface PendingGet {
  readonly key: Buffer;
  readonly resolve: (entry: ViewEntry | null | Promise<ViewEntry | null>) => void;
  readonly reject: (error: Error) => void;
}

interface GetBatch {
  readonly target: JointTarget;
  readonly consistency: JointConsistency;
  readonly waiting: PendingGet[];
}

/**
 * Combines the gets of one event-loop turn that have the same partition and consistency into one request with one barrier. A single get is
 * sent alone, and so is a get whose entry did not fit in the combined answer.
 */
export class JointGets {
  /** The gets that wait to be sent, by view, then by partition and consistency. */
  private batches = new Map<string, (GetBatch | undefined)[]>();
  private scheduled: GetBatch[] = [];

  constructor(private readonly reader: JointGetsReader) {}

  /** The key is not copied. */
  get(target: JointTarget, key: Buffer, consistency: JointConsistency): Promise<ViewEntry | null> {
    const batch = this.batchFor(target, consistency);
    return new Promise((resolve, reject) => {
      if (batch.waiting.length === 0) this.begin(batch);
      batch.waiting.push({ key, resolve, reject });
    });
  }

  private batchFor(target: JointTarget, consistency: JointConsistency): GetBatch {
    let ofView = this.batches.get(target.topic);
    if (ofView === undefined) this.batches.set(target.topic, (ofView = []));
    const at = target.partition * CONSISTENCIES.length + CONSISTENCIES.indexOf(consistency);
    const batch = ofView[at];
    return batch?.target.partitions === target.partitions ? batch : (ofView[at] = { target, consistency, waiting: [] });
  }

  private begin(batch: GetBatch): void {
    this.scheduled.push(batch);
    if (this.scheduled.length === 1) this.reader.options.scheduler.defer(this.send);
  }

  private readonly send = (): void => {
    const { scheduled } = this;
    this.scheduled = [];
    // After `clear`, V8 would keep the answered gets alive until a full collection.
    this.batches = new Map();
    for (const batch of scheduled) {
      const { waiting } = batch;
      for (let first = 0; first < waiting.length; first += GET_KEYS_MAX) {
        const part = waiting.length <= GET_KEYS_MAX ? waiting : waiting.slice(first, first + GET_KEYS_MAX);
        if (part.length === 1) this.askAlone(batch, part[0], this.reader.options.timeoutMs);
        else this.askTogether(batch, part);
      }
    }
  };

  private askAlone({ target, consistency }: GetBatch, { key, resolve }: PendingGet, timeoutMs: number): void {
    resolve(this.reader.getAlone(target.topic, key, { consistency, timeoutMs }));
  }

  private askTogether(batch: GetBatch, waiting: readonly PendingGet[]): void {
    const { target, consistency } = batch;
    const { clock, timeoutMs } = this.reader.options;
    const deadline = clock.monotonicMs() + timeoutMs;
    const keys = waiting.map(({ key }) => key);
    this.reader.getTogether(target, keys, consistency).then(
      (found) => {
        for (const [at, each] of waiting.entries()) {
          const entry = found[at];
          if (entry === undefined) this.askAlone(batch, each, deadline - clock.monotonicMs());
          else each.resolve(entry === null ? null : new ViewEntry(entry, each.key));
        }
      },
      (thrown: unknown) => {
        const error = toTidelineError(thrown);
        for (const each of waiting) {
          // The user may have the right to some of the keys.
          if (error.code === 'forbidden') this.askAlone(batch, each, deadline - clock.monotonicMs());
          else each.reject(error);
        }
      },
    );
  }
}
