import { stableOffsetOf, type CommandLog, type Target } from '#command-log';
import { TidelineError, asOffset, type Offset, type Scheduler } from '#kernel';
import { nextRemedy, type Halt, type ProjectionDefinition } from '#views';
import { defer, filter, map, repeat, retry, take, type Observable } from 'rxjs';
import { after } from './scheduled.js';

const CREDIT_BYTES = 256 * 1024;
const RESTART_DELAY_MS = 1_000;

interface Halted {
  readonly target: Target;
  readonly definition: ProjectionDefinition;
  readonly halt: Halt;
}

/** Whether `remedyAhead` finds a record in the log as it is now. */
export const hasRemedyAhead = async ({ target, definition, halt }: Halted, log: CommandLog): Promise<boolean> => {
  const end = stableOffsetOf(await log.barrier(target, { isUntimed: true }));
  for (let from = halt.offset; from <= end;) {
    const { batches, nextOffset } = await log.fetch(target, from, {
      maxBytes: CREDIT_BYTES,
      maxWaitMs: RESTART_DELAY_MS,
    });
    if (nextRemedy(batches, definition, halt) !== null) return true;
    if (nextOffset <= from) throw new TidelineError('not-ready', `offset ${from} of the log cannot be read yet`);
    from = asOffset(nextOffset);
  }
  return false;
};

/** Follows the log behind the event at which a projection has halted, and emits the offset of the first record that ends the halt. */
export const remedyAhead = (
  halted: Halted,
  { log, scheduler }: { readonly log: Pick<CommandLog, 'tail'>; readonly scheduler: Scheduler },
): Observable<Offset> =>
  defer(() => log.tail(halted.target, halted.halt.offset, { creditBytes: CREDIT_BYTES })).pipe(
    map((chunk) => {
      const found = nextRemedy(chunk.batches, halted.definition, halted.halt);
      chunk.release();
      return found;
    }),
    retry({ delay: () => after(scheduler, RESTART_DELAY_MS) }),
    repeat({ delay: () => after(scheduler, RESTART_DELAY_MS) }),
    filter((found) => found !== null),
    take(1),
  );
