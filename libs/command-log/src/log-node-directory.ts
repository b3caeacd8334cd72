import type { NodeDescription } from './cluster-admin.js';
import type { LogNode } from './log-node.js';

/** The log nodes that RoutingCommandLog knows of. */
export interface LogNodeDirectory {
  /** The log node of this process; null in a process without one. */
  readonly local: LogNode | null;
  /** The remote nodes to ask before the first description is known. */
  readonly seeds: readonly LogNode[];
  /** Returns the described node, or null if it has no known address. The same address gives the same object. */
  node(description: NodeDescription): LogNode | null;
  close(): Promise<void>;
}

/** A directory of nodes that are known in advance, for a single process or for tests. */
export class FixedLogNodeDirectory implements LogNodeDirectory {
  readonly local: LogNode | null;
  readonly seeds: readonly LogNode[];

  constructor(options: { readonly local: LogNode | null; readonly others?: readonly LogNode[] }) {
    this.local = options.local;
    this.seeds = options.others ?? [];
  }

  node(description: NodeDescription): LogNode | null {
    if (this.local?.id === description.id) return this.local;
    return this.seeds.find((node) => node.id === description.id) ?? null;
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}
