import { Metadata, type ServerWritableStream } from '@grpc/grpc-js';
import type { User } from '../access/user.js';
import { tailOf, tailParameters, watchOf, watchParameters } from '../json/requests.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import type { GatewayLimits } from '../service/gateway-options.js';
import type { StreamReader } from '../service/streams/reader-stream.js';
import { formatPosition } from '../service/streams/stream-position.js';
import type { TailedRecord } from '../service/streams/tail-stream.js';
import type { WatchItem } from '../service/streams/watch-stream.js';
import { entryMessage, keyMessage, messageCheck, name, recordMessage, type Message } from './messages.js';

/** A started stream, and the conversion of its items to messages. */
export interface Source<Item = never> {
  readonly stream: {
    readonly positionText: string;
    giveTo(reader: StreamReader<Item>): Promise<void>;
    end(error: null): void;
  };
  readonly messageOf: (item: Item) => Message;
  /** The message that comes in front of the items. */
  readonly first?: Message;
}

export type Streams = Readonly<Record<string, (user: User, request: Message) => Promise<Source>>>;

/** gRPC has no header Last-Event-ID, and calls the position `after`. */
const withPosition = ({ after, ...rest }: Message): Message => ({ ...rest, ...(after ? { lastEventId: after } : {}) });

/** The server-streaming methods. */
export const streamMethods = (services: ProtocolServices): Streams => {
  const checkTail = messageCheck({ topic: name, ...tailParameters });
  const checkWatch = messageCheck({ view: name, ...watchParameters });
  return {
    Tail: async (user, request): Promise<Source<TailedRecord>> => {
      const given = checkTail(withPosition(request));
      const stream = await services.tail(user, tailOf(given.topic, given, services));
      return {
        stream,
        messageOf: ({ partition, record }) => ({
          record: recordMessage(record, partition),
          position: stream.positionText,
        }),
        ...(given.positions && { first: { position: stream.positionText } }),
      };
    },
    Watch: async (user, { onlyChanges = false, ...request }): Promise<Source<WatchItem>> => {
      const given = checkWatch({ ...withPosition(request), current: !onlyChanges });
      const stream = await services.watch(user, watchOf(given.view, given));
      const messageOf = (item: WatchItem): Message => {
        const said = { type: item.type.toUpperCase(), position: stream.positionText };
        switch (item.type) {
          case 'put':
            return { ...said, entry: entryMessage(item.entry) };
          case 'delete':
          case 'expire':
            return { ...said, entry: { ...keyMessage(item.key), offset: item.offset } };
          case 'live':
            return { ...said, position: formatPosition(item.positions) };
          case 'restart':
            return said;
        }
      };
      return { stream, messageOf };
    },
  };
};

/** Sends a stream at the client's pace, and resolves when it has ended. @throws (rejects) the stream's error */
export const send = async (
  call: ServerWritableStream<Message, Message>,
  { stream, messageOf, first }: Source,
  { streamBufferBytesMax }: GatewayLimits,
): Promise<void> => {
  const stop = (): void => stream.end(null);
  call.on('cancelled', stop);
  if (call.cancelled) return stop();
  // The initial metadata tells the client that the stream has started, even if no item follows for a long time.
  call.sendMetadata(new Metadata());
  let bytesWaiting = 0;
  let resume: (() => void) | null = null;
  const write = (message: Message): void => {
    const bytes = MESSAGE_BYTES + bytesOf(message);
    bytesWaiting += bytes;
    call.write(message, () => {
      bytesWaiting -= bytes;
      if (resume === null || bytesWaiting >= streamBufferBytesMax) return;
      resume();
      resume = null;
    });
  };
  if (first !== undefined) write(first);
  await stream.giveTo({
    take: (item) => {
      write(messageOf(item));
      return bytesWaiting < streamBufferBytesMax;
    },
    whenReady: (callback) => (resume = callback),
  });
};

/** Estimated bytes of a message without its value. */
const MESSAGE_BYTES = 256;

const bytesOf = ({ record, entry }: Message): number =>
  ((record ?? entry) as { readonly value?: Buffer | null } | undefined)?.value?.length ?? 0;
