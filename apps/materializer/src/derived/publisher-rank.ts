import { TidelineError, murmur2, viewVersionOf } from '#kernel';
import type { Dataflow } from '#views';
import type { Bookmark } from '#wire';

/**
 * Orders the hosts that publish a view, so that none undoes the rows of later code. The bookmark keeps the rank of the last batch:
 *
 *     if `inner` is 0, and in 0.3.0   rank = `version`           time = the rows' log time
 *     otherwise                       rank = 2^31 + `version`    time = `inner`
 */
export interface PublisherRank {
  /** The version of the view itself, which counts first. */
  readonly version: number;
  /**
   * 2^16 × how often the versions of the projections and views in its chain were raised, plus a hash of them. The hash decides between
   * hosts that have raised different ones equally often.
   */
  readonly inner: number;
}

const INNER_RANK_MIN = 2 ** 31;
const HASHES = 2 ** 16;
/** The distance of a record's timestamp from the bookmark's time must fit a double. */
const RAISES_MAX = 2 ** 35;

const versionOf = (id: string): number => viewVersionOf(id) || 1;

/** Returns the rank of the published rows. @throws TidelineError `not-ready` while they come from two versions of a projection */
export const rankOfRows = ({ plan, sources }: Dataflow): PublisherRank => {
  const ids = plan.parts.slice(1).map(({ id }) => id);
  for (const { planned, partitions } of sources.filter((source) => source.planned.partials === null)) {
    const versions = new Set(partitions.map(({ publishedSourceId }) => versionOf(publishedSourceId)));
    if (versions.size > 1)
      throw new TidelineError(
        'not-ready',
        `the partitions of ${planned.view} have versions ${[...versions].join(' and ')}`,
      );
    ids.push(...partitions.slice(0, 1).map(({ publishedSourceId }) => publishedSourceId));
  }
  const raised = ids.filter((id) => versionOf(id) > 1).map((id) => `${id.split('@', 1)[0]}@${versionOf(id)}`);
  const raises = Math.min(
    raised.reduce((sum, id) => sum + versionOf(id) - 1, 0),
    RAISES_MAX,
  );
  const hash = (murmur2(Buffer.from(raised.sort().join())) >>> 0) % HASHES;
  return { version: plan.definition.version, inner: raises === 0 ? 0 : raises * HASHES + hash };
};

export const rankOfBookmark = ({ rank, time }: Bookmark): PublisherRank =>
  rank < INNER_RANK_MIN ? { version: rank, inner: 0 } : { version: rank - INNER_RANK_MIN, inner: time };

export const positionOf = ({ version, inner }: PublisherRank, logTime: number): Omit<Bookmark, 'sequence'> =>
  inner === 0 ? { rank: version, time: logTime } : { rank: INNER_RANK_MIN + version, time: inner };

/** @throws TidelineError `not-ready` if later code than that of `own` has written the topic */
export const assertMayFollow = (own: PublisherRank, last: PublisherRank, topic: string): void => {
  if (last.version > own.version)
    throw new TidelineError('not-ready', `version ${last.version} of the view has written topic ${topic}`);
  if (last.version === own.version && last.inner > own.inner) {
    const message = `a host with later versions of the view's sources has written topic ${topic}; to go back to these, raise the view's own version`;
    throw new TidelineError('not-ready', message);
  }
};
