import { pbkdf2 } from 'node:crypto';
import { lookup } from 'node:dns/promises';
import type { Catalog } from '#catalog';
import {
  systemClock,
  systemIds,
  systemRng,
  systemScheduler,
  type Clock,
  type IntakeSource,
  type OutletSink,
  type Rng,
  type Scheduler,
} from '#kernel';
import { tcpTransportWith, type Transport, type TransportTls } from '#net';
import { nodeFileSystem, type FileSystem } from '#storage';
import { oldSpaceBytesMax, systemHeap, type Heap } from './heap.js';
import { joinKeyOf, joinSecretOf } from './join-secret.js';
import type { TidelineLogger } from './logger.js';
import { machineMemory, residentBytes } from './machine-room.js';
import { systemOpenFiles, type OpenFiles } from './open-files.js';
import { exitRejected, fatal } from './process-end.js';

/** The world outside a node, which a simulation replaces. Secrets are always drawn from `node:crypto`. */
export interface Machine {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly rng: Rng;
  /** The source of ids that must differ between processes. */
  readonly ids: Rng;
  readonly fs: FileSystem;
  readonly files: OpenFiles;
  readonly memory: { bytesMax(): number; heapBytesMax(): number; residentBytes(): number | null };
  /** Without it, the real heap is not watched. */
  readonly heap?: Heap;
  /** Without sockets, only the ports that use a `Transport` are opened. */
  readonly hasSockets: boolean;
  /** Without threads, no watchdog stops users' functions. */
  readonly hasThreads: boolean;
  transportWith(tls: TransportTls): Transport;
  lookUp(host: string): Promise<readonly { readonly address: string; readonly family: number }[]>;
  /** Default: the database of the URL. The materializer supplies that, so that other programs load no driver. */
  readonly openCatalog?: (url: string) => Promise<Catalog>;
  /** Default: the PostgreSQL of the URL, which the materializer supplies. */
  readonly intakeSourceOf?: (url: string) => IntakeSource;
  readonly outletSinkOf?: (url: string) => OutletSink;
  readonly joinKeyOf: typeof joinKeyOf;
  readonly joinSecretOf: typeof joinSecretOf;
  /** Hashes passwords in another thread. */
  readonly pbkdf2: typeof pbkdf2;
  /** These two end the process. */
  readonly fatal: (error: Error, logger: TidelineLogger) => void;
  readonly exitRejected: (error: Error) => void;
}

export const systemMachine: Machine = {
  clock: systemClock,
  scheduler: systemScheduler,
  rng: systemRng,
  ids: systemIds,
  fs: nodeFileSystem,
  files: systemOpenFiles,
  memory: { bytesMax: machineMemory, heapBytesMax: oldSpaceBytesMax, residentBytes },
  heap: systemHeap,
  hasSockets: true,
  hasThreads: true,
  transportWith: tcpTransportWith,
  lookUp: (host) => lookup(host, { all: true }),
  joinKeyOf,
  joinSecretOf,
  pbkdf2,
  fatal: (error, logger) => fatal(error, undefined, logger),
  exitRejected,
};
