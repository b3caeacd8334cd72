import { SnapshotList, array, integer, object, string } from '#api';
import { asOffset } from '#kernel';
import type { SnapshotInfo } from '#views';
import { json } from '../json/answer-schemas.js';
import { parameters, reject, text, wholeNumber } from '../json/request-schema.js';
import { partition } from '../json/requests.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { operation } from './operation.js';

const toJson = (infos: readonly SnapshotInfo[]): SnapshotList => ({
  snapshots: infos.map((info) => ({ ...info, createdAt: new Date(info.createdAt).toISOString() })),
});

/** Operations that list, create and restore the snapshots of a view. */
export const snapshotOperations = ({ administration }: ProtocolServices) => [
  operation({
    id: 'listSnapshots',
    route: 'GET /v1/views/:view/snapshots',
    summary: "Lists a view's snapshots on all nodes, newest first within each partition",
    query: parameters({ host: text('Only snapshots whose host field has this value') }),
    answers: { 200: json('Snapshots', SnapshotList) },
    run: async ({ view, host }, { user }) => {
      const upkeep = await administration.upkeep(user, view);
      const all = await upkeep.snapshots({ view, partition: null, everywhere: true });
      return { json: toJson(all.filter((info) => host === undefined || info.host === host)) };
    },
  }),
  operation({
    id: 'createSnapshots',
    route: 'POST /v1/views/:view/snapshots',
    summary:
      'Snapshots each partition on the node that handles the request; an unchanged partition keeps its latest snapshot',
    query: parameters({ partition }),
    answers: { 201: json('The latest snapshot of each partition', SnapshotList) },
    run: async ({ view, partition: one = null }, { user }) => {
      const upkeep = await administration.upkeep(user, view);
      return { json: toJson(await upkeep.createSnapshots({ view, partition: one })) };
    },
  }),
  operation({
    id: 'restoreSnapshots',
    route: 'POST /v1/views/:view/snapshots/restore',
    summary:
      'Rebuilds the view from a snapshot and the log on the node that handles the request; the old view keeps serving meanwhile',
    query: parameters({
      partition,
      offset: wholeNumber(
        'Use the snapshot at this offset (requires partition); by default the one that restores fastest',
        1,
      ),
    }),
    answers: {
      202: json(
        'The restore has started; restoring in GET /v1/views/{view} shows the progress',
        object({ restored: array(object({ partition: integer, source: string, offset: integer })) }),
      ),
    },
    run: async ({ view, partition: one = null, offset }, { user }) => {
      if (offset !== undefined && one === null) reject('partition', 'is needed with offset');
      const asked = { view, partition: one, offset: offset === undefined ? null : asOffset(offset) };
      const upkeep = await administration.upkeep(user, view);
      return { json: { restored: await upkeep.restoreSnapshots(asked) } };
    },
  }),
];
