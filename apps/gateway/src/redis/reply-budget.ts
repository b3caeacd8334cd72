import { SCRIPT_MEMORY_BYTES_MAX, ScriptStopped, type Reply } from '#redis';
import { RESULT_VALUES_MAX, ResultSize } from '../service/reads/result-size.js';

/** About the memory of a reply's value beside its text. */
const VALUE_BYTES = 64;
const EXCESS = `more than ${SCRIPT_MEMORY_BYTES_MAX} bytes or ${RESULT_VALUES_MAX} values`;

export const REPLIES_TOO_LONG = `ERR the command has run, but the replies of its transaction have ${EXCESS}`;

const tooLong = (): ScriptStopped => new ScriptStopped('size', `made a reply of ${EXCESS}`);

export const memoryOfReply = (reply: Reply): number => {
  const { bytes, values } = new ResultSize().add(reply);
  return bytes + values * VALUE_BYTES;
};

/** Limits the parts of one reply that the gateway collects itself, such as the replies of a transaction or the values of SORT. */
export class ReplyBudget {
  private readonly size = new ResultSize();

  /** @throws ScriptStopped if the number of parts is known to be beyond the limit */
  constructor(parts = 0) {
    if (parts > RESULT_VALUES_MAX) throw tooLong();
  }

  /** Counts a part, and returns whether all parts so far are within the limits. */
  takes(part: Reply): boolean {
    const { bytes, values } = this.size.add(part);
    return bytes <= SCRIPT_MEMORY_BYTES_MAX && values <= RESULT_VALUES_MAX;
  }

  /** Counts a part of a job's reply, and returns it. @throws ScriptStopped, so that the job has no effect */
  checked(part: Reply): Reply {
    if (this.takes(part)) return part;
    throw tooLong();
  }
}
