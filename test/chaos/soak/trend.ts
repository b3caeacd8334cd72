/**
 * Decides whether a series of samples keeps growing. The run is divided into quarters, and each quarter is represented by its *floor*, its
 * lowest sample. Work in flight and data that wait for the next trimming only add to a sample, whereas a leak raises the floor.
 *
 *     a leak            ▁▂▂▃ ▃▄▄▅ ▅▆▆▇ ▇███     the floor rises into the third quarter, and again into the fourth
 *     a cache fills     ▁▂▃▄ ▅▆▇█ ████ ████     it rises only into the third
 *     a saw-tooth       ▁▄█▁ ▄█▁▄ █▁▄█ ▁▄█▁     it stays
 *
 * So everything that is bounded must reach its bound in the first half of the run, and a saw-tooth must be shorter than a quarter.
 */
export interface Trend {
  readonly floors: readonly number[];
  readonly isGrowing: boolean;
}

export const QUARTERS = 4;

/** A rise of at most `noise` from one quarter to the next does not count. There must be a sample for each quarter. */
export const trendOf = (samples: readonly number[], noise: number): Trend => {
  if (samples.length < QUARTERS) throw new RangeError(`${samples.length} samples are too few for a trend`);
  const startOf = (quarter: number): number => Math.floor((quarter * samples.length) / QUARTERS);
  const floors = Array.from({ length: QUARTERS }, (_, i) => Math.min(...samples.slice(startOf(i), startOf(i + 1))));
  const [, second, third, fourth] = floors;
  return { floors, isGrowing: third - second > noise && fourth - third > noise };
};
