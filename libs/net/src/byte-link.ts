/** An ordered, two-way byte stream: a socket, or its in-memory twin. A framed connection runs over one. */
export interface ByteLink {
  readonly remoteAddress: string;
  /** Bytes taken by `send` and not yet handed to the kernel. */
  readonly pendingBytes: number;
  /** Takes the pieces by reference. They must not change before the other side has received them. */
  send(pieces: readonly Uint8Array[]): void;
  pauseReading(): void;
  resumeReading(): void;
  /** Sends the pending bytes, then ends. For a short grace period it reads and discards input until the other side ends, too. */
  end(): void;
  /** Ends at once, and discards unsent bytes. */
  destroy(): void;
}

/** The events that a link reports to its connection, never from within a call into the link. */
export interface ByteLinkEvents {
  data(chunk: Buffer): void;
  /** Called as pending bytes reach the kernel, until none are left. `waited` is true if the kernel's buffer had been full. */
  onFlushed(waited: boolean): void;
  /** The other side ended, or the link broke. Called at most once, and not after `end` or `destroy`. */
  closed(cause: Error | null): void;
}
