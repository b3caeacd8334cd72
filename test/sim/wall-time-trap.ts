import { Boundary } from '#views';

/**
 * Makes the real clock and unseeded random numbers throw during a run. A task given to a real timer runs at the end of the
 * current event instead, so that a subscriber's exception, which rxjs rethrows from a timer, ends the run.
 *
 * The failures of users' functions get no file and line. That place is stored in logs and snapshots, and depends on
 * `Error.stackTraceLimit` and on the working directory, so it would give one seed several traces.
 */
export class WallTimeTrap {
  private readonly setTimeout = globalThis.setTimeout;
  private readonly dateNow = Date.now;
  private readonly performanceNow = performance.now;
  private readonly random = Math.random;
  private readonly placeOf = Boundary.prototype.placeOf;

  constructor(defer: (task: () => void) => void) {
    globalThis.setTimeout = ((task: () => void) => {
      defer(task);
    }) as unknown as typeof globalThis.setTimeout;
    Date.now = performance.now = () => {
      throw new Error('something in the simulation asks for the real time');
    };
    Math.random = () => {
      throw new Error('something in the simulation draws unseeded numbers');
    };
    Boundary.prototype.placeOf = () => null;
  }

  release(): void {
    globalThis.setTimeout = this.setTimeout;
    Date.now = this.dateNow;
    performance.now = this.performanceNow;
    Math.random = this.random;
    Boundary.prototype.placeOf = this.placeOf;
  }
}
