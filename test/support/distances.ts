/** Regions that are far apart, in simulations, in chaos and in benchmarks. */
export const REGIONS = ['eu', 'us', 'au'] as const;

/** One-way latencies between the regions, by their indexes in `REGIONS`. */
export const DISTANCES_MS = [
  [0, 40, 75],
  [40, 0, 70],
  [75, 70, 0],
] as const;
