import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { Access } from '../access/access.js';
import { credentialsOf } from '../access/authorization.js';
import type { User } from '../access/user.js';

declare module 'fastify' {
  interface FastifyRequest {
    /** The user who sends the request. */
    user: User;
  }
}

export const LOGIN_COOKIE = 'tideline-login';

const cookieOf = ({ headers: { cookie } }: FastifyRequest): string | undefined =>
  cookie
    ?.split('; ')
    .find((pair) => pair.startsWith(`${LOGIN_COOKIE}=`))
    ?.slice(LOGIN_COOKIE.length + 1);

/** Authenticates each request before it is parsed. On open routes, a client without valid credentials continues as the guest. */
export const identifyRequests = (fastify: FastifyInstance, access: Access): void => {
  fastify.decorateRequest('user', null as never);
  fastify.addHook('onRequest', (request, _reply, done) => {
    const { access: needed } = request.routeOptions.config;
    const enter = (user: User): void => {
      request.user = user;
      try {
        if (needed !== undefined) {
          request.mayMonitor = user.mayEverywhere('monitor');
          request.mayRead = user.mayRead;
        }
        if (needed === 'monitor') user.allowEverywhere('monitor');
        done();
      } catch (error) {
        done(error as Error);
      }
    };
    const reject = (error: Error): void => {
      if (needed === 'open') enter(access.guest('http'));
      else done(error);
    };
    try {
      const shown = credentialsOf(request.headers.authorization);
      const cookie = shown === null ? cookieOf(request) : undefined;
      const credentials = cookie === undefined ? shown : access.credentialsIn(cookie);
      // Probes are answered even before the list of users is loaded.
      if (needed === 'open' && credentials === null && cookie === undefined) return enter(access.guest('http'));
      const known =
        (cookie !== undefined && access.withCookie(cookie, 'http')) || access.identifyNow(credentials, 'http');
      if (known !== null) return enter(known);
      access.identify(credentials, { door: 'http', address: request.ip }).then(enter, reject);
    } catch (error) {
      reject(error as Error);
    }
  });
};
