import type { Caller } from '../operations/operation.js';
import type { Message } from './messages.js';

/** A unary method. An error that it throws is answered as a status. */
export interface Method {
  /** Errors of writes tell whether the write may have taken effect. */
  readonly isWrite: boolean;
  run(caller: Caller, request: Message): Promise<object>;
}

/** Methods by their names in tideline.proto. */
export type Methods = Readonly<Record<string, Method>>;

export const writing = (run: Method['run']): Method => ({ isWrite: true, run });
export const reading = (run: Method['run']): Method => ({ isWrite: false, run });
