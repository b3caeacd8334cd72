import type { IncomingHttpHeaders } from 'node:http';
import type { Duplex } from 'node:stream';
import type { WebSocket } from '@fastify/websocket';
import { afterRunningTime, toTidelineError, type ErrorCode } from '#kernel';
import { toProblem } from '#platform';
import { recordToJson } from '#wire';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { Given } from '../json/request-schema.js';
import { tailOf, type tailParameters } from '../json/requests.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { allowReading } from '../service/records/record-filter.js';
import type { TailRequest } from '../service/streams/tail-stream.js';
import { webSocketPlugin } from './fastify-plugins.js';

type TailQuery = Given<typeof tailParameters>;

/** The size limit of a client's message. Clients' messages are ignored. */
const MESSAGE_BYTES_MAX = 4096;
/** Time that a client has to answer a close frame. */
const CLOSE_TIMEOUT_MS = 5_000;
const NORMAL = 1000;
const INTERNAL_ERROR = 1011;
const CLOSE_CODES: Partial<Record<ErrorCode, number>> = {
  'shutting-down': 1001,
  internal: INTERNAL_ERROR,
  'too-slow': 1013,
  overloaded: 1013,
};

/** Enables WebSocket upgrades for the routes with a `wsHandler` that are registered after this call. */
export const acceptWebSockets = (fastify: FastifyInstance): void => {
  // The options are a separate constant because the types of `ws` lack closeTimeout.
  const options = { maxPayload: MESSAGE_BYTES_MAX, closeTimeout: CLOSE_TIMEOUT_MS };
  void fastify.register(webSocketPlugin, {
    options,
    // `ws` has already answered an invalid frame when this handler runs.
    errorHandler: (_error, socket) => socket.close(INTERNAL_ERROR),
  });
};

/** The options that let a route take WebSockets, too. */
export const webSocketTail = (services: ProtocolServices) => ({
  /** An invalid request is rejected before the upgrade. */
  preHandler: async (request: FastifyRequest): Promise<void> => {
    if (!request.ws) return;
    const asked = askedOf(services, request);
    allowReading(request.user, asked.topic, asked);
    await services.topics.topic(asked.topic);
  },
  wsHandler: (socket: WebSocket, request: FastifyRequest): Promise<void> => sendTail(services, socket, request),
});

/** Returns the query with the Last-Event-ID header, which overrides the parameter `lastEventId`. */
export const withLastEventId = <Query extends { readonly lastEventId?: string }>(
  query: Query,
  headers: IncomingHttpHeaders,
): Query => {
  const lastEventId = headers['last-event-id'];
  return lastEventId === undefined ? query : { ...query, lastEventId: String(lastEventId) };
};

const askedOf = (services: ProtocolServices, { params, query, headers }: FastifyRequest): TailRequest =>
  tailOf((params as { topic: string }).topic, withLastEventId(query as TailQuery, headers), services);

/**
 * Tails over WebSocket, at the path of the SSE ones and with the same parameters. Messages are `{"position": …, "record": {…}}`; the last one
 * before the server closes is `{"end": problem}`, and with `positions` the first is `{"position": …}`: where the stream begins.
 */
const sendTail = async (services: ProtocolServices, socket: WebSocket, request: FastifyRequest): Promise<void> => {
  const { limits, time } = services;
  const connection = request.raw.socket;
  let isCorked = false;
  const send = (message: string, sent?: () => void): void => {
    if (!isCorked) {
      // The messages of one turn of the event loop go out in one write.
      isCorked = true;
      connection.cork();
      time.scheduler.defer(() => {
        isCorked = false;
        connection.uncork();
      });
    }
    socket.send(message, sent);
  };
  socket.on('close', keepAlive(services, socket, connection));
  try {
    const asked = askedOf(services, request);
    const tail = await services.tail(request.user, asked);
    socket.on('close', () => tail.end(null));
    if (socket.readyState !== socket.OPEN) tail.end(null);
    if ((request.query as TailQuery).positions) send(`{"position":"${tail.positionText}"}`);
    let resume: (() => void) | null = null;
    const hasRoom = (): boolean => socket.bufferedAmount < limits.streamBufferBytesMax;
    const sent = (): void => {
      if (resume === null || !hasRoom()) return;
      resume();
      resume = null;
    };
    await tail.giveTo({
      take: ({ partition, record }) => {
        const json = recordToJson(record, partition, services.jsonCheckOf(asked.topic));
        send(`{"position":"${tail.positionText}","record":${json}}`, sent);
        return hasRoom();
      },
      whenReady: (callback) => (resume = callback),
    });
    socket.close(NORMAL);
  } catch (thrown) {
    const error = toTidelineError(thrown);
    send(JSON.stringify({ end: toProblem(error, { write: false }).body }));
    socket.close(CLOSE_CODES[error.code] ?? NORMAL, error.code);
  }
};

/** Pings at each heartbeat, and disconnects a client that sent nothing since the last ping. Returns a function that stops it. */
const keepAlive = ({ limits, time }: ProtocolServices, socket: WebSocket, connection: Duplex): (() => void) => {
  let hasReceived = true;
  connection.on('data', () => (hasReceived = true));
  const beat = (): void => {
    cancel = afterRunningTime(time.scheduler, limits.heartbeatMs, beat);
    // A client that is behind is not pinged.
    if (connection.writableLength > 0) return;
    if (!hasReceived) socket.terminate();
    else socket.ping();
    hasReceived = false;
  };
  let cancel = afterRunningTime(time.scheduler, limits.heartbeatMs, beat);
  return () => cancel();
};
