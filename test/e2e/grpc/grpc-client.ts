import { connect, type IncomingHttpHeaders } from 'node:http2';
import { join } from 'node:path';
import { Client, Metadata, credentials, type ClientReadableStream, type ServiceError } from '@grpc/grpc-js';
import { loadSync, type ServiceDefinition } from '@grpc/proto-loader';

export const PROTO_FILE = join(process.cwd(), 'apps/gateway/src/grpc/tideline.proto');

export const service = loadSync(PROTO_FILE, { longs: Number, enums: String })[
  'tideline.v1.Tideline'
] as ServiceDefinition;

export type Answer = Readonly<Record<string, any>>;

/** The gRPC status name and the trailers of a failed call. */
export interface Failure {
  readonly status: number;
  readonly message: string;
  readonly code: string;
  readonly outcome: string | undefined;
  readonly details: Answer | undefined;
}

export const failureOf = ({ code, details, metadata }: ServiceError): Failure => {
  const [about] = metadata.get('tideline-details');
  return {
    status: code,
    message: details,
    code: String(metadata.get('tideline-code')[0]),
    outcome: metadata.get('tideline-outcome')[0]?.toString(),
    details: about === undefined ? undefined : (JSON.parse(String(about)) as Answer),
  };
};

/** Sends raw bytes that no stock client would, and returns the server's final status. */
export const endingOf = (
  port: number,
  method: string,
  bytes: Buffer,
  headers: Readonly<Record<string, string>> = {},
): Promise<IncomingHttpHeaders> =>
  new Promise((resolve, reject) => {
    const session = connect(`http://127.0.0.1:${port}`).on('error', reject);
    const call = session.request({
      ':method': 'POST',
      ':path': service[method].path,
      'content-type': 'application/grpc',
      te: 'trailers',
      ...headers,
    });
    const end = (said: IncomingHttpHeaders): void => {
      if (said['grpc-status'] === undefined) return;
      resolve(said);
      session.destroy();
    };
    call.on('error', reject).on('response', end).on('trailers', end).resume().end(bytes);
  });

/** Cancels a call, and ignores the error that grpc-js then reports. */
export const hangUp = (stream: ClientReadableStream<Answer>): void => {
  stream.on('error', () => undefined);
  stream.cancel();
};

/** A stock client of @grpc/grpc-js over tideline.proto. */
export class GrpcClient extends Client {
  constructor(
    port: number,
    private readonly metadata = new Metadata(),
    channel = credentials.createInsecure(),
  ) {
    // grpc-js would send the address as the name of the TLS server, which Node refuses.
    super(`127.0.0.1:${port}`, channel, { 'grpc.ssl_target_name_override': 'localhost' });
  }

  call(method: string, request: object = {}): Promise<Answer> {
    const { path, requestSerialize, responseDeserialize } = service[method];
    return new Promise((resolve, reject) => {
      this.makeUnaryRequest(path, requestSerialize, responseDeserialize, request, this.metadata, (error, answer) =>
        error ? reject(error) : resolve(answer as Answer),
      );
    });
  }

  open(method: string, request: object = {}): ClientReadableStream<Answer> {
    const { path, requestSerialize, responseDeserialize } = service[method];
    return this.makeServerStreamRequest(path, requestSerialize, responseDeserialize as never, request, this.metadata);
  }

  /** Returns the first messages of a stream, and cancels it. */
  async take(count: number, method: string, request: object = {}): Promise<Answer[]> {
    const stream = this.open(method, request);
    const messages: Answer[] = [];
    try {
      for await (const message of stream) {
        messages.push(message as Answer);
        if (messages.length === count) break;
      }
    } finally {
      hangUp(stream);
    }
    return messages;
  }

  async failure(method: string, request: object = {}): Promise<Failure> {
    const error = await this.call(method, request).then(
      (answer) => new Error(`answered ${JSON.stringify(answer)}`),
      (thrown: ServiceError) => thrown,
    );
    if ('metadata' in error) return failureOf(error);
    throw error;
  }
}
