import { Logger } from '@nestjs/common';
import { ClientProxyFactory, Transport, type ClientProxy } from '@nestjs/microservices';
import { isErrorCode, type Rng } from '#kernel';
import { firstValueFrom, timeout } from 'rxjs';
import type { Appended, CallResult, ChaosClient, Command, CommandResult } from './chaos-client.js';
import { PATIENT, Retries, type Timeouts, type Rejection } from './retries.js';

/** Lost connections are expected here, so Nest need not log them. */
Logger.overrideLogger(false);

/** A client that uses Nest's stock TCP client. Every write has an idempotency key. */
export class NestChaosClient implements ChaosClient {
  private sequence = 0;
  private readonly proxies: readonly ClientProxy[];
  private readonly retries: Retries<ClientProxy>;

  constructor(
    readonly name: string,
    /** The ports of all gateways; the first one is asked first. */
    ports: readonly number[],
    rng: Rng,
    private readonly timeouts: Timeouts = PATIENT,
  ) {
    this.proxies = ports.map((port) =>
      ClientProxyFactory.create({ transport: Transport.TCP, options: { host: '127.0.0.1', port } }),
    );
    this.retries = new Retries(this.proxies, rng, timeouts);
  }

  get(key: string): Promise<CallResult<string | null>> {
    return this.call('get', { key }, (entry: { value: string } | null) => entry?.value ?? null);
  }

  put(key: string, value: string): Promise<CallResult<void>> {
    return this.write('set', { key, value }, () => undefined);
  }

  delete(key: string): Promise<CallResult<void>> {
    return this.write('del', { key }, () => undefined);
  }

  putIfAbsent(key: string, value: string): Promise<CallResult<void>> {
    return this.write('set', { key, value, ifNoneMatch: '*' }, () => undefined);
  }

  append(topic: string, record: { readonly key: string; readonly value: string }): Promise<CallResult<Appended>> {
    return this.write(
      'append',
      { topic, records: [record] },
      ({ partition, firstOffset }: { partition: number; firstOffset: number }) => ({ partition, offset: firstOffset }),
    );
  }

  putLease(
    view: string,
    lease: { readonly key: string; readonly value: string; readonly ttlMs: number },
  ): Promise<CallResult<number>> {
    const { key, value, ttlMs } = lease;
    return this.write('set', { view, key, value, ttl: ttlMs }, ({ offset }: { offset: number }) => offset);
  }

  command({ key, op, args }: Command): Promise<CallResult<CommandResult>> {
    return this.write('command', { key, op, args }, (result: CommandResult) => result);
  }

  private write<A, T>(cmd: string, payload: object, read: (answer: A) => T): Promise<CallResult<T>> {
    return this.call(cmd, { ...payload, idempotencyKey: `${this.name}-${this.sequence++}` }, read);
  }

  private call<A, T>(cmd: string, payload: object, read: (answer: A) => T): Promise<CallResult<T>> {
    return this.retries.call(async (proxy) => {
      try {
        const answer = proxy.send<A>({ cmd }, payload).pipe(timeout(this.timeouts.attemptMs));
        return { value: read(await firstValueFrom(answer)) };
      } catch (thrown) {
        return rejectionOf(thrown);
      }
    });
  }

  close(): Promise<void> {
    for (const proxy of this.proxies) void proxy.close();
    return Promise.resolve();
  }
}

/** Tideline's errors have a code and an outcome. Any other error comes from the client's connection. */
const rejectionOf = (thrown: unknown): Rejection => {
  const { code, outcome, name } = thrown as { code?: unknown; outcome?: unknown; name?: unknown };
  if (isErrorCode(code)) return { code, certain: outcome === 'rejected' };
  return { code: name === 'TimeoutError' ? 'timeout' : 'connection-lost', certain: code === 'ECONNREFUSED' };
};
