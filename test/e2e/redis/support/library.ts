/** A library as its users have it: started while all nodes live, and used on after one was killed. */
export interface Library {
  readonly name: string;
  begin(ports: RedisPorts): Promise<LibraryInUse>;
}

/** Two addresses, each of which leads to a node that lives. */
export interface RedisPorts {
  readonly first: number;
  readonly second: number;
  /** The ports of all nodes; the first node is going to be killed. */
  readonly nodes: readonly number[];
}

export interface LibraryInUse {
  /** Called just before the node is killed, which waits for it. */
  beforeLoss?(): unknown;
  /** Finds everything that was acknowledged, and goes on. */
  goOn(): Promise<void>;
  close(): Promise<unknown>;
}
