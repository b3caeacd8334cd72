import { constants, type ServerHttp2Stream } from 'node:http2';
import { status, type ServerInterceptingCall, type ServerInterceptor } from '@grpc/grpc-js';
import { toTidelineError, type TidelineError } from '#kernel';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { errorAnswer } from './status.js';

/** The private members of grpc-js's call that hold its memory. No public interface gives them; the tests of limits fail if they change. */
interface CallInternals {
  readonly stream: ServerHttp2Stream;
  decompressMessage(message: Buffer, encoding: string): Buffer | Promise<Buffer>;
}

/** Puts the requests, unpacked messages and unread answers of gRPC calls under the budget of requests. */
export const countedCalls =
  ({ arrivals, memory, limits }: ProtocolServices): ServerInterceptor =>
  (_method, call) => {
    const internals = call as unknown as CallInternals;
    const { stream } = internals;
    const sender = {
      requestBytes: 0,
      answerBytes: () => stream.writableLength,
      drop: (error: TidelineError) => {
        // A status would wait behind the unread answer.
        if (stream.writableLength > 0) stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
        else call.sendStatus({ ...errorAnswer(error, false), code: status.RESOURCE_EXHAUSTED });
        if (stream.writableLength > 0) stream.destroy();
      },
    };
    stream.on('data', ({ length }: Buffer) => (sender.requestBytes += length));
    arrivals.follow(stream, sender);
    const decompress = internals.decompressMessage.bind(call);
    const unpack = async (message: Buffer, encoding: string): Promise<Buffer> => {
      const reservation = await memory.reserve(limits.requestBytesMax).catch((thrown: unknown) => {
        throw errorAnswer(toTidelineError(thrown), false);
      });
      try {
        const unpacked = await decompress(message, encoding);
        const { release } = reservation.resized(stream.destroyed ? 0 : unpacked.length);
        stream.once('close', () => release());
        return unpacked;
      } finally {
        reservation.release();
      }
    };
    internals.decompressMessage = (message, encoding) =>
      encoding === 'identity' ? decompress(message, encoding) : unpack(message, encoding);
    return call as ServerInterceptingCall;
  };
