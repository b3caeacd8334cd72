import type { INestApplicationContext } from '@nestjs/common';
import { Access } from '../../apps/gateway/src/access/access.js';
import { UserAdministration } from '../../apps/gateway/src/access/user-administration.js';
import { Patterns } from '../../apps/gateway/src/nest-tcp/patterns.js';
import { operationsOf } from '../../apps/gateway/src/operations/operations.js';
import { GatewayServices } from '../../apps/gateway/src/gateway-services.js';
import { blocks, code, linkTo, table } from './markdown.js';

const INTRODUCTION = `A [Nest TCP](../protocols.md#nest-tcp) pattern is \`{cmd}\`. Its payload has the path, query and body of a route as members, and its answer is the route's
JSON. \`topic\` and \`view\` are \`default\` unless they are named. \`keyBase64\` and \`valueBase64\` carry bytes in place of \`key\` and \`value\`. \`ifMatch\` is an offset or
\`'*'\`. An error is \`{status: 'error', code, outcome, message, details}\`. To resume a tail or watch, send its last \`position\` as \`lastEventId\`.`;

/** The patterns that are no operations, and their routes. */
const OTHER_ROUTES: Readonly<Record<string, string>> = {
  login: 'POST /v1/login',
  tail: 'GET /v1/topics/:topic/tail',
  watch: 'GET /v1/views/:view/watch',
};

/** The answers that differ from those of the route. */
const ANSWERS: Readonly<Record<string, string>> = {
  login: 'Later requests of the connection run as that user.',
  get: `Answers an ${linkTo('Entry object', 'Entry')} or null. An archived one also has \`cause\`, \`partition\` and \`archivedAt\`.`,
  tail: 'Emits `{position, record}`.',
  watch: 'Emits `{event, position}`, with `entry` for `put`, and with `key` and `offset` for `delete` and `expire`.',
};

/** Returns the section of docs/reference/rest.md that lists the patterns of Nest TCP. */
export const nestTcpSection = (gateway: INestApplicationContext): string => {
  const services = gateway.get(GatewayServices);
  const operations = operationsOf(services, gateway.get(UserAdministration));
  const { payloads } = new Patterns(services, gateway.get(Access), operations);
  const rows = [...payloads].map(([cmd, members]) => {
    const route = operations.find(({ pattern }) => pattern === cmd)?.route ?? OTHER_ROUTES[cmd];
    return [
      code(cmd),
      code(`{${Object.keys(members).join(', ')}}`),
      `${linkTo(route.replace(/:(\w+)/g, '{$1}'))}. ${ANSWERS[cmd] ?? ''}`.trim(),
    ];
  });
  return blocks(INTRODUCTION, table(['`cmd`', 'members of the payload', 'works like'], rows));
};
