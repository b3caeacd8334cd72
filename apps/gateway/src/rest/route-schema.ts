import type { IncomingMessage, ServerResponse } from 'node:http';
import type {
  FastifyBaseLogger,
  FastifyInstance,
  FastifyTypeProvider,
  RawServerDefault,
  RouteOptions,
  onRequestHookHandler,
} from 'fastify';
import { Type, type Static, type TObject, type TSchema, type TString } from 'typebox';
import type { PartitionLeader } from '#command-log';
import { NO_NODE, TidelineError } from '#kernel';
import { isWriteMethod } from '#platform';
import type { Json } from '../json/answer-schemas.js';
import { parameters, requestCheck } from '../json/request-schema.js';

/** Gives handlers the types of the schemas of their routes. */
interface SchemaTypes extends FastifyTypeProvider {
  readonly validator: this['schema'] extends TSchema ? Static<this['schema']> : unknown;
  readonly serializer: unknown;
}

export type RestServer = FastifyInstance<
  RawServerDefault,
  IncomingMessage,
  ServerResponse,
  FastifyBaseLogger,
  SchemaTypes
>;

const NO_PARAMETERS = parameters({});

/** Validates the scope's queries and JSON bodies with the routes' schemas. All other schemas serve only the OpenAPI document. */
export const useRouteSchemas = (scope: FastifyInstance): RestServer => {
  scope.setValidatorCompiler<TObject>(({ schema, httpPart, contentType }) => {
    // Fastify 4 does not ask for each media type of a body, but gives them all as `content`.
    const isByMediaType = contentType !== undefined || 'content' in schema;
    if (httpPart !== 'querystring' && (httpPart !== 'body' || isByMediaType)) return () => true;
    const check = requestCheck(schema);
    return (given) => ({ value: check(given) });
  });
  scope.addHook('onRoute', (route) => {
    route.schema = { querystring: NO_PARAMETERS, tags: [route.url.split('/')[2]], ...route.schema };
    if (isWriteMethod(String(route.method))) route.onRequest = conditionCheck(route);
  });
  return scope.withTypeProvider<SchemaTypes>();
};

const IN_PATH = {
  topic: 'Name of a topic',
  partition: 'Number of the partition',
  view: "Name of a view; a topic's own view has the topic's name",
  key: 'Key of an entry, percent-encoded',
  position: 'partition:offset of the event',
  node: 'Id of a node',
  group: 'Name of a consumer group',
  user: 'Name of a user',
  token: 'Id of the token',
};

/** Describes the path parameters of a route. */
export const inPath = <Name extends keyof typeof IN_PATH>(...names: readonly Name[]) =>
  Type.Object(
    Object.fromEntries(names.map((name) => [name, Type.String({ description: IN_PATH[name] })])) as Record<
      Name,
      TString
    >,
  );

/** Describes request headers, given as descriptions by name. */
export const headers = (described: Readonly<Record<string, string>>): Json => ({
  type: 'object',
  properties: Object.fromEntries(
    Object.entries(described).map(([name, description]) => [name, { type: 'string', description }]),
  ),
});

export const WRITE_CONDITIONS = {
  'If-Match': 'One or more ETags ("OFFSET"): only if the entry\'s ETag is among them; *: only if the entry exists',
  'If-None-Match': "*: only if the entry does not exist; ETags: only if the entry's ETag is not among them",
  'If-Unmodified-Since': 'Only if the entry was not written after this time, as given by Last-Modified',
};
export const READ_CONDITIONS = {
  ...WRITE_CONDITIONS,
  'If-None-Match': 'ETags that the client has cached; the response is 304 if one is current',
};

/** Headers that change the meaning of a write. */
const CONDITIONS = [...Object.keys(WRITE_CONDITIONS), 'Content-Range'];

/** Rejects a write with a conditional header that its route does not evaluate, since the write would ignore the condition. */
const conditionCheck = ({ schema }: RouteOptions): onRequestHookHandler => {
  const known = (schema?.headers as { readonly properties?: object } | undefined)?.properties ?? {};
  const unknown = CONDITIONS.filter((name) => !(name in known)).map((name) => ({ name, key: name.toLowerCase() }));
  return ({ headers: given }, _reply, done) => {
    const name = unknown.find(({ key }) => given[key] !== undefined)?.name;
    if (name === undefined) return done();
    const instead =
      name === 'Content-Range'
        ? 'a value is written whole'
        : 'conditions go with PUT and DELETE of an entry, and as "conditions" into POST /v1/views/{view}/transactions';
    done(
      new TidelineError('bad-request', `${name} is not evaluated here: ${instead}`, { details: { parameter: name } }),
    );
  };
};

/** The leader's headers are omitted while no leader is known, and if the log is not a Tideline cluster. */
export const leaderHeaders = ({ term, node, consistency }: PartitionLeader): Record<string, string> => {
  const given: Record<string, string> =
    node === NO_NODE ? {} : { 'tideline-term': String(term), 'tideline-node': String(node) };
  if (consistency) given['tideline-consistency'] = consistency;
  return given;
};
