import type { Metrics } from './metrics.js';

interface Outlets {
  readonly statuses: readonly Readonly<{ topic: string; sink: string; state: string; lagMs: number }>[];
}

/** Exports the state of some outlets. Returns the function that ends this. */
export const reportOutletMetrics = (metrics: Metrics, outlets: Outlets): (() => void) => {
  const stops = [
    metrics.collect('tideline_outlet_up', (gauge) => {
      for (const { topic, sink, state } of outlets.statuses) gauge.set({ topic, sink }, Number(state !== 'stopped'));
    }),
    metrics.collect('tideline_outlet_lag_seconds', (gauge) => {
      for (const { topic, sink, lagMs } of outlets.statuses) gauge.set({ topic, sink }, lagMs / 1000);
    }),
  ];
  return () => stops.forEach((stop) => stop());
};
