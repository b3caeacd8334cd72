import type { ViewHost } from '../../../apps/materializer/src/view-host.js';

/** A host only halts the view in which an assertion fails, and a restart would hide that. So the run is told at once, and fails. */
export const watchAssertions = (host: ViewHost, fail: (failure: Error) => void): void => {
  host.events.subscribe((event) => {
    if (event.type === 'assertion-failed') fail(event.failure);
  });
};
