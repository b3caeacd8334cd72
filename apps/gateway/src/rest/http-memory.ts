import type { Socket } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { TidelineError } from '#kernel';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { SMALL_BYTES_MAX } from '../service/memory/request-memory.js';

/** Counts the unread answers of HTTP connections, streams and WebSockets included. */
export const countAnswers = ({ server }: FastifyInstance, { memory }: ProtocolServices): void => {
  server.on(server instanceof TlsServer ? 'secureConnection' : 'connection', (socket: Socket) => {
    socket.once('close', memory.track({ answerBytes: () => socket.writableLength, drop: () => socket.destroy() }));
  });
};

/** Returns the `preParsing` hook that counts a large body from its first byte until the request is answered. */
export const countBody =
  ({ arrivals }: ProtocolServices) =>
  ({ raw, headers }: FastifyRequest, reply: FastifyReply, _body: unknown, done: () => void): void => {
    // The body's parser begins to listen within `done`.
    done();
    if (headers['transfer-encoding'] === undefined && !(Number(headers['content-length']) > SMALL_BYTES_MAX)) return;
    // The caller may have left while its password was checked, and no further `close` would end the counting.
    if (reply.raw.destroyed) return;
    const sender = {
      requestBytes: 0,
      answerBytes: () => 0,
      drop: (error: TidelineError) => {
        if (raw.complete || reply.sent) raw.socket.destroy();
        else void reply.header('connection', 'close').send(error);
      },
    };
    raw.on('data', ({ length }: Buffer) => (sender.requestBytes += length));
    arrivals.follow(raw, sender, reply.raw);
  };

/** Disconnects a client that reads nothing of a large answer for `slowReaderMs`, even while the budget has room. */
export const limitReadingTime = (reply: FastifyReply, bytes: number, { limits }: ProtocolServices): void => {
  if (bytes > SMALL_BYTES_MAX) reply.raw.setTimeout(limits.slowReaderMs);
};
