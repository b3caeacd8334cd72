import { Type } from 'typebox';
import { array, described, integer, object, string, time, type JsonOf } from './schema-parts.js';

export const ReleaseArchive = object({
  hash: described(Type.String({ pattern: '^[0-9a-f]{32}$' }), 'The first half of the SHA-256 of the unpacked archive'),
  offsets: described(
    Type.Array(Type.Integer({ minimum: 1 }), { minItems: 1, maxItems: 10_000 }),
    'The offsets of its pieces',
  ),
});
export type ReleaseArchive = JsonOf<typeof ReleaseArchive>;

export const Release = object({
  number: integer,
  state: Type.Enum(['staged', 'serving', 'replaced', 'abandoned']),
  time,
  user: string,
  message: string,
  packages: ReleaseArchive,
  own: ReleaseArchive,
  changes: described(
    array(string),
    'What happens to each view that differs; empty until a host has loaded the release',
  ),
  versions: described(
    array(object({ view: string, version: integer })),
    'The version under which the nodes run each view',
  ),
  why: described(string, 'Why the release was abandoned; otherwise empty'),
  reports: described(
    array(
      object({
        by: string,
        step: Type.Enum(['waiting', 'loading', 'loaded', 'building', 'steady', 'ready', 'serving', 'failing']),
        text: string,
      }),
    ),
    'How far each process has got',
  ),
});
export type Release = JsonOf<typeof Release>;

export const ReleaseList = object({
  releases: described(array(Release), 'The last 20 releases and the serving one, the oldest first'),
  hosts: described(array(string), 'The hosts of views that are up, for which a release waits'),
  pieceBytesMax: described(integer, 'The size of the pieces that this node takes'),
});
export type ReleaseList = JsonOf<typeof ReleaseList>;
