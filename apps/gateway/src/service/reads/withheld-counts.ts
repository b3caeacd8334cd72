import type { ProjectionDescription, ViewStats } from '#views';
import type { User } from '../../access/user.js';

/*
 * A user with rights to some keys of a view, such as one tenant's, must not learn how many keys the others have. Offsets stay visible,
 * because the answer to each of the user's own reads and writes has one too.
 */

/** Returns a view's statistics as this user may see them. */
export const shownStats = (user: User, stats: ViewStats): ViewStats => {
  if (user.mayCount(stats.view)) return stats;
  const { view, topic, kind, by } = stats;
  const none = { entries: 0, bytes: 0 };
  const partitions = stats.partitions.map(({ partition, offset, logTime, commitOffset }) => ({
    partition,
    offset,
    logTime,
    commitOffset,
    digest: '',
    ...none,
  }));
  return { view, topic, kind, slots: 0, ...none, partitions, ...(by && { by }), isWithheld: true };
};

/** Leaves out the count of a stream's full keys, unless the user may learn it. */
export const withoutKeyCounts = (user: User, described: ProjectionDescription): ProjectionDescription => {
  if (described.stream === undefined || user.mayCount(described.view)) return described;
  const { fullKeys: _withheld, ...stream } = described.stream;
  return { ...described, stream };
};
