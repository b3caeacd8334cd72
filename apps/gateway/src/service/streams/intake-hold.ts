import type { LogTopic } from '#command-log';
import { KAFKA_INTAKE, TidelineError } from '#kernel';
import type { IntakeHoldAnswer, IntakeHoldRequest } from '#wire';
import type { User } from '../../access/user.js';
import type { GatewayLimits } from '../gateway-options.js';
import type { WatchParts } from './watch-stream.js';

const VIEWS_MAX = 256;
const ID_CHARS_MAX = 64;
/** A hold is of use only if it comes soon. */
const TIMEOUT_MS = 1_500;
const NOT_HELD: IntakeHoldAnswer = { heldViews: [], mark: '' };

const followsPostgres = ({ intake }: LogTopic): boolean => intake !== undefined && intake !== KAFKA_INTAKE;

/** @throws TidelineError `method-not-allowed` */
export const assertClientHolds = ({ clientHolds }: Pick<GatewayLimits, 'clientHolds'>): void => {
  if (clientHolds === 'refuse')
    throw new TidelineError(
      'method-not-allowed',
      'no client may hold writes (--client-holds refuse): upgrade it to 0.7.0',
    );
};

/**
 * Passes the hold of a 0.6.0 client's live query on to the intake of PostgreSQL (intake-holds.ts in apps/materializer). See `gatewayServiceV1.holdIntake`.
 * @throws (rejects) TidelineError `forbidden` · `bad-request` · `not-ready`
 */
export const holdIntake = async (
  { topics, views: hosts, limits }: Pick<WatchParts, 'topics' | 'views'> & { readonly limits: GatewayLimits },
  user: User,
  { id, step, views, busyViews }: IntakeHoldRequest,
): Promise<IntakeHoldAnswer> => {
  if (views.length > VIEWS_MAX || busyViews.length > VIEWS_MAX || id.length > ID_CHARS_MAX)
    throw new TidelineError(
      'bad-request',
      `a hold has at most ${VIEWS_MAX} views, and an id of ${ID_CHARS_MAX} characters`,
    );
  user.enter();
  assertClientHolds(limits);
  for (const view of views) user.allowSome('read', view);
  await Promise.all(views.map((view) => topics.readable(view)));
  const heldViews = views.filter((view) => topics.topicsBehind(view).some(followsPostgres));
  const behind = [...new Set(heldViews.flatMap((view) => topics.topicsBehind(view)))];
  // A view that also has other sources would not stand still, and its default reads would wait for the end of the hold.
  if (!behind.every(followsPostgres) || !busyViews.some((view) => heldViews.includes(view))) return NOT_HELD;
  const hold = { id: `${user.name} ${id}`, step };
  const answers = await Promise.all(
    behind.map(({ name }) => hosts.drainIntake!({ topic: name, timeoutMs: TIMEOUT_MS, isForwarded: false, hold })),
  );
  const marks = answers.map(({ mark }) => mark ?? '');
  return marks.includes('') ? NOT_HELD : { heldViews, mark: marks.join(' ') };
};
