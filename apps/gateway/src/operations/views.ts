import { Type } from 'typebox';
import { ArchivePage, View, ViewList } from '#api';
import type { LogTopic } from '#command-log';
import { TidelineError, type ViewSettings } from '#kernel';
import type { PartitionHealth, ProjectionDescription, ViewStats } from '#views';
import type { User } from '../access/user.js';
import { json } from '../json/answer-schemas.js';
import { archiveToJson } from '../json/answers.js';
import { flag, parameters, text, wholeNumberOr } from '../json/request-schema.js';
import { keyEncoding, keyOf, timeOf } from '../json/requests.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { constraintsOfViews } from '../service/described-constraints.js';
import { operation } from './operation.js';

const ARCHIVE_LIMIT_MAX = 1000;

/** JSON leaves out these members. */
const WITHHELD = { slots: undefined, entries: undefined, bytes: undefined, digest: undefined };

const statsToJson = (stats: ViewStats, health: readonly PartitionHealth[]) => {
  const withheld = stats.isWithheld === true && WITHHELD;
  const partitions = stats.partitions.map(({ expiryCounts: _forRedis, ...partition }) => ({
    ...partition,
    ...withheld,
    lag: Math.max(0, partition.commitOffset - partition.offset),
  }));
  return {
    ...stats,
    ...withheld,
    partitions,
    /** Committed records not applied yet, all partitions together. */
    lag: partitions.reduce((sum, { lag }) => sum + lag, 0),
    /** Partitions whose view is being rebuilt or cannot be built. It is empty for a healthy view. */
    restoring: health
      .filter(({ view: name }) => name === stats.view || name.startsWith(`${stats.view}@`))
      .map(({ partition, restoring, problem }) => ({ partition, ...restoring, problem })),
  };
};

const settingsOf = ({ view: { kind: _kind, ...settings } }: LogTopic): ViewSettings => settings;

const projectionToJson = (
  description: ProjectionDescription,
  stats: ViewStats | undefined,
  health: readonly PartitionHealth[],
) => ({ ...(stats && statsToJson(stats, health)), ...description, kind: 'projection' as const });

/** Operations that describe views and query their archives. */
export const viewOperations = (services: ProtocolServices) => {
  const { reads, topics, administration, limits, declared, streams } = services;

  const list = async (user: User) => {
    const [stats, projections, health] = await Promise.all([
      reads.stats(user),
      reads.projections(user),
      administration.viewHealth(user),
    ]);
    const maps = stats.filter(({ kind }) => kind === 'map');
    const constraints = constraintsOfViews(declared, user);
    const followersOf = (view: string) => (user.may('read', view) ? streams.followersOf(view) : undefined);
    return [
      ...maps.map((map) => {
        const topic = topics.known(map.topic);
        const related = { constraints: constraints.get(map.topic), followers: followersOf(map.view) };
        return { ...statsToJson(map, health), settings: topic && settingsOf(topic), ...related };
      }),
      ...projections.map((projection) => {
        const found = stats.find(({ view: name, kind }) => name === projection.view && kind === 'projection');
        return { ...projectionToJson(projection, found, health), followers: followersOf(projection.view) };
      }),
    ].map((view) => ({ ...view, readableKeys: user.readableKeys(view.view) }));
  };
  return [
    operation({
      id: 'listViews',
      route: 'GET /v1/views',
      summary: 'Lists all views',
      answers: { 200: json('Views', ViewList) },
      run: async (_asked, { user }) => ({ json: { views: await list(user) } satisfies ViewList }),
    }),
    operation({
      id: 'getView',
      route: 'GET /v1/views/:view',
      summary: "Returns a view's state and statistics",
      description:
        "A topic's own view has the `kind` `map`, and every other view the `kind` `projection`. " +
        'A derived view also has `derived`, which lists its sources, each with its `lag` in records and any `problem`. ' +
        'A stream has `stream`. A user with rights to only some keys gets `isWithheld`, and no counts, sizes or digests.',
      answers: { 200: json('The view', View) },
      run: async ({ view: name }, { user }) => {
        user.know(name);
        const named = (await list(user)).filter((each) => each.view === name);
        // A derived view is described even if its first source is missing, because the description gives the reason.
        if (named.length === 1 && 'derived' in named[0]) return { json: named[0] };
        const { topic } = await topics.current(name);
        const found = named.find(({ kind }) => (kind === 'map') === (topic.name === name));
        if (found) return { json: found };
        throw new TidelineError('not-ready', `no host of view ${name} has answered`);
      },
    }),
    operation({
      id: 'queryArchive',
      route: 'GET /v1/views/:view/archive',
      summary:
        'Lists archived entries in order of expiry, paginated; entries still waiting to be archived are not included',
      description:
        'The list lags by a few tenths of a second. Entries that were deleted or overwritten before their expiry are not archived. ' +
        'While the archive is unavailable, the answer is `not-ready`.',
      query: parameters({
        key: text('Only entries with this key'),
        keyEncoding,
        from: text('Only entries that expired at or after this time: ISO 8601 or Unix milliseconds'),
        to: text('Only entries that expired before this time'),
        newestFirst: flag('List the most recently expired entries first'),
        limit: wholeNumberOr(100, 'Maximum number of entries', 1, ARCHIVE_LIMIT_MAX),
        cursor: Type.Optional(Type.String({ maxLength: 256, description: 'The cursor from the previous page' })),
      }),
      answers: {
        200: json('A page; empty for a view without an archive', ArchivePage),
      },
      run: async ({ view, key, keyEncoding: encoding, from, to, newestFirst, limit, cursor }, { user, reserve }) => {
        await reserve(limits.scanBytesMax);
        const page = await reads.archive(user, {
          view,
          key: key === undefined ? null : keyOf(key, encoding, limits),
          from: timeOf(from, 'from', services.time.clock),
          to: timeOf(to, 'to', services.time.clock),
          newestFirst,
          limit,
          cursor: cursor || null,
        });
        return { json: await archiveToJson(page, services.jsonCheckOf(view)) };
      },
    }),
  ];
};
