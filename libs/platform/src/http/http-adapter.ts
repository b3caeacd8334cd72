/**
 * The HTTP server all apps use: Fastify with a limit on everything (its own timeouts default to none), JSON read
 * by parseJson, and problem details for errors that occur before a route of Nest is reached.
 */
import { STATUS_CODES, maxHeaderSize, type ServerResponse, type IncomingMessage, type Server } from 'node:http';
import { BlockList, isIP, type Socket } from 'node:net';
import type { Server as TlsServer } from 'node:tls';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { TidelineError } from '#kernel';
import type { ConnectionLimits } from '../connection-limits.js';
import { parseJson } from '../safe-json.js';
import type { TidelineOptions } from '../options/options.js';
import type { Stop } from '../stop.js';
import type { TlsFiles } from '../tls-files.js';
import { crossSiteGuard, type SiteOptions } from './cross-site.js';
import { PROBLEM_CONTENT_TYPE, toProblem } from './problem-details.js';
import { ProblemFilter } from './problem-filter.js';
import { RouteMethods } from './route-methods.js';

export type HttpOptions = SiteOptions &
  Pick<TidelineOptions, 'requestBytesMax' | 'keyBytesMax' | 'jsonDepthMax' | 'tlsElsewhere'> & {
    /** The node's limits on connections. If it is absent, all connections are accepted. */
    readonly connections?: ConnectionLimits;
    readonly stop?: Stop;
  };

/** A certificate with its key; see TlsFiles. */
export type HttpTls = Pick<TlsFiles, 'options' | 'onChange'>;

/** Time limit for the headers of a request, and for a TLS handshake. */
const HEADERS_TIMEOUT_MS = 30_000;
/** Time limit for receiving a whole request. Responses have no limit, because tails are endless. */
const REQUEST_TIMEOUT_MS = 60_000;
/** Interval at which Node checks the limits above. Its own default is 30 s. */
const TIMEOUT_CHECK_INTERVAL_MS = 1_000;
/** An idle connection is kept a little longer than the usual 60 s of a proxy in front, so that the proxy closes first. */
const KEEP_ALIVE_TIMEOUT_MS = 72_000;
/** The most pipelined requests that may wait on a connection. Beyond it the socket is paused, so its end is not noticed. */
const WAITING_REQUESTS_MAX = 100;
/** A byte of a key takes up to three characters in a URL. */
const URL_CHARS_PER_BYTE = 3;

/** Routes validate and serialize for themselves. Loading Fastify's own compilers would take a tenth of a cold start. */
const NO_COMPILERS = { buildValidator: (() => () => () => true) as never, buildSerializer: () => () => JSON.stringify };

/** Loopback, link-local and private addresses, those that providers share among customers included. */
const NEARBY = new BlockList();
for (const [network, bits] of [
  ['127.0.0.0', 8],
  ['10.0.0.0', 8],
  ['172.16.0.0', 12],
  ['192.168.0.0', 16],
  ['169.254.0.0', 16],
  ['100.64.0.0', 10],
] as const)
  NEARBY.addSubnet(network, bits, 'ipv4');
NEARBY.addAddress('::1', 'ipv6');
NEARBY.addSubnet('fc00::', 7, 'ipv6');
NEARBY.addSubnet('fe80::', 10, 'ipv6');

/**
 * Implements Fastify's `trustProxy`, which is asked about the peer (hop 0), then about each address of `X-Forwarded-For` from the end. Only
 * the nearest proxy is trusted, because the client may have written the earlier entries of the header.
 */
const isProxyInFront = (address: string, hop: number): boolean =>
  hop === 0 && NEARBY.check(address, isIP(address) === 6 ? 'ipv6' : 'ipv4');

export interface HttpEdge {
  /** The argument of `NestFactory.create(Module, adapter)`. */
  readonly adapter: FastifyAdapter;
  /** The argument of `app.useGlobalFilters(filter)`. */
  readonly filter: ProblemFilter;
}

/** These routes are served while the node drains, and at the limit of connections. */
const PROBES = /^\/(livez|readyz|metrics)(\?|$)/;

/** An embedding application may have a Fastify before 5.5, which reads the router's options only at the top level. Later ones warn of that. */
const adapterWith = (options: Record<string, unknown> & { readonly routerOptions: object }): FastifyAdapter => {
  const adapter = new FastifyAdapter(options);
  if (!/^(4|5\.[0-4])\./.test(adapter.getInstance().version)) return adapter;
  // This router would answer a long key with 404, so the limit is left to the routes.
  return new FastifyAdapter({ ...options, ...options.routerOptions, maxParamLength: maxHeaderSize });
};

/** Java's client asks for HTTP/2 in every request. A server may ignore an upgrade (RFC 9110 §7.8), and then answers as usual. */
function isWebSocketUpgrade(this: Server, { headers }: IncomingMessage): boolean {
  return this.listenerCount('upgrade') > 0 && headers.upgrade?.toLowerCase() === 'websocket';
}

/** Creates the adapter and the filter that goes with it: the filter knows the adapter's routes. */
export function createHttpEdge(
  options: HttpOptions,
  tls: HttpTls | null = null,
  headersTimeoutMs: number = HEADERS_TIMEOUT_MS,
): HttpEdge {
  const timeouts = { headersTimeout: headersTimeoutMs, connectionsCheckingInterval: TIMEOUT_CHECK_INTERVAL_MS };
  const ofServer = { ...timeouts, shouldUpgradeCallback: isWebSocketUpgrade };
  const routes = new RouteMethods();
  const filter = new ProblemFilter(routes);
  const adapter = adapterWith({
    ...(tls === null
      ? { http: ofServer }
      : { https: { ...tls.options, ...ofServer, handshakeTimeout: headersTimeoutMs } }),
    bodyLimit: options.requestBytesMax,
    trustProxy: options.tlsElsewhere && isProxyInFront,
    requestTimeout: REQUEST_TIMEOUT_MS,
    connectionTimeout: 0,
    keepAliveTimeout: KEEP_ALIVE_TIMEOUT_MS,
    // A stop must not wait for tails and idle keep-alive connections.
    forceCloseConnections: true,
    // Fastify's own answer while closing is no problem document; `drainAtStop` takes its place.
    return503OnClosing: false,
    // No route has Nest's middleware, and its hook would cost every request.
    skipMiddie: true,
    // Fastify 4 would take a schema without a type, such as that of a body by its media types, for a list of properties.
    jsonShorthand: false,
    schemaController: { compilersFactory: NO_COMPILERS },
    routerOptions: {
      maxParamLength: options.keyBytesMax * URL_CHARS_PER_BYTE,
      ignoreTrailingSlash: true,
      useSemicolonDelimiter: false,
    },
    frameworkErrors: (error: unknown, request: unknown, reply: unknown) =>
      filter.answer(error, request as FastifyRequest, reply as FastifyReply),
    clientErrorHandler: answerUnreadableRequest,
  });
  const fastify = adapter.getInstance() as unknown as FastifyInstance;
  const stopFollowing = tls?.onChange(() => (fastify.server as unknown as TlsServer).setSecureContext(tls.options));
  if (options.stop) drainAtStop(fastify, filter, options.stop);
  const guardCrossSite = crossSiteGuard(options);
  const waitForPreviousRequest = serializePipelined();
  // All checks share one hook, because each hook costs every request.
  fastify.addHook('onRequest', (request, reply, done) => {
    try {
      const refusal = options.connections?.refusalOf(request.raw.socket);
      if (refusal) {
        void reply.header('connection', 'close');
        if (!PROBES.test(request.url)) throw refusal;
      }
      if (guardCrossSite(request, reply)) return;
      const encoding = request.headers['content-encoding'];
      if (encoding !== undefined && encoding.toLowerCase() !== 'identity') {
        void reply.header('accept-encoding', 'identity');
        throw new TidelineError('unsupported-media-type', `bodies are taken as they are, not with Content-Encoding`);
      }
    } catch (error) {
      return done(error as Error);
    }
    waitForPreviousRequest(request, reply, done);
  });
  fastify.addHook('preClose', (done) => {
    stopFollowing?.();
    done();
  });
  // The headers' total size is limited (16 KiB, Node's default). A limit on their number would drop the rest silently.
  fastify.server.maxHeadersCount = 0;
  options.connections?.guard(fastify.server, 'HTTP');
  fastify.addHook('onRoute', (route) => routes.add(route.url, route.method));
  adapter.useBodyParser('application/json', false, { bodyLimit: options.requestBytesMax }, (_request, body, done) => {
    try {
      done(null, parseJson(body as Buffer, { depthMax: options.jsonDepthMax }));
    } catch (error) {
      done(error as Error, undefined);
    }
  });
  return { adapter, filter };
}

/** Lets a stop wait for the running requests, and refuses all others. A request runs once its body has come, so a slow sender holds nothing. */
function drainAtStop(fastify: FastifyInstance, filter: ProblemFilter, stop: Stop): void {
  // V8 leaves the members in a set's discarded tables until the next full collection. Each reply therefore has a holder that is emptied, or
  // all requests would be moved to the old generation, which costs a read 30 % more CPU time.
  const open = new Set<{ reply: FastifyReply | null }>();
  const unanswered = (): FastifyReply[] =>
    [...open].map(({ reply }) => reply!).filter(({ sent, raw }) => !sent && !raw.headersSent);
  fastify.addHook('preValidation', (request, reply, done) => {
    if (stop.hasBegun && !PROBES.test(request.url)) {
      // An EventSource stops for good on an error status, but reconnects when its connection breaks.
      if (request.headers.accept === 'text/event-stream') return void reply.hijack().raw.destroy();
      void reply.header('connection', 'close');
      return done(new TidelineError('shutting-down', 'this node is stopping; try another'));
    }
    const holder: { reply: FastifyReply | null } = { reply };
    if (!stop.hasBegun && !reply.raw.closed) open.add(holder);
    reply.raw.on('close', () => {
      open.delete(holder);
      holder.reply = null;
    });
    done();
  });
  stop.at('requests', () => unanswered().forEach((reply) => reply.header('connection', 'close')));
  stop.until('requests', () => unanswered().length === 0);
  stop.until('services', () => {
    for (const reply of unanswered())
      filter.answer(
        new TidelineError('timeout', 'the node has stopped before the request ended'),
        reply.request,
        reply,
      );
    return open.size === 0;
  });
}

/**
 * Node delivers all pipelined requests of a connection before any is answered. This hook runs them one at a time, and drops the waiting
 * ones when the connection closes.
 */
function serializePipelined(): (request: FastifyRequest, reply: FastifyReply, done: () => void) => void {
  const connections = new WeakMap<Socket, { newest: ServerResponse; waiting: number }>();
  return ({ raw: { socket } }, { raw: response }, done) => {
    const connection = connections.get(socket);
    if (connection === undefined) {
      connections.set(socket, { newest: response, waiting: 0 });
      return done();
    }
    const before = connection.newest;
    connection.newest = response;
    if (before.closed) return done();
    // Node resumes reading after each request, so the pause is deferred until all received requests are parsed.
    if (++connection.waiting === WAITING_REQUESTS_MAX) process.nextTick(() => socket.pause());
    before.once('close', () => {
      if (socket.destroyed) return;
      if (--connection.waiting < WAITING_REQUESTS_MAX) socket.resume();
      done();
    });
  };
}

/** Answers malformed HTTP and header timeouts. There is no request object yet, only the socket. */
function answerUnreadableRequest(error: NodeJS.ErrnoException, socket: Socket): void {
  if (error.code === 'ECONNRESET' || socket.destroyed) return;
  const [status, problem] =
    error.code === 'ERR_HTTP_REQUEST_TIMEOUT'
      ? [408, new TidelineError('bad-request', 'the request did not arrive in time')]
      : error.code === 'HPE_HEADER_OVERFLOW'
        ? [431, new TidelineError('request-too-large', 'the headers of the request are too large')]
        : [400, new TidelineError('bad-request', 'not an HTTP request')];
  const body = JSON.stringify({ ...toProblem(problem, { write: false }).body, status });
  if (!socket.writable) {
    socket.destroy();
    return;
  }
  socket.end(
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nContent-Type: ${PROBLEM_CONTENT_TYPE}\r\n` +
      `Content-Length: ${Buffer.byteLength(body)}\r\nConnection: close\r\n\r\n${body}`,
  );
}
