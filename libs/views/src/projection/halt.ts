import type { Offset } from '#kernel';
import { stoppedCallOf } from './skips.js';

/** The offset at which a view stopped, and the reason. It stays stopped until it is restarted with other code, or `resume`d. */
export interface Halt {
  readonly offset: Offset;
  readonly reason: string;
}

export const NO_ROOM = 'skipped events are kept already';
const NO_ROOM_OF_0_3 = 'dead letters are kept already';

/** Whether the view has stopped only because it can park no more events. Descriptions of views carry nothing but the reason's text. */
export const isHaltForRoom = ({ reason }: Pick<Halt, 'reason'>): boolean =>
  new RegExp(`^(version \\d+: )?\\d+ (${NO_ROOM}|${NO_ROOM_OF_0_3})`).test(reason);

/** Whether a record further on in the log can end the halt. See `nextRemedy`. */
export const hasRemedyInLog = (halt: Halt): boolean => isHaltForRoom(halt) || stoppedCallOf(halt) !== null;
