import { TidelineError, toTidelineError } from '#kernel';
import type { RequestCall, StreamCall } from '#wire';
import type { Observable, Subscriber } from 'rxjs';
import type { Connection, ConnectionHandler, Payload, Responder, StreamProducer } from './connection.js';

/** The two sides of a service, made from the table of its calls (libs/wire/src/messages). */

type Handler<Call> =
  Call extends RequestCall<infer Request, unknown, infer Response>
    ? (request: Request) => Response | Promise<Response>
    : Call extends StreamCall<infer Request, unknown, never>
      ? (request: Request, producer: StreamProducer) => void
      : never;

/** A call of a service with the function that answers it. */
export interface ServedCall {
  readonly method: number;
  readonly request?: (payload: Buffer, responder: Responder) => void;
  readonly stream?: (payload: Buffer, producer: StreamProducer) => void;
}

/** Pairs each call of the table with the method of `handlers` that has its name. */
export const servedCalls = <Calls extends object>(
  calls: Calls,
  handlers: { readonly [name in keyof Calls]: Handler<Calls[name]> },
): ServedCall[] =>
  Object.entries(calls as Record<string, RequestCall<unknown, unknown> | StreamCall<unknown, unknown>>).map(
    ([name, call]) => {
      const { method } = call;
      const methods = handlers as Record<string, (request: unknown, producer?: StreamProducer) => unknown>;
      if ('encodeItem' in call) {
        return {
          method,
          stream: (payload, producer) => methods[name](call.decodeRequest(payload, producer.level), producer),
        };
      }
      return {
        method,
        request: (payload, responder) => {
          const { level } = responder;
          Promise.resolve(methods[name](call.decodeRequest(payload, level))).then(
            (response) => responder.ok(call.encodeResponse(response, level)),
            (thrown: unknown) => responder.fail(toTidelineError(thrown)),
          );
        },
      };
    },
  );

export const serveCalls = (service: string, calls: readonly ServedCall[]): ConnectionHandler => {
  const byMethod = new Map(calls.map((call) => [call.method, call]));
  const unknown = (method: number): TidelineError =>
    new TidelineError('unsupported-version', `the ${service} service has no method 0x${method.toString(16)}`);
  return {
    request(method, payload, responder) {
      const answer = byMethod.get(method)?.request;
      if (answer === undefined) return responder.fail(unknown(method));
      try {
        answer(payload, responder);
      } catch (thrown) {
        responder.fail(toTidelineError(thrown));
      }
    },
    stream(method, payload, producer) {
      const open = byMethod.get(method)?.stream;
      if (open === undefined) return producer.end(unknown(method));
      try {
        open(payload, producer);
      } catch (thrown) {
        producer.end(toTidelineError(thrown));
      }
    },
    post() {
      // No service has one-way messages. A post from a later version expects no answer and is ignored.
    },
  };
};

/**
 * Sends a source's chunks as the consumer's credit allows. A chunk is released once it is sent, so the source pauses while the consumer is
 * behind. An error ends the stream at once; completion ends it when all chunks are sent.
 */
export const sendChunks = <Chunk extends { release(): void }>(
  producer: StreamProducer,
  chunks: Observable<Chunk>,
  encode: (chunk: Chunk, level: number) => Payload,
): void => {
  let waiting: Chunk[] = [];
  let complete = false;
  const send = (): void => {
    while (waiting.length > 0 && producer.credit > 0) {
      const chunk = waiting.shift()!;
      producer.item(encode(chunk, producer.level));
      chunk.release();
    }
    if (!complete || waiting.length > 0) return;
    complete = false;
    producer.end(null);
  };
  const subscription = chunks.subscribe({
    next: (chunk) => {
      waiting.push(chunk);
      send();
    },
    error: (thrown: unknown) => {
      waiting = [];
      producer.end(toTidelineError(thrown));
    },
    complete: () => {
      complete = true;
      send();
    },
  });
  producer.onCredit(send);
  producer.onCancel(() => {
    waiting = [];
    complete = false;
    subscription.unsubscribe();
  });
};

/** One method for each call in a service's table. Each rejects with a TidelineError. */
export type ServiceClient<Calls> = {
  readonly [name in keyof Calls]: Calls[name] extends RequestCall<infer Request, infer Response>
    ? (request: Request) => Promise<Response>
    : never;
};

export const serviceClient = <Calls extends object>(
  calls: Calls,
  send: (call: RequestCall<unknown, unknown>, request: unknown, name: keyof Calls) => Promise<unknown>,
): ServiceClient<Calls> =>
  Object.fromEntries(
    Object.entries(calls as Record<string, RequestCall<unknown, unknown>>).map(([name, call]) => [
      name,
      (request: unknown) => send(call, request, name as keyof Calls),
    ]),
  ) as ServiceClient<Calls>;

/** Returns a service that passes each call on. `route` chooses the service that answers it, and hands that to `callOn`. */
export const forwarded = <Calls extends object>(
  calls: Calls,
  route: (
    callOn: (service: ServiceClient<Calls>) => Promise<unknown>,
    name: keyof Calls,
    request: unknown,
  ) => Promise<unknown>,
): ServiceClient<Calls> =>
  serviceClient(calls, (_call, request, name) =>
    route((service) => (service[name] as (request: unknown) => Promise<unknown>)(request), name, request),
  );

/** A service whose callers exist before the part that answers. Until `provide`, its calls reject with the error of `absent`. */
export class LateService<Calls extends object> {
  readonly calls: ServiceClient<Calls>;
  private provided: ServiceClient<Calls> | null = null;

  constructor(table: Calls, absent: () => TidelineError) {
    this.calls = forwarded(table, async (callOn) => {
      if (this.provided === null) throw absent();
      return callOn(this.provided);
    });
  }

  provide(service: ServiceClient<Calls>): void {
    this.provided = service;
  }
}

/** Sends one request. An answer that does not parse has the outcome unknown, because the request may have taken effect. */
export const ask = <Request, Response>(
  connection: Pick<Connection, 'request' | 'level'>,
  call: RequestCall<Request, Response, never>,
  request: Request,
  timeoutMs: number,
): Promise<Response> =>
  new Promise((resolve, reject) => {
    const { level } = connection;
    connection.request(call.method, call.encodeRequest(request, level), { timeoutMs }, (error, payload) => {
      if (error !== null) return reject(error);
      try {
        resolve(call.decodeResponse(payload, level));
      } catch (thrown) {
        reject(new TidelineError('internal', 'the answer does not parse', { cause: thrown, outcome: 'unknown' }));
      }
    });
  });

/**
 * Returns the subscribe function of a stream, for `new Observable(readChunks(…))`. `release` returns an item's bytes as credit; calling it
 * again does nothing.
 */
export const readChunks =
  <Request, Item>(
    connection: Pick<Connection, 'openStream' | 'level'>,
    call: StreamCall<Request, Item, never>,
    request: Request,
    creditBytes: number,
  ) =>
  (subscriber: Subscriber<{ readonly item: Item; release(): void }>): (() => void) => {
    const { level } = connection;
    const item = (payload: Buffer): void => {
      let heldBytes = payload.length;
      const release = (): void => {
        if (heldBytes > 0) stream.grant(heldBytes);
        heldBytes = 0;
      };
      try {
        subscriber.next({ item: call.decodeItem(payload, level), release });
      } catch (thrown) {
        subscriber.error(toTidelineError(thrown));
      }
    };
    const end = (error: TidelineError | null): void =>
      error === null ? subscriber.complete() : subscriber.error(error);
    const stream = connection.openStream(
      call.method,
      call.encodeRequest(request, level),
      { creditBytes },
      { item, end },
    );
    return () => stream.cancel();
  };
