/** A library under test: it is started while all nodes run, and used again after one was killed. */
export interface Library {
  readonly name: string;
  begin(ports: RedisPorts): Promise<LibraryInUse>;
}

/** `first` and `second` are two ports, each of which forwards to a running node. */
export interface RedisPorts {
  readonly first: number;
  readonly second: number;
  /** The ports of all nodes; the first node is going to be killed. */
  readonly nodes: readonly number[];
}

export interface LibraryInUse {
  /** Is called and awaited just before the node is killed. */
  beforeLoss?(): unknown;
  /** Checks that all acknowledged writes are still there, and that the library still works. */
  afterLoss(): Promise<void>;
  close(): Promise<unknown>;
}
