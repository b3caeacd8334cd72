export type StopSignal = 'SIGINT' | 'SIGTERM' | 'SIGBREAK' | 'SIGHUP';

/** The signals that ask a server to stop. Windows sends SIGBREAK for Ctrl-Break, and SIGHUP when the terminal is closed. */
export const stopSignalsOf = ({ platform }: { readonly platform?: string }): readonly StopSignal[] =>
  platform === 'win32' ? ['SIGINT', 'SIGTERM', 'SIGBREAK', 'SIGHUP'] : ['SIGINT', 'SIGTERM'];

/** The part of `process` that is needed here; tests pass their own. */
export interface StartingProcess {
  readonly platform?: string;
  on(event: StopSignal, listener: () => void): unknown;
  listenerCount(event: StopSignal): number;
  exit(code: number): void;
}

/**
 * Exits on a stop signal until another listener handles the signal. It is called before the rest of a program is loaded, because
 * process 1 of a container ignores signals that it has no listener for.
 */
export const stopWhileStarting = (port: StartingProcess = process): void => {
  for (const signal of stopSignalsOf(port)) {
    if (port.listenerCount(signal) > 0) continue;
    port.on(signal, () => {
      // If another listener exists by now, that listener shuts the process down gracefully.
      if (port.listenerCount(signal) === 1) port.exit(0);
    });
  }
};
