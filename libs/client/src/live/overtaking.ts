import { LEVEL_OF, toTidelineError } from '#kernel';
import { PIN_MS } from '#wire';
import { holdOnLevel8 } from './level-8-hold.js';
import type { LiveRun } from './live-run.js';
import type { Pin } from './pins.js';
import { viewsOf, type SharedWatch } from './shared-watches.js';

/** On level 8, a function that is quicker than this runs within the hold, if fetching ahead has not been enough. */
const HELD_RUN_MS_MAX = 300;

/** A live query has this while writers overtake its runs. It gets a pin for the next run, and knows what stands in the way of a result. */
export class Overtaking {
  /** When the first run was overtaken, by the monotonic clock. It is Infinity after a result or an outage. */
  sinceMs = Infinity;
  /** The watches of all runs since the last result, and those whose changes have overtaken the last run. */
  private readonly watches = new Set<SharedWatch>();
  private busy: SharedWatch[] = [];
  private attempts = 0;
  private runMs = 0;
  /** Why the last attempt had no pin, or has lost it; null if it had one. */
  private pinFailure: string | null = null;

  /** Notes a run that has met changes. `runMs` is the time of its function, if that was called. */
  note(run: LiveRun, runMs = this.runMs): this {
    for (const { watch } of run.taken) this.watches.add(watch);
    this.busy = run.outdated.map(({ watch }) => watch);
    this.runMs = runMs;
    this.attempts++;
    this.pinFailure = run.passingFailure?.error.message ?? (run.pin === null ? this.pinFailure : null);
    return this;
  }

  get busyViews(): string[] {
    return viewsOf(this.busy.length > 0 ? this.busy : this.watches);
  }

  /** Whether a hold on level 8 should last while the function runs. */
  get keepsHold(): boolean {
    return this.attempts > 2 && this.runMs < HELD_RUN_MS_MAX;
  }

  /** Resolves with a pin that was asked for after this tick, or with null if the run must do without one. */
  async pin(notBefore: number): Promise<Pin | null> {
    const { busy, attempts } = this;
    const watches = [...this.watches];
    // A function may read with several clients, of which only one has the rights to all its busy views.
    const clients = [...new Set((busy.length > 0 ? busy : watches).map((watch) => watch.watches))];
    const client = clients[attempts % clients.length];
    const { pins, router } = client.parts;
    if (!pins.areOffered) {
      const canHold = (router.description?.level ?? 0) >= LEVEL_OF.liveMoments;
      return canHold && attempts > 1 ? holdOnLevel8(client, watches) : null;
    }
    try {
      const ofCluster = watches.filter((watch) => watch.watches.parts.pins.clusterId === pins.clusterId);
      const pin = await pins.pin(viewsOf(ofCluster), notBefore);
      this.pinFailure = null;
      // A proof allows one busy answer, and a pin of only the quiet views would take that place.
      return busy.length === 0 || busy.some((watch) => watch.isAt(pin)) ? pin : null;
    } catch (thrown) {
      this.pinFailure = toTidelineError(thrown).message;
      return null;
    }
  }

  /** Says why no run has had one moment, and what to change. */
  get advice(): string {
    const clients = new Set(Array.from(this.watches, (watch) => watch.watches));
    if (![...clients].every(({ parts }) => parts.pins.areOffered))
      return 'upgrade all nodes and gateways to 0.7.0 or later';
    if (this.runMs > PIN_MS)
      return `its function takes over ${PIN_MS / 1000} seconds, and makes other reads in each run. Make all reads before the slow work`;
    if (this.pinFailure !== null) return `the cluster has kept no moment for it, since ${this.pinFailure}`;
    if (clients.size > 1) return 'it reads with several clients. Use one client that may read all its views';
    return 'Tideline cannot hold the writers of another Kafka. Read one derived view that joins the data';
  }
}
