/** The part of `process` that is needed here; tests pass their own. */
export interface StartingProcess {
  on(event: 'SIGINT' | 'SIGTERM', listener: () => void): unknown;
  listenerCount(event: 'SIGINT' | 'SIGTERM'): number;
  exit(code: number): void;
}

/**
 * Exits on SIGINT or SIGTERM until another listener handles the signal. It is called before the rest of a program is loaded, because
 * process 1 of a container ignores signals that it has no listener for.
 */
export const stopWhileStarting = (port: StartingProcess = process): void => {
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    if (port.listenerCount(signal) > 0) continue;
    port.on(signal, () => {
      // If another listener exists by now, that listener shuts the process down gracefully.
      if (port.listenerCount(signal) === 1) port.exit(0);
    });
  }
};
