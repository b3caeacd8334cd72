import {
  THIS_PROGRAM,
  TidelineError,
  toTidelineError,
  REQUEST_BYTES_MAX,
  randomNumericId,
  systemIds,
  type Scheduler,
  type Rng,
} from '#kernel';
import { serviceClient } from '#net';
import { decodeError, encodeError, groupServiceV1, type Pieces, type RelayedCall, type RequestCall } from '#wire';
import type { GroupCalls } from './groups.js';
import type { RosterCalls } from './roster.js';

/** The time that `take` waits for a call. */
const TAKE_WAIT_MS = 1_000;
/** The time that a call waits for its answer. It is longer than a join, and ends before the caller's attempt does. */
export const RELAY_TIMEOUT_MS = 2_800;
const CALLS_MAX = 10_000;
const NO_BYTES = Buffer.alloc(0);

type AnyCall = RequestCall<unknown, unknown>;
type Answer = Parameters<RosterCalls['answer']>[0];

interface OpenCall {
  readonly call: AnyCall;
  readonly request: unknown;
  /** The level at which a gateway has taken the call, or null while it waits for one. */
  level: number | null;
  readonly resolve: (response: unknown) => void;
  readonly reject: (error: unknown) => void;
}

const joined = (pieces: Pieces): Buffer => Buffer.concat(ArrayBuffer.isView(pieces) ? [pieces] : pieces);

/**
 * Passes members' calls from a log node to the gateway that coordinates the groups. That gateway fetches them, so gateways need no port
 * for one another.
 */
export class GroupRelay implements Pick<RosterCalls, 'take' | 'answer'> {
  readonly calls: GroupCalls = serviceClient(groupServiceV1, (call, request) => this.relay(call, request));
  private readonly open = new Map<number, OpenCall>();
  /** The ids begin at random, so that a late answer cannot meet a call of a later run. */
  private lastId: number;
  /** Ends the wait of the latest `take`. An earlier one, perhaps of a gateway that is gone, gets no calls. */
  private wake: (() => void) | null = null;

  constructor(
    private readonly scheduler: Scheduler,
    ids: Rng = systemIds,
  ) {
    this.lastId = randomNumericId(ids);
  }

  async take({ level: known }: { readonly level: number }): ReturnType<RosterCalls['take']> {
    const level = Math.min(known, THIS_PROGRAM.level);
    const calls = this.takeWaiting(level);
    if (calls.length > 0) return { level, calls };
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel();
        const isLatest = this.wake === wake;
        if (isLatest) this.wake = null;
        resolve({ level, calls: isLatest ? this.takeWaiting(level) : [] });
      };
      const cancel = this.scheduler.after(TAKE_WAIT_MS, wake);
      this.wake = wake;
    });
  }

  async answer({ id, error, response }: Answer): Promise<void> {
    const open = this.open.get(id);
    if (open === undefined || open.level === null) return;
    if (error !== null) open.reject(decodeError(error));
    else open.resolve(open.call.decodeResponse(response, open.level));
  }

  private takeWaiting(level: number): RelayedCall[] {
    const calls: RelayedCall[] = [];
    let bytes = 0;
    for (const [id, open] of this.open) {
      if (open.level !== null) continue;
      const request = joined(open.call.encodeRequest(open.request, level));
      bytes += request.length;
      if (bytes > REQUEST_BYTES_MAX && calls.length > 0) break;
      open.level = level;
      calls.push({ id, method: open.call.method, request });
    }
    return calls;
  }

  private async relay(call: AnyCall, request: unknown): Promise<unknown> {
    if (this.open.size >= CALLS_MAX)
      throw new TidelineError('overloaded', `${CALLS_MAX} calls of consumer groups wait for their coordinator`);
    const id = ++this.lastId;
    let cancel = (): void => undefined;
    try {
      return await new Promise((resolve, reject) => {
        const open: OpenCall = { call, request, level: null, resolve, reject };
        this.open.set(id, open);
        cancel = this.scheduler.after(RELAY_TIMEOUT_MS, () => {
          const outcome = open.level === null ? 'rejected' : 'unknown';
          reject(new TidelineError('not-ready', 'no gateway answers as the coordinator of the groups', { outcome }));
        });
        this.wake?.();
      });
    } finally {
      cancel();
      this.open.delete(id);
    }
  }
}

/** Carries out a call that `take` has returned, and returns the answer for the relay. */
export const answerRelayed = async (
  coordinator: GroupCalls,
  { id, method, request }: RelayedCall,
  level: number,
): Promise<Answer> => {
  try {
    const found = Object.entries<AnyCall>(groupServiceV1).find(([, call]) => call.method === method);
    if (found === undefined) throw new TidelineError('unsupported-version', `the coordinator has no method ${method}`);
    const [name, call] = found;
    const response = await coordinator[name as keyof GroupCalls](call.decodeRequest(request, level) as never);
    return { id, error: null, response: joined(call.encodeResponse(response, level)) };
  } catch (thrown) {
    const error = toTidelineError(thrown);
    // The caller would take `not-leader` for the relay's own, and look for another log node.
    const sent = error.code === 'not-leader' ? new TidelineError('not-ready', error.message) : error;
    return { id, error: encodeError(sent), response: NO_BYTES };
  }
};
