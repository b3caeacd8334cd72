import type { CommandLog, Target } from '#command-log';
import { type Offset, type Scheduler } from '#kernel';
import { nextDiscardOfAll, type ProjectionDefinition } from '#views';
import { defer, filter, map, repeat, retry, take, type Observable } from 'rxjs';
import { after } from '../partition/scheduled.js';

const CREDIT_BYTES = 256 * 1024;
const RESTART_DELAY_MS = 1_000;

/** Follows the log behind the event at which a projection has halted, and emits the offset of the first record that discards all its dead letters. */
export const discardAhead = (
  halted: { readonly target: Target; readonly definition: ProjectionDefinition; readonly offset: Offset },
  { log, scheduler }: { readonly log: Pick<CommandLog, 'tail'>; readonly scheduler: Scheduler },
): Observable<Offset> =>
  defer(() => log.tail(halted.target, halted.offset, { creditBytes: CREDIT_BYTES })).pipe(
    map((chunk) => {
      const found = nextDiscardOfAll(chunk.batches, halted.definition, halted.offset);
      chunk.release();
      return found;
    }),
    retry({ delay: () => after(scheduler, RESTART_DELAY_MS) }),
    repeat({ delay: () => after(scheduler, RESTART_DELAY_MS) }),
    filter((found) => found !== null),
    take(1),
  );
