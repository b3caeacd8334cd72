import type { ClusterAdmin } from '#command-log';
import { TidelineError, logTimeNow, type Clock, type Rng } from '#kernel';
import type { KnownRelease, Proposal } from './release-history.js';
import type { ReleaseLog } from './release-log.js';
import { hostsOf } from './release-turns.js';

/** The request of `tideline deploy`. `after` is the number of the last release that it has seen. */
export type ReleaseOrder = Omit<Proposal, 'number' | 'id' | 'user' | 'time'> & { readonly after: number };

export interface ReleaseDeskParts {
  readonly log: ReleaseLog;
  readonly cluster: ClusterAdmin;
  readonly clock: Clock;
  readonly ids: Rng;
  /** Resolves with a reason to take no release, or with null. */
  readonly whyUnsafe: () => Promise<string | null>;
}

/** Takes the calls of `tideline deploy` at a gateway. It checks no rights. All methods reject with a TidelineError. */
export class ReleaseDesk {
  constructor(private readonly parts: ReleaseDeskParts) {}

  /** `hosts` names those that are up, for which a release waits. */
  async list(): Promise<{ readonly releases: readonly KnownRelease[]; readonly hosts: string[] }> {
    const { log, cluster } = this.parts;
    await log.catchUp();
    return { releases: log.history.all, hosts: hostsOf(cluster.describe()) };
  }

  async storePiece(piece: Buffer): Promise<number> {
    await this.assertSafe();
    return this.parts.log.storePiece(piece);
  }

  pieceAt(offset: number): Promise<Buffer> {
    return this.parts.log.pieceAt(offset);
  }

  /** Returns the release's number. Of two concurrent proposals, one fails with `condition-failed`. */
  async propose(user: string, { after, ...order }: ReleaseOrder): Promise<number> {
    const { log, cluster, clock, ids } = this.parts;
    const { history } = log;
    await this.assertSafe();
    if (hostsOf(cluster.describe()).length === 0)
      throw new TidelineError('bad-request', 'no host of views is up: start a materializer with --deploys');
    await log.catchUp();
    const { staged } = history;
    if (staged !== null) {
      const message = `release ${staged.proposal.number} of ${staged.proposal.user} is being built. Wait for it, or abandon it with: tideline deploy --cancel`;
      throw new TidelineError('condition-failed', message);
    }
    const number = after + 1;
    const id = `${ids.nextU32()}-${ids.nextU32()}`;
    if (history.lastNumber === after)
      await log.append({ type: 'proposed', ...order, number, id, user, time: logTimeNow(clock) });
    if (history.all.some(({ proposal }) => proposal.id === id)) return number;
    throw new TidelineError(
      'condition-failed',
      `release ${history.lastNumber} of another deploy has come first. Look at it with: tideline deploy --list`,
    );
  }

  /** Abandons the staged release, and returns its number. */
  async cancel(user: string): Promise<number> {
    const { log } = this.parts;
    await log.catchUp();
    const { staged } = log.history;
    if (staged === null) throw new TidelineError('condition-failed', 'no release is being built');
    const { number } = staged.proposal;
    await log.append({ type: 'abandoned', number, why: `${user} has cancelled it` });
    if (staged.state === 'abandoned') return number;
    throw new TidelineError(
      'condition-failed',
      `release ${number} serves already. Take it back with: tideline deploy --rollback`,
    );
  }

  private async assertSafe(): Promise<void> {
    const why = await this.parts.whyUnsafe();
    if (why !== null) throw new TidelineError('forbidden', why);
  }
}
