import { hostname } from 'node:os';
import { isIP } from 'node:net';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { TidelineError } from '#kernel';
import type { TidelineOptions } from '../options/options.js';
import { isWriteMethod } from './problem-details.js';

export type SiteOptions = Pick<TidelineOptions, 'allowedHosts' | 'corsOrigins' | 'advertiseHost'>;

/** Matches the names that no public name server gives out. */
const LOCAL_NAME = /^[^.]+$|\.(localhost|local|internal)$/;
const METHODS = 'GET, HEAD, POST, PUT, PATCH, DELETE';
const PREFLIGHT_SECONDS = '600';
const KNOWN_HOSTS_MAX = 1000;
const SHOWN_CHARS_MAX = 100;

/** Returns the host of `name:port` in lower case, or null if it is neither a name nor an address. */
const nameOf = (authority: string): string | null => {
  if (!URL.canParse(`http://${authority}`)) return null;
  const url = new URL(`http://${authority}`);
  if (url.username !== '' || url.password !== '' || url.pathname !== '/' || url.search !== '' || url.hash !== '')
    return null;
  return url.hostname.replace(/^\[|\]$|\.$/g, '');
};

const countHosts = (rawHeaders: readonly string[]): number => {
  let count = 0;
  for (let i = 0; i < rawHeaders.length; i += 2) {
    if (rawHeaders[i].length === 4 && rawHeaders[i].toLowerCase() === 'host') count++;
  }
  return count;
};

/**
 * Returns a hook that protects a node from web pages of other sites. It stops DNS rebinding by checking `Host`, and cross-site writes by
 * checking `Sec-Fetch-Site` and `Origin`. The hook returns true if it has answered a CORS preflight itself. It throws `bad-request` |
 * `foreign-host` | `forbidden`.
 */
export const crossSiteGuard = (options: SiteOptions): ((request: FastifyRequest, reply: FastifyReply) => boolean) => {
  const names = new Set([hostname(), options.advertiseHost, ...options.allowedHosts].map((name) => name.toLowerCase()));
  const origins = new Set(options.corsOrigins);
  /** A cache of accepted `Host` headers. The clients of one node send only a few different ones. */
  const known = new Set<string>();

  const checkHost = (authority: string): void => {
    if (known.has(authority)) return;
    const name = nameOf(authority);
    if (name === null) throw new TidelineError('bad-request', 'the host is not a name or an address');
    if (isIP(name) === 0 && !LOCAL_NAME.test(name) && !names.has(name)) {
      throw new TidelineError('foreign-host', `${name.slice(0, SHOWN_CHARS_MAX)} is not among allowed-hosts`);
    }
    if (known.size < KNOWN_HOSTS_MAX) known.add(authority);
  };

  const checkOrigin = ({ headers, method }: FastifyRequest): void => {
    if (!isWriteMethod(method) && headers.upgrade?.toLowerCase() !== 'websocket') return;
    const { origin, host } = headers;
    const site = headers['sec-fetch-site'] ?? 'none';
    // The scheme is not compared, because a proxy may end TLS.
    const isOwn = origin === undefined || (URL.canParse(origin) && new URL(origin).host === host);
    if (isOwn && (site === 'none' || site === 'same-origin')) return;
    const from = origin === undefined ? 'another site' : origin.slice(0, SHOWN_CHARS_MAX);
    throw new TidelineError('forbidden', `a page of ${from} may not do this; cors-origins does not name it`);
  };

  /** Sets the CORS headers for an allowed origin. Returns true if the request was a preflight, which is then answered. */
  const answerCors = (request: FastifyRequest, reply: FastifyReply, origin: string): boolean => {
    // The headers are set on the raw response, because event streams bypass Fastify's reply.
    reply.raw.setHeader('access-control-allow-origin', origin);
    reply.raw.setHeader('access-control-expose-headers', '*');
    if (request.method !== 'OPTIONS' || request.headers['access-control-request-method'] === undefined) return false;
    void reply
      .code(204)
      .header('access-control-allow-methods', METHODS)
      .header('access-control-allow-headers', request.headers['access-control-request-headers'] ?? '*')
      .header('access-control-max-age', PREFLIGHT_SECONDS)
      .send();
    return true;
  };

  return (request, reply) => {
    const { headers, raw } = request;
    if (countHosts(raw.rawHeaders) > 1) throw new TidelineError('bad-request', 'a request has one Host');
    if (headers.host !== undefined) checkHost(headers.host);
    if (!raw.url!.startsWith('/')) {
      const target = /^[a-z][a-z0-9+.-]*:\/\/([^/?#]*)/i.exec(raw.url!);
      if (target !== null) checkHost(target[1]);
    }
    if (origins.size > 0) reply.raw.setHeader('vary', 'origin');
    if (headers.origin !== undefined && origins.has(headers.origin)) return answerCors(request, reply, headers.origin);
    checkOrigin(request);
    return false;
  };
};
