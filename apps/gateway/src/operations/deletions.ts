import { Type } from 'typebox';
import { DeletedMany, DeletionPreview } from '#api';
import { deletionQueryOf } from '#views';
import { json } from '../json/answer-schemas.js';
import { parameters, text } from '../json/request-schema.js';
import { PREVIEW_ROWS_MAX } from '../constraints/deletions.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { operation } from './operation.js';

const WITHHELD =
  'An item of `dependents` counts the rows that the user may read. All other rows share one item for each `onDelete`, whose `topic`, `field` and `rows` are null.';

/** Operations on deletions that reach many rows. */
export const deletionOperations = ({ deletions }: ProtocolServices) => [
  operation({
    id: 'getEntryDependents',
    route: 'GET /v1/views/:view/entries/:key/dependents',
    summary:
      'Counts the rows that the deletion of an entry would delete or change, or that would refuse it, through all levels of `belongsTo`',
    description:
      `It changes nothing, and needs the right to write the key, as the deletion does. ${WITHHELD}\n\n` +
      `The node stops counting after ${PREVIEW_ROWS_MAX.toLocaleString('en')} rows or the time limit of a read, and \`complete\` is then false. Other writers may change the numbers at any time.`,
    answers: { 200: json('The numbers of rows', DeletionPreview) },
    run: async ({ view, key }, { user }) => ({
      json: (await deletions.preview(user, view, key)) satisfies DeletionPreview,
    }),
  }),
  operation({
    id: 'deleteEntries',
    route: 'POST /v1/views/:view/delete-many',
    pattern: 'deleteMany',
    summary:
      "Deletes any number of entries that match a query in steps, with the rows that belong to them; it is the client's `deleteMany`",
    description:
      'The answer comes when all is deleted. Each step is a transaction that leaves no row without its parent, so the request can be ' +
      'repeated after a failure. The user needs the rights to read and write all keys that the query could have.\n\n' +
      `A row with \`onDelete: 'refuse'\` gives \`missing-parent\` before the first step. ${WITHHELD}`,
    body: parameters({
      where: Type.Optional(
        Type.Unknown({ description: 'The conditions, as for find. They must exclude something, and need no index' }),
      ),
      prefix: text('Only keys with this prefix'),
      all: Type.Optional(
        Type.Boolean({ description: 'Delete every entry, or every one with the prefix. It takes the place of where' }),
      ),
    }),
    answers: { 200: json('The numbers of rows', DeletedMany) },
    run: async ({ view, ...options }, { user }) => ({
      json: (await deletions.deleteMany(user, { topic: view, query: deletionQueryOf(options) })) satisfies DeletedMany,
    }),
  }),
];
