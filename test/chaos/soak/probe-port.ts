/** The distance of the probe's port from a node's base port. */
export const PROBE_PORT = 90;

/** The probe's answer. Amounts of memory are in bytes, and are taken after a full garbage collection. */
export interface ProcessSample {
  readonly heap: number;
  readonly buffers: number;
  readonly resident: number;
  readonly descriptors: number;
  readonly timers: number;
  readonly cpuMs: number;
}
