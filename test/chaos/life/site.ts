import type { Ended } from '../../support/command-line.js';
import type { Part } from './part.js';

export interface Launch {
  readonly name: string;
  readonly basePort: number;
  readonly args: readonly string[];
  /** The text of the file for `--views`. */
  readonly views: string;
}

export interface NodeProcess {
  /** Resolves with the exit code, or with the signal that has ended the process. */
  readonly ended: Promise<number | string>;
  /** Sends the signal before it returns, and resolves when the process has ended. */
  stop(signal?: 'SIGTERM' | 'SIGKILL'): Promise<void>;
}

/** Where a life takes place: on real processes (real-site.ts), or on seeded nodes (test/sim/nodes). */
export interface Site {
  /** The folder that has each node's data directory under the node's name, and the operator's files. */
  readonly folder: string;
  readonly basePort: number;
  /** The parts of the application that run here. */
  readonly parts: readonly Part[];
  /** The `--memory-max` with which the nodes begin. */
  readonly memoryBytesMax: number;
  /** Returns the pause before a writer's next write, and before the next probe of the nodes. */
  turnMs(): number;
  launch(launch: Launch): NodeProcess;
  emptyDisk(name: string): void;
  writeFile(path: string, text: string): void;
  /** Runs the command line against these native addresses. */
  tideline(args: readonly string[], addresses: readonly string[]): Promise<Ended>;
}
