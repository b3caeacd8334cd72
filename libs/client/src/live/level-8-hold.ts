import { randomUUID } from 'node:crypto';
import { gatewayServiceV1, type IntakeHoldAnswer, type IntakeHoldRequest } from '#wire';
import { tick } from './moments.js';
import type { Pin } from './pins.js';
import { viewsOf, type SharedWatch, type SharedWatches } from './shared-watches.js';

/** A hold is of use only if it comes soon. */
const WAIT = { timeoutMs: 2_000 };

/**
 * Stands in for a pin while the cluster has nodes of 0.6.0, so that busy pages get results during an upgrade. It holds the writes to the
 * watched views until its release, for half a second at most. The run then proves its answers as usual, except for the views that follow
 * PostgreSQL: those stand still while the intake is paused, and are the `views` of the result.
 */
export const holdOnLevel8 = async (first: SharedWatches, watches: readonly SharedWatch[]): Promise<Pin> => {
  const id = randomUUID();
  const viewsAt = (client: SharedWatches): string[] => viewsOf(watches.filter((watch) => watch.watches === client));
  const holdWrites = (isHeld: boolean): Promise<unknown> =>
    Promise.allSettled(
      Array.from(new Set(watches.map((watch) => watch.watches)), (client) =>
        client.parts.router.ask(gatewayServiceV1.holdWrites, { id, views: viewsAt(client), isHeld }, null, WAIT),
      ),
    );
  const views = viewsAt(first);
  const holdIntake = (step: IntakeHoldRequest['step']): Promise<IntakeHoldAnswer | null> =>
    first.parts.router
      .ask(gatewayServiceV1.holdIntake, { id, step, views, busyViews: views }, null, WAIT)
      .catch(() => null);
  await holdWrites(true);
  // Changes from before the hold that are still on their way would outdate the new answers.
  await Promise.all(watches.map(async ({ stream }) => stream?.proofs.prove([])));
  const askedAt = tick();
  const granted = await holdIntake('hold');
  const times = { askedAt, answeredAt: tick(), isAtomic: true, held: null };
  let isReleased = false;
  const hold = {
    confirm: async (): Promise<boolean> => (await holdIntake('confirm'))?.mark === granted?.mark,
    release: (): void => {
      if (!isReleased) void Promise.all([holdWrites(false), holdIntake('release')]);
      isReleased = true;
    },
  };
  return { id, clusterId: first.parts.pins.clusterId, views: new Set(granted?.heldViews), hold, ...times };
};
