import { wordsOf } from '#kernel';
import type { Field, ReadOf } from './field.js';
import { KafkaReader, KafkaWriter, byteLengthOf } from './message-bytes.js';
import { nullableString } from './field.js';

/**
 * A request and its answer, in all versions that this program speaks.
 *
 *     request   int16 API · int16 version · int32 correlation id · nullable string client id (never compact) · [tagged fields] · body
 *     response  int32 correlation id · [tagged fields] · body
 *
 * On a connection each follows its int32 length. Only flexible versions have tagged fields. The ApiVersions response never has them
 * in its header, since the client does not know the broker's versions yet.
 */
export interface Api<Request, RequestWritten, Response, ResponseWritten> {
  readonly key: number;
  readonly versions: readonly [first: number, last: number];
  /** From this version on lengths are varints and structs end in tagged fields. */
  readonly flexibleFrom: number;
  readonly request: Field<Request, RequestWritten>;
  readonly response: Field<Response, ResponseWritten>;
}
export const api = <Request, RequestWritten, Response, ResponseWritten>(
  definition: Api<Request, RequestWritten, Response, ResponseWritten>,
): Api<Request, RequestWritten, Response, ResponseWritten> => definition;

// eslint-disable-next-line typescript/no-explicit-any
export type AnyApi = Api<any, any, any, any>;
export type RequestOf<A extends AnyApi> = ReadOf<A['request']>;
/** The response that `writeResponse` takes: fields that have a default can be left out. */
export type WrittenResponseOf<A extends AnyApi> = Parameters<A['response']['write']>[1];
export type ResponseOf<A extends AnyApi> = ReadOf<A['response']>;

export const API_VERSIONS_KEY = 18;

export interface RequestHeader {
  readonly key: number;
  readonly version: number;
  readonly correlationId: number;
  readonly clientId: string | null;
}

/** Reads the header up to the client id; what follows depends on the API, which the caller looks up. */
export const readRequestHeader = (frame: Buffer): { readonly header: RequestHeader; readonly body: KafkaReader } => {
  const body = new KafkaReader(frame);
  const header = {
    key: body.int16(),
    version: body.int16(),
    correlationId: body.int32(),
    clientId: nullableString.read(body, 0),
  };
  return { header, body };
};

/** Reads the rest of a request whose header says this API, in a version that it has. */
export const readRequest = <Request>(
  { flexibleFrom, request }: Pick<Api<Request, never, unknown, never>, 'flexibleFrom' | 'request'>,
  version: number,
  body: KafkaReader,
): Request => {
  body.flexible = version >= flexibleFrom;
  body.skipTaggedFields();
  return request.read(body, version);
};

export const writeRequest = <Written>(
  { key, flexibleFrom, request }: Pick<Api<unknown, Written, unknown, never>, 'key' | 'flexibleFrom' | 'request'>,
  { version, correlationId, clientId }: Omit<RequestHeader, 'key'>,
  value: Written,
): Buffer => {
  const to = new KafkaWriter();
  to.int32(0);
  to.int16(key);
  to.int16(version);
  to.int32(correlationId);
  nullableString.write(to, clientId, version);
  to.flexible = version >= flexibleFrom;
  to.noTaggedFields();
  request.write(to, value, version);
  return withLength(to.finish());
};

/** Returns the frame in parts, so that the records of a Fetch response reach the socket without a copy. @throws TidelineError `request-too-large` */
export const writeResponse = <Written>(
  { key, flexibleFrom, response }: Pick<Api<unknown, never, unknown, Written>, 'key' | 'flexibleFrom' | 'response'>,
  { version, correlationId }: Pick<RequestHeader, 'version' | 'correlationId'>,
  value: Written,
  bytesMax = Infinity,
): readonly Uint8Array[] => {
  const to = new KafkaWriter(false, bytesMax);
  to.int32(0);
  to.int32(correlationId);
  to.flexible = version >= flexibleFrom;
  if (key !== API_VERSIONS_KEY) to.noTaggedFields();
  response.write(to, value, version);
  const parts = to.finishInParts();
  wordsOf(parts[0]).setInt32(0, byteLengthOf(parts) - LENGTH_BYTES);
  return parts;
};

/** `frame` is a response without its length. */
export const readResponse = <Response>(
  { key, flexibleFrom, response }: Pick<Api<unknown, never, Response, never>, 'key' | 'flexibleFrom' | 'response'>,
  version: number,
  frame: Buffer,
): { readonly correlationId: number; readonly value: Response } => {
  const from = new KafkaReader(frame);
  const correlationId = from.int32();
  from.flexible = version >= flexibleFrom;
  if (key !== API_VERSIONS_KEY) from.skipTaggedFields();
  return { correlationId, value: response.read(from, version) };
};

const LENGTH_BYTES = 4;
const withLength = (frame: Buffer): Buffer => {
  frame.writeInt32BE(frame.length - LENGTH_BYTES);
  return frame;
};
