/**
 * Ends the process: on a signal, when it cannot start, or when it cannot safely continue. Exit codes:
 * 0 stopped as asked, or removed from its cluster · 1 failed · 2 options · 128 + n ended at once by the second signal n.
 */
import { isTidelineError, stopSignalsOf, systemScheduler, type Scheduler, type StopSignal } from '#kernel';
import { diskAdviceOn } from './disk-advice.js';
import type { TidelineLogger } from './logger.js';

/** The part of `process` that is needed here; tests pass their own. */
export interface ProcessPort {
  readonly platform?: string;
  on(event: NodeJS.Signals, listener: (signal: NodeJS.Signals) => void): unknown;
  off(event: NodeJS.Signals, listener: (signal: NodeJS.Signals) => void): unknown;
  on(event: 'uncaughtException' | 'unhandledRejection', listener: (error: unknown, promise?: unknown) => void): unknown;
  off(event: 'uncaughtException' | 'unhandledRejection', listener: (error: unknown) => void): unknown;
  exit(code: number): void;
  readonly stderr: { write(text: string): unknown };
}

const SIGNALS: Readonly<Record<StopSignal, number>> = { SIGHUP: 1, SIGINT: 2, SIGTERM: 15, SIGBREAK: 21 };

export interface ShutdownOptions {
  readonly timeoutMs: number;
  /** Its progress is printed if the time runs out. */
  readonly stop?: { readonly progress: string };
  readonly say?: (message: string) => void;
  readonly process?: ProcessPort;
  readonly scheduler?: Scheduler;
}

/**
 * Stops the app on a stop signal: close, exit 0. After `timeoutMs` the process ends with 1, on a second
 * signal at once. Returns a function that stops listening.
 */
export function closeOnSignal(app: { close(): Promise<unknown> }, options: ShutdownOptions): () => void {
  const port = options.process ?? (process as ProcessPort);
  const scheduler = options.scheduler ?? systemScheduler;
  const say = options.say ?? ((message) => port.stderr.write(`${message}\n`));
  let stopping = false;

  const onSignal = (signal: NodeJS.Signals): void => {
    if (stopping) {
      say(`${signal} again: ending now`);
      port.exit(128 + SIGNALS[signal as StopSignal]);
      return;
    }
    stopping = true;
    say(`${signal}: stopping`);
    const cancel = scheduler.after(options.timeoutMs, () => {
      const phases = options.stop?.progress ? `. The phases took: ${options.stop.progress}` : '';
      say(`not stopped within ${options.timeoutMs} ms: ending now${phases}`);
      port.exit(1);
    });
    const end = (code: number): void => {
      cancel();
      port.exit(code);
    };
    app.close().then(
      () => end(0),
      (error: unknown) => {
        say(`stopping failed: ${explain(error)}`);
        end(1);
      },
    );
  };
  for (const signal of stopSignalsOf(port)) port.on(signal, onSignal);
  return () => {
    for (const signal of stopSignalsOf(port)) port.off(signal, onSignal);
  };
}

/**
 * Ends the process because its state can no longer be trusted: a failed write or sync, a broken invariant. Nothing
 * is flushed or closed: what was acknowledged is on disk, and the rest must not be. A fault of the disk gets one line in the log, or on
 * stderr if there is no log. Only defects get a stack trace.
 */
export function fatal(error: unknown, port: ProcessPort = process as ProcessPort, logger?: TidelineLogger): void {
  const line = diskFaultOf(error);
  if (line === undefined) port.stderr.write(`fatal: ${explain(error)}\n${stackOf(error)}`);
  else if (logger?.pino.isLevelEnabled('fatal')) logger.fatal(`the node ends: ${line}`);
  else port.stderr.write(`fatal: ${line}\n`);
  port.exit(1);
}

/** Describes a failed file operation or a lost log, with advice. Returns undefined for any other error. */
function diskFaultOf(error: unknown): string | undefined {
  const advice = diskAdviceOn(error);
  if (advice !== null) return `${explain(error)}. ${advice}`;
  return isTidelineError(error, 'storage-damaged') ? error.message : undefined;
}

/** Ends the process with the error's message, because it may not run here, as when the cluster refuses this node. */
export function exitRejected(error: Error, port: ProcessPort = process as ProcessPort): void {
  port.stderr.write(startupMessage(error));
  port.exit(exitCodeOf(error));
}

/** A removed node has done what was asked of it, and supervisors must not start it again. An outdated program names a `level` too. */
function exitCodeOf(error: unknown): number {
  if (isTidelineError(error, 'bad-option')) return 2;
  return isTidelineError(error, 'directory-foreign') && 'removed' in error.details && !('level' in error.details)
    ? 0
    : 1;
}

/** Functions that take an uncaught error which is not the program's own, and then return true. */
export type ErrorClaims = Set<(thrown: unknown, promise?: unknown) => boolean>;
export const processErrorClaims: ErrorClaims = new Set();

/** An uncaught error leaves work half done, so the process exits and leaves the restart to its supervisor. */
export function endOnUncaughtErrors(port: ProcessPort = process as ProcessPort, logger?: TidelineLogger): () => void {
  const onError = (error: unknown, promise?: unknown): void => {
    if (![...processErrorClaims].some((claims) => claims(error, promise))) fatal(error, port, logger);
  };
  port.on('uncaughtException', onError);
  port.on('unhandledRejection', onError);
  return () => {
    port.off('uncaughtException', onError);
    port.off('unhandledRejection', onError);
  };
}

/**
 * Runs a program's main function; what it throws is printed as one clear message and becomes the exit code. The function calls `logTo` once
 * it has a log.
 */
export async function runMain(
  main: (logTo: (logger: TidelineLogger) => void) => Promise<void>,
  port: ProcessPort = process as ProcessPort,
): Promise<void> {
  const stopListening = endOnUncaughtErrors(port);
  try {
    await main((logger) => {
      stopListening();
      endOnUncaughtErrors(port, logger);
    });
  } catch (error) {
    port.stderr.write(startupMessage(error));
    port.exit(exitCodeOf(error));
  }
}

/** Returns the reason for a failed start, with advice if there is any. Only defects get a stack trace. */
export function startupMessage(error: unknown): string {
  const isOwn = isTidelineError(error) && error.code !== 'internal';
  const known = isOwn && error.code !== 'storage-damaged' ? error.message : (systemError(error) ?? diskFaultOf(error));
  if (known !== undefined) return `tideline: ${known}\n`;
  return `tideline: the start failed: ${explain(error)}\n${stackOf(error)}`;
}

/** Explains errors of the system and of native modules in terms of this program's options. */
function systemError(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined;
  const { code, address, port, path } = error as NodeJS.ErrnoException & { address?: string; port?: number };
  switch (code) {
    case 'EADDRINUSE':
      return `another process listens on ${address ?? '?'}:${port ?? '?'}; stop it, or choose other ports with --base-port`;
    case 'EADDRNOTAVAIL':
      return `${address ?? 'the address'} is not an address of this machine; see --bind`;
    case 'EACCES':
    case 'EPERM':
    case 'EROFS':
      if (address !== undefined)
        return `no permission to listen on ${address}:${port ?? '?'}; choose ports above 1023 that the system has not reserved, with --base-port`;
      return path === undefined ? undefined : `no permission to use ${path}; choose another folder with --data-dir`;
    case 'ERR_DLOPEN_FAILED':
      return `a native module does not fit this Node (${process.version}); run npm rebuild\n  ${explain(error).split('\n', 1)[0]}`;
    default:
      return undefined;
  }
}

/** Joins the messages of an error and its causes. */
function explain(thrown: unknown): string {
  const messages: string[] = [];
  for (let error: unknown = thrown, depth = 0; error !== undefined && depth < 5; depth++) {
    const message = error instanceof Error ? error.message || error.name : String(error);
    if (!messages.some((earlier) => earlier.includes(message))) messages.push(message);
    error = error instanceof Error ? error.cause : undefined;
  }
  return messages.join(': ');
}

const stackOf = (error: unknown): string => {
  const lines = error instanceof Error ? (error.stack?.split('\n').filter((line) => /^\s+at /.test(line)) ?? []) : [];
  return lines.length > 0 ? `${lines.join('\n')}\n` : '';
};
