import { Readable } from 'node:stream';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { exportView } from '../service/reads/view-export.js';
import { toTidelineError, type ErrorCode } from '#kernel';
import { toProblem } from '#platform';
import { recordToJson, type JsonCheck } from '#wire';
import type { FastifyReply } from 'fastify';
import { dataHeaders } from '../json/answer-schemas.js';
import { changeToJson } from '../json/answers.js';
import { EventStream } from './event-stream.js';
import { webSocketTail, withLastEventId } from './web-socket.js';
import { parameters } from '../json/request-schema.js';
import { tailOf, tailParameters, watchOf, watchParameters } from '../json/requests.js';
import { formatPosition } from '../service/streams/stream-position.js';
import type { ReaderStream } from '../service/streams/reader-stream.js';
import type { WatchItem } from '../service/streams/watch-stream.js';
import { headers, inPath, leaderHeaders, type RestServer } from './route-schema.js';

const events = (description: string) => ({
  description,
  content: { 'text/event-stream': { schema: { type: 'string' } } },
  headers: dataHeaders,
});

/** An EventSource never reconnects after a status other than 200, so the start of a stream is retried for this long. */
const START_MS_MAX = 10_000;
const START_PAUSE_MS = 200;
const TRANSIENT_ERRORS: ReadonlySet<ErrorCode> = new Set([
  'no-leader',
  'not-leader',
  'not-ready',
  'connection-lost',
  'timeout',
]);

const EXPORT_TYPE = 'application/vnd.tideline.view-export';

/** Registers tails and watches as Server-Sent Events, and the export of a view. */
export const registerStreamRoutes = (fastify: RestServer, services: ProtocolServices): void => {
  const { clock, scheduler } = services.time;

  /** Starts a stream and sends its items. An error before the start is an ordinary HTTP answer. */
  const send = async <Chunk extends { release(): void }, Item>(
    reply: FastifyReply,
    name: string,
    start: () => Promise<ReaderStream<Chunk, Item>>,
    eventOf: (item: Item) => { readonly event: string; readonly data: string },
  ): Promise<FastifyReply> => {
    const { raw } = reply;
    const endMs = clock.monotonicMs() + START_MS_MAX;
    const startInTime = (): ReturnType<typeof start> =>
      start().catch(async (thrown: unknown) => {
        const { code } = toTidelineError(thrown);
        if (!TRANSIENT_ERRORS.has(code) || clock.monotonicMs() >= endMs || raw.destroyed) throw thrown;
        await new Promise<void>((resolve) => scheduler.after(START_PAUSE_MS, resolve));
        return startInTime();
      });
    const stream = await startInTime();
    reply.hijack();
    // A response that has closed meanwhile emits no further event, so nothing would ever end its heartbeat.
    if (raw.destroyed) {
      stream.end(null);
      return reply;
    }
    raw.once('close', () => stream.end(null));
    const source = {
      eventOf,
      get positionText() {
        return stream.positionText;
      },
    };
    const out = new EventStream(raw, services, source, leaderHeadersOf(services, name));
    stream.giveTo(out).then(
      () => out.end(null),
      (error: unknown) => out.end(toTidelineError(error)),
    );
    return reply;
  };

  fastify.route({
    method: 'GET',
    url: '/v1/topics/:topic/tail',
    exposeHeadRoute: false,
    ...webSocketTail(services),
    schema: {
      operationId: 'tailTopic',
      summary: 'Streams records as they are committed, as Server-Sent Events or over a WebSocket',
      description:
        'To resume without loss, send the `id` of the last event as `Last-Event-ID`. Rejected writes are left out. ' +
        'A reader that stalls for 30 s is dropped, and the event `end` gives the reason whenever the server closes a tail.\n\n' +
        'A WebSocket gets messages `{"position", "record"}`, and finally `{"end": problem}`.',
      params: inPath('topic'),
      querystring: parameters(tailParameters),
      headers: headers({ 'Last-Event-ID': 'Resume after this position; overrides from' }),
      response: { 200: events('Events: record (id is the position, data is a Record), end (data is a Problem)') },
    },
    handler: async ({ user, params: { topic }, query, headers }, reply) => {
      const asked = tailOf(topic, withLastEventId(query, headers), services);
      return send(
        reply,
        topic,
        () => services.tail(user, asked),
        ({ record, partition }) => ({
          event: 'record',
          data: recordToJson(record, partition, services.jsonCheckOf(topic)),
        }),
      );
    },
  });

  fastify.route({
    method: 'GET',
    url: '/v1/views/:view/watch',
    exposeHeadRoute: false,
    schema: {
      operationId: 'watchView',
      summary: 'Streams the current entries and then their changes, as Server-Sent Events',
      description:
        'To resume without loss, send the `id` of the last event as `Last-Event-ID`. ' +
        'With `current=false`, a resumed watch sends each changed key once, with its current value. ' +
        "A node remembers a partition's last 16,384 changes until 5 minutes after its last watch has ended. " +
        'If it cannot resume, it sends `restart`: discard your entries then. ' +
        'A watch of a derived view may skip intermediate values, and always gets `restart` when it resumes.\n\n' +
        'Evictions come as `expire`. ' +
        'A reader that stalls for 30 s is dropped, and a watch that is 65,536 changes behind ends with `too-slow`.',
      params: inPath('view'),
      querystring: parameters(watchParameters),
      headers: headers({ 'Last-Event-ID': 'Resume after this position' }),
      response: {
        200: events(
          'Events: put (data is an Entry), delete and expire (key and offset), live (all current entries have been sent), restart (the changes since Last-Event-ID are unavailable; data is a Problem), end',
        ),
      },
    },
    handler: async ({ user, params: { view }, query, headers }, reply) => {
      const asked = watchOf(view, withLastEventId(query, headers));
      return send(
        reply,
        view,
        () => services.watch(user, asked),
        (item) => ({ event: item.type, data: watchedToJson(item, services.jsonCheckOf(view)) }),
      );
    },
  });

  fastify.route({
    method: 'GET',
    url: '/v1/views/:view/export',
    exposeHeadRoute: false,
    schema: {
      operationId: 'exportView',
      summary: 'Exports all entries of a map view as one file, from a fresh snapshot of each partition',
      params: inPath('view'),
      response: {
        200: {
          description: 'The export, for tideline import --view; truncated if an error occurs during the transfer',
          content: { [EXPORT_TYPE]: { schema: { type: 'string', format: 'binary' } } },
        },
      },
    },
    handler: async ({ user, params: { view } }, reply) => {
      const pieces = await exportView(services, user, view);
      // A later error aborts the connection, which leaves the file without its end marker.
      return reply.type(EXPORT_TYPE).send(Readable.from(pieces, { objectMode: false }));
    },
  });
};

const watchedToJson = (item: WatchItem, isJson: JsonCheck): string => {
  if (item.type === 'live') return `{"position":"${formatPosition(item.positions)}"}`;
  if (item.type === 'restart') return JSON.stringify(toProblem(item.error, { write: false }).body);
  return changeToJson(item, isJson);
};

const leaderHeadersOf = ({ topics }: ProtocolServices, topic: string): Record<string, string> => {
  const { name } = topics.known(topic) ?? topics.knownView(topic)?.topic ?? { name: topic };
  return leaderHeaders(topics.leaderOf({ topic: name, partition: 0 }));
};
