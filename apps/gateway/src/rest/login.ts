import { Type } from 'typebox';
import type { FastifyReply } from 'fastify';
import { object, string } from '#api';
import { TidelineError } from '#kernel';
import type { TidelineOptions } from '#platform';
import type { Access } from '../access/access.js';
import { done, json } from '../json/answer-schemas.js';
import { parameters } from '../json/request-schema.js';
import { LOGIN_COOKIE } from './identity.js';
import type { RestServer } from './route-schema.js';

const LOGIN_BYTES_MAX = 16 * 1024;
/** The lifetime of a login cookie. */
const LOGIN_MS = 12 * 60 * 60_000;

/** Browsers silently drop a cookie of more than 4,096 bytes, including its name and attributes. */
const COOKIE_CHARS_MAX = 3_900;

const account = json('Name of the authenticated user; empty if the cluster has no users', object({ user: string }));

/** Routes by which browsers get a cookie in the place of credentials. */
export const registerLoginRoutes = (
  fastify: RestServer,
  access: Access,
  { tlsCert, tlsElsewhere }: Pick<TidelineOptions, 'tlsCert' | 'tlsElsewhere'>,
): void => {
  const secure = tlsCert !== null || tlsElsewhere ? '; Secure' : '';
  const setCookie = (reply: FastifyReply, value: string, seconds: number): FastifyReply =>
    reply.header(
      'set-cookie',
      `${LOGIN_COOKIE}=${value}; Path=/; Max-Age=${seconds}; HttpOnly; SameSite=Strict${secure}`,
    );

  fastify.route({
    method: 'POST',
    url: '/v1/login',
    config: { access: 'open' },
    bodyLimit: LOGIN_BYTES_MAX,
    schema: {
      operationId: 'logIn',
      summary: 'Logs in and sets an HttpOnly cookie, valid for 12 hours or until the token expires if that is sooner',
      body: parameters({
        user: Type.Optional(Type.String({ description: 'User name; omit it with a token' })),
        password: Type.String({ description: 'Password or token' }),
      }),
      response: { 200: account },
    },
    handler: async ({ body, ip }, reply) => {
      const credentials = { name: body.user ?? null, secret: body.password };
      const user = await access.identify(credentials, { door: 'http', address: ip });
      const cookie = access.cookieFor(user, credentials, LOGIN_MS);
      if (cookie !== null) {
        if (cookie.value.length > COOKIE_CHARS_MAX)
          throw new TidelineError(
            'bad-request',
            `the token is longer than what browsers keep, ${COOKIE_CHARS_MAX} characters`,
          );
        setCookie(reply, cookie.value, Math.floor(cookie.lifeMs / 1000));
      }
      return reply.send({ user: user.name });
    },
  });

  fastify.route({
    method: 'GET',
    url: '/v1/login',
    schema: {
      operationId: 'whoAmI',
      summary: 'Returns the user that this request is authenticated as',
      response: { 200: account },
    },
    handler: async ({ user }) => ({ user: user.name }),
  });

  fastify.route({
    method: 'DELETE',
    url: '/v1/login',
    config: { access: 'open' },
    schema: { operationId: 'logOut', summary: 'Logs out by clearing the cookie', response: { 204: done('Done') } },
    handler: async (_request, reply) => setCookie(reply, '', 0).code(204).send(),
  });
};
