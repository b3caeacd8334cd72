import type { Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import { Logger } from '@nestjs/common';
import {
  Server,
  ServerCredentials,
  status,
  type ServerUnaryCall,
  type ServerWritableStream,
  type UntypedServiceImplementation,
  type sendUnaryData,
} from '@grpc/grpc-js';
import { loadSync, type ServiceDefinition } from '@grpc/proto-loader';
import { ReflectionService } from '@grpc/reflection';
import { toTidelineError, nodeStopping } from '#kernel';
import { credentialsOf } from '../access/authorization.js';
import type { User } from '../access/user.js';
import type { Gateway } from '../protocol/door.js';
import { reserving } from '../service/memory/reserving.js';
import { requestTimes, type RequestOutcome } from '../service/request-times.js';
import { administrationMethods } from './administration.js';
import { countedCalls } from './counted-calls.js';
import { entryMethods } from './entries.js';
import { healthService } from './health.js';
import type { Message } from './messages.js';
import type { Method } from './method.js';
import { recordMethods } from './records.js';
import { codedErrors, errorAnswer } from './status.js';
import { send, streamMethods, type Streams } from './streams.js';
import { transactionMethods } from './transactions.js';

const SERVICE = 'tideline.v1.Tideline';
const HEALTH = 'grpc.health.v1.Health';
/** Calls that one connection may have open at the same time. */
const CALLS_MAX = 1000;
/** Pings detect a client that vanished without closing its connection. */
const PING_EVERY_MS = 30_000;

/** A method's name, and the function that records the duration and outcome of its calls. */
interface TimedMethod {
  readonly name: string;
  readonly ended: ReturnType<typeof requestTimes>;
}

const outcomeOf = (code: status | undefined): RequestOutcome =>
  code === status.DEADLINE_EXCEEDED ? 'unknown' : code === status.INTERNAL ? 'failed' : 'rejected';

const protoFile = (file: string): string => fileURLToPath(new URL(file, import.meta.url));

/**
 * Serves gRPC clients. grpc-door.ts loads it on the first connection. Most of a call's cost is HTTP/2 itself: a server on raw streams would
 * save only an eighth of what @grpc/grpc-js takes.
 */
export class GrpcServer {
  /** The unary calls that are not answered yet. */
  runningCalls = 0;
  private readonly logger = new Logger('grpc');
  private readonly server: Server;
  private readonly connections: ReturnType<Server['createConnectionInjector']>;

  constructor(private readonly gateway: Gateway) {
    const { services, health, metrics } = gateway;
    const methods = {
      ...entryMethods(services),
      ...transactionMethods(services),
      ...recordMethods(services),
      ...administrationMethods(services),
    };
    const writes = Object.keys(methods).filter((name) => methods[name].isWrite);
    this.server = new Server({
      interceptors: [countedCalls(services), codedErrors(new Set(writes.map((name) => `/${SERVICE}/${name}`)))],
      'grpc.max_receive_message_length': services.limits.requestBytesMax,
      'grpc.max_send_message_length': -1,
      'grpc.max_concurrent_streams': CALLS_MAX,
      'grpc.keepalive_time_ms': PING_EVERY_MS,
      'grpc.enable_channelz': 0,
    });
    const definitions = loadSync([protoFile('tideline.proto'), protoFile('health.proto')], {
      longs: Number,
      enums: String,
    });
    const handlers: UntypedServiceImplementation = {};
    const timed = (name: string): TimedMethod => ({ name, ended: requestTimes(metrics, `grpc ${name}`) });
    for (const [name, method] of Object.entries(methods)) handlers[name] = this.unary(timed(name), method);
    for (const [name, begin] of Object.entries(streamMethods(services)))
      handlers[name] = this.streaming(timed(name), begin);
    this.server.addService(definitions[SERVICE] as ServiceDefinition, handlers);
    this.server.addService(
      definitions[HEALTH] as ServiceDefinition,
      healthService(health, services, new Set([SERVICE, HEALTH])),
    );
    new ReflectionService(definitions).addToServer(this.server);
    // The listener has already terminated TLS.
    this.connections = this.server.createConnectionInjector(ServerCredentials.createInsecure());
  }

  accept(socket: Socket): void {
    this.connections.injectConnection(socket);
  }

  /** Resolves when all connections are closed. */
  close(): Promise<void> {
    return new Promise((resolve) => this.server.tryShutdown(() => resolve()));
  }

  private unary(timed: TimedMethod, method: Method) {
    return (call: ServerUnaryCall<Message, object>, answer: sendUnaryData<object>): void => {
      const began = performance.now();
      this.runningCalls++;
      this.userOf(call)
        .then((user) =>
          reserving(this.gateway.services.memory, (reserve) => method.run({ user, reserve }, call.request)),
        )
        .then(
          (message) => {
            timed.ended((performance.now() - began) / 1000, 'ok');
            answer(null, message);
          },
          (error) => answer(this.failed(timed, began, error, method.isWrite)),
        )
        .finally(() => this.runningCalls--);
    };
  }

  private streaming(timed: TimedMethod, begin: Streams[string]) {
    return async (call: ServerWritableStream<Message, Message>): Promise<void> => {
      const began = performance.now();
      try {
        await send(call, await begin(await this.userOf(call), call.request), this.gateway.services.limits);
        timed.ended((performance.now() - began) / 1000, 'ok');
        call.end();
      } catch (error) {
        call.emit('error', this.failed(timed, began, error, false));
      }
    };
  }

  private failed(
    { name, ended }: TimedMethod,
    began: number,
    thrown: unknown,
    isWrite: boolean,
  ): ReturnType<typeof errorAnswer> {
    const error = toTidelineError(thrown);
    if (error.code === 'internal')
      this.logger.error(`${name}: ${error.message}`, (error.cause instanceof Error ? error.cause : error).stack);
    const answer = errorAnswer(error, isWrite);
    ended((performance.now() - began) / 1000, outcomeOf(answer.code));
    return answer;
  }

  /** @throws (rejects) TidelineError `unauthorized` · `shutting-down` */
  private async userOf(call: Pick<ServerUnaryCall<never, never>, 'metadata' | 'getPeer'>): Promise<User> {
    const { access, stop } = this.gateway;
    if (stop.hasBegun) throw nodeStopping();
    const credentials = credentialsOf(call.metadata.get('authorization')[0]?.toString());
    const known = access.identifyNow(credentials, 'grpc');
    if (known !== null) return known;
    const peer = call.getPeer();
    return access.identify(credentials, { door: 'grpc', address: peer.slice(0, peer.lastIndexOf(':')) });
  }
}
