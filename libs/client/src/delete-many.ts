import { TidelineError, type Clock, type Rng } from '#kernel';
import type { OnDelete, Query, Where } from '#views';
import { gatewayServiceV1, type DeletionProgress } from '#wire';
import type { RecordWriter } from './record-writer.js';
import { openResumingStream } from './resuming-stream.js';
import type { GatewayRouter } from './routing/gateway-router.js';
import type { SendSpan } from './tracing.js';

const CREDIT_BYTES = 1024 * 1024;

/** Selects the entries to delete, by conditions as `find` takes them. Only `all: true` selects every entry. */
export type DeleteManyOptions<Row = unknown> = (
  | { readonly where: Where<Row>; readonly all?: never }
  | { readonly all: true; readonly where?: never }
) & {
  /** Confines the deletion to the keys with this prefix, as a user needs it whose rights cover only those. */
  readonly prefix?: string;
};

/** The rows of one field of `belongsTo` that a deletion has reached. The rows that the user may not read share an item that has only `onDelete`. */
export interface DependentRows {
  readonly topic: string | null;
  readonly field: string | null;
  /** Whether the rows were deleted, or got null in the field. */
  readonly onDelete: OnDelete;
  readonly rows: number | null;
}

/** The counts of `deleteMany`. They may lack a step whose answer was lost, as in a failover. */
export interface DeletedMany {
  /** The number of deleted entries that matched the query. */
  readonly deleted: number;
  readonly dependents: readonly DependentRows[];
}

export interface DeleteManyParts {
  readonly router: GatewayRouter;
  readonly writer: Pick<RecordWriter, 'seen'>;
  readonly clock: Clock;
  readonly rng: Rng;
  readonly timeoutMs: number;
}

const NOTHING: DeletedMany = { deleted: 0, dependents: [] };

const sumOf = (a: DeletedMany, b: DeletedMany): DeletedMany => {
  const dependents = new Map<string, DependentRows>();
  for (const each of [...a.dependents, ...b.dependents]) {
    const name = JSON.stringify([each.topic, each.field, each.onDelete]);
    dependents.set(name, { ...each, rows: each.rows === null ? null : each.rows + (dependents.get(name)?.rows ?? 0) });
  }
  return { deleted: a.deleted + b.deleted, dependents: [...dependents.values()] };
};

/**
 * Has a gateway run the steps of a deletion. If that fails for a passing reason, another gateway goes on with what is left. The call has no
 * limit on its time, but it gives up when the attempts have kept failing for `timeoutMs` without a step.
 */
export const deleteInSteps = (
  { router, writer, clock, rng, timeoutMs }: DeleteManyParts,
  { topic, query }: { readonly topic: string; readonly query: Query },
  span: SendSpan | null,
): Promise<DeletedMany> =>
  new Promise((resolve, reject) => {
    const call = gatewayServiceV1.deleteMany;
    const headers = (span?.headers ?? []).map(({ name, value }) => ({ name, value: Buffer.from(value) }));
    let [earlier, counts] = [NOTHING, NOTHING];
    let failingSinceMs: number | null = null;
    let mayHaveDeleted = false;
    const fail = (error: TidelineError): void => {
      const options = { outcome: 'unknown', cause: error, details: { ...error.details, ...counts } } as const;
      reject(mayHaveDeleted ? new TidelineError(error.code, error.message, options) : error);
    };
    const stop = openResumingStream<DeletionProgress>({
      router,
      rng,
      call,
      creditBytes: CREDIT_BYTES,
      request: (level) => call.encodeRequest({ topic, query, headers }, level),
      item: ({ written, isDone, ...progress }, release) => {
        release();
        for (const write of written) writer.seen.note(write, write.offset);
        [counts, failingSinceMs, mayHaveDeleted] = [sumOf(earlier, progress), null, true];
        if (!isDone) return;
        stop();
        resolve(counts);
      },
      goesOnAfter: (error) => {
        earlier = counts;
        // A gateway that stops ends the stream while a step may be under way.
        mayHaveDeleted ||= error.outcome === 'unknown' || error.code === 'shutting-down';
        failingSinceMs ??= clock.monotonicMs();
        return error.retriable && error.code !== 'internal' && clock.monotonicMs() - failingSinceMs < timeoutMs;
      },
      failed: fail,
      closed: () => {
        mayHaveDeleted = true;
        fail(new TidelineError('shutting-down', 'the client is closed'));
      },
    });
  });
