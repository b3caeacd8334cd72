/** Connects and authenticates as libpq does, with the driver's client. */
import pg from 'pg';
import { afterRunningTime, systemScheduler } from '#kernel';
import type { ConnectionParameters, Environment } from './connection-parameters.js';
import { passwordOf } from './password-file.js';
import { tlsOptionsOf } from './tls-options.js';

/** Whether each attempt uses TLS. The other modes make one attempt, with TLS. */
const ATTEMPTS: Readonly<Record<string, readonly boolean[]>> = {
  disable: [false],
  allow: [false, true],
  prefer: [true, false],
};
const KEEP_ALIVE_AFTER_MS = 10_000;
/** The driver's message for a server without TLS. */
const NO_TLS = 'The server does not support SSL connections';
const UNBOUND = 'channel_binding=require needs TLS and SCRAM-SHA-256, which the server does not use here';

/** Returns the message of an error of the driver. The failure of all addresses of a name has only a code. */
export const messageOf = (error: unknown): string => {
  const { message, code } = error as NodeJS.ErrnoException;
  return message || (code ?? 'the connection has failed');
};

export class Login {
  private client: pg.Client | null = null;
  /** True while the server has taken the socket, and has not been given up. Only then can another attempt end differently. */
  private isReached = false;
  private isCancelled = false;
  readonly #parameters: ConnectionParameters;
  readonly #env: Environment;

  constructor(parameters: ConnectionParameters, env: Environment) {
    this.#parameters = parameters;
    this.#env = env;
  }

  /** Resolves with a client that is ready for statements. Rejects with the last attempt's error, whose message tells of each attempt. */
  async connect(config: pg.ClientConfig): Promise<pg.Client> {
    const { host, hostaddr = host, sslmode } = this.#parameters;
    const failures: Error[] = [];
    for (const hasTls of hostaddr.startsWith('/') ? [false] : (ATTEMPTS[sslmode] ?? [true])) {
      try {
        return await this.attempt(config, hasTls);
      } catch (error) {
        this.client?.connection.stream.destroy();
        failures.push(error as Error);
        if (!this.isReached || this.isCancelled) break;
      }
    }
    const telling = failures.filter(({ message }) => message !== NO_TLS);
    if (telling.length === 0) throw new Error(`the server has no TLS, which sslmode=${sslmode} needs`);
    throw Object.assign(telling.at(-1)!, { message: [...new Set(telling.map(messageOf))].join('; then: ') });
  }

  /** Closes the socket, during the login or after it. */
  cancel(): void {
    this.isCancelled = true;
    this.client?.connection.stream.destroy();
  }

  private async attempt(config: pg.ClientConfig, hasTls: boolean): Promise<pg.Client> {
    const parameters = this.#parameters;
    const { host, hostaddr = host, port, user, dbname, channel_binding, connect_timeout } = parameters;
    // libpq reads its files once the server has agreed to TLS, so `prefer` goes on without them.
    this.isReached = true;
    const ssl = hasTls && tlsOptionsOf(parameters, this.#env);
    this.isReached = false;
    const idleMs = Number(parameters.keepalives_idle ?? 0) * 1000;
    let isBinding = false;
    let isBound = false;
    const client = (this.client = new pg.Client({
      ...config,
      host: hostaddr,
      port: Number(port),
      user,
      database: dbname,
      ssl,
      sslnegotiation: hasTls && parameters.sslnegotiation === 'direct' ? 'direct' : 'postgres',
      keepAlive: Number(parameters.keepalives) !== 0,
      keepAliveInitialDelayMillis: idleMs > 0 ? idleMs : KEEP_ALIVE_AFTER_MS,
      enableChannelBinding: hasTls && channel_binding !== 'disable',
      password: () => {
        if (channel_binding === 'require' && !isBinding) throw new Error(UNBOUND);
        return passwordOf(parameters);
      },
    }));
    client.on('error', () => undefined);
    client.connection
      .once('connect', () => (this.isReached = true))
      .once('authenticationSASL', ({ mechanisms }: { mechanisms: string[] }) => {
        isBinding = hasTls && mechanisms.includes('SCRAM-SHA-256-PLUS');
      })
      .once('authenticationSASLFinal', () => (isBound = isBinding));
    const giveUp = (): void => {
      this.isReached = false;
      client.connection.emit('error', new Error(`the server has not answered within ${connect_timeout} s`));
    };
    const timeoutMs = Number(connect_timeout) * 1000;
    const cancelTimer = timeoutMs > 0 ? afterRunningTime(systemScheduler, timeoutMs, giveUp) : undefined;
    await client.connect().finally(cancelTimer);
    if (channel_binding === 'require' && !isBound) throw new Error(UNBOUND);
    return client;
  }
}
