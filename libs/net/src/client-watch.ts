import type { Server, Socket } from 'node:net';
import type { TidelineError } from '#kernel';

/** The memory that an accepted connection holds for its client. */
export interface ClientMemory {
  /** Bytes of requests that are still arriving or not answered yet. */
  readonly requestBytes: number;
  /** Returns the bytes that wait for the client to read them. */
  answerBytes(): number;
  /** Ends the connection. */
  drop(error: TidelineError): void;
}

/** Lets the owner of a listener limit its connections together with those of other listeners. */
export interface ClientWatch {
  /** Called with the server before it accepts a connection. */
  opened(server: Server): void;
  /** Called for each connection. It returns the error with which the connection is refused, or null. */
  accepted(socket: Socket, client: ClientMemory): TidelineError | null;
}
