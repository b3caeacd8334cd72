import { decode, encode, type Codec, type Pieces } from './codec.js';

/**
 * A call of a framed service: its number and the payloads of both directions. A service is a table of these (messages/).
 * Numbers are unique over all services, so that a frame that reaches the wrong port is an unknown method there and never another call:
 *
 *     0x01xx peers   0x02xx log   0x03xx view   0x04xx gateway   0x05xx cluster   0x06xx channels   0x07xx groups
 *
 * Encoders return a buffer or several pieces that go out one after the other: a batch is never copied into a message.
 * Decoders return views into the payload and throw `malformed-frame` for anything that does not parse to its last byte.
 * `level` is the connection's level, which decides the fields of the messages. It defaults to the first release.
 */
export interface RequestCall<Request, Response, ResponseInput = Response> {
  readonly method: number;
  encodeRequest(request: Request, level?: number): Pieces;
  decodeRequest(payload: Buffer, level?: number): Request;
  encodeResponse(response: ResponseInput, level?: number): Pieces;
  decodeResponse(payload: Buffer, level?: number): Response;
}

export interface StreamCall<Request, Item, ItemInput = Item> {
  readonly method: number;
  encodeRequest(request: Request, level?: number): Pieces;
  decodeRequest(payload: Buffer, level?: number): Request;
  encodeItem(item: ItemInput, level?: number): Pieces;
  decodeItem(payload: Buffer, level?: number): Item;
}

/** The functions that answer the requests of a service, by the names that its table has for them. */
export type Answers<Service> = {
  readonly [name in keyof Service]: Service[name] extends RequestCall<infer Request, infer Response, never>
    ? (request: Request) => Promise<Response>
    : never;
};

export const requestCall = <Request, Response, ResponseInput>(
  method: number,
  request: Codec<Request, NoInfer<Request>>,
  response: Codec<Response, ResponseInput>,
): RequestCall<Request, Response, ResponseInput> => ({
  method,
  encodeRequest: (value, level) => encode(request, value, level),
  decodeRequest: (payload, level) => decode(request, payload, level),
  encodeResponse: (value, level) => encode(response, value, level),
  decodeResponse: (payload, level) => decode(response, payload, level),
});

export const streamCall = <Request, Item, ItemInput>(
  method: number,
  request: Codec<Request, NoInfer<Request>>,
  item: Codec<Item, ItemInput>,
): StreamCall<Request, Item, ItemInput> => ({
  method,
  encodeRequest: (value, level) => encode(request, value, level),
  decodeRequest: (payload, level) => decode(request, payload, level),
  encodeItem: (value, level) => encode(item, value, level),
  decodeItem: (payload, level) => decode(item, payload, level),
});
