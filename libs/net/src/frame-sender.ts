import type { Clock, Scheduler } from '#kernel';
import type { FrameType } from '#wire';
import type { Connection, NetLimits, Payload } from './connection.js';
import type { DeadlineWheel } from './deadline-wheel.js';

export interface ConnectionEnvironment {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly wheel: DeadlineWheel;
  /** Schedules a flush for the end of the current turn. */
  readonly flushLater: (flush: () => void) => void;
}

/** The framed connection as its parts see it: OutgoingCalls and IncomingCalls send their frames through it. */
export interface FrameSender extends Connection {
  readonly limits: NetLimits;
  readonly environment: ConnectionEnvironment;
  /** Queues a frame to be sent at the end of the turn. */
  send(type: FrameType, method: number, id: number, argument: number, payload: Payload): void;
  scheduleFlush(): void;
  /** Ends the connection because the other side broke the protocol. */
  violation(message: string): void;
}
