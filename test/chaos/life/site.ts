import type { Ended } from '../../support/command-line.js';
import type { Database } from './database.js';
import type { Part } from './part.js';

export type Programs = 'standalone' | 'separate' | 'previous release';

/** The distance of each port from a machine's base port. The last two are the HTTP ports of separate programs. */
export const PORTS = {
  http: 0,
  native: 1,
  nest: 2,
  redis: 3,
  grpc: 4,
  kafka: 5,
  log: 10,
  logHttp: 30,
  viewsHttp: 31,
} as const;

export interface Login {
  readonly user: string;
  readonly password: string;
}

export interface Launch {
  readonly name: string;
  readonly basePort: number;
  readonly args: readonly string[];
  /** The text of the file for `--views`. */
  readonly views: string;
  /** The programs that the machine runs. The default is a standalone node of today's release. */
  readonly programs?: Programs;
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
  /** Null unless a part uses it. */
  readonly database: Database | null;
  /** The users as whom the operator and the application log in; null if the cluster has none. */
  readonly logins: { readonly operator: Login; readonly application: Login } | null;
  /** Whether the nodes compete for a real machine's cores, so that any of them may be slow at any time. */
  readonly isBusy: boolean;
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
