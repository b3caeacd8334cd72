import { isErrorCode, type Rng } from '#kernel';
import {
  VIEW,
  type Appended,
  type CallResult,
  type ChaosClient,
  type Command,
  type CommandResult,
} from './chaos-client.js';
import { PATIENT, Retries, type Timeouts, type Rejection } from './retries.js';

/** The value that a read returned, and the offset that it reflects. */
export interface LeaseRead {
  readonly value: string | null;
  readonly offset: number;
}

/** A REST client. Every write has an Idempotency-Key. */
export class RestChaosClient implements ChaosClient {
  private sequence = 0;
  private readonly retries: Retries<string>;

  constructor(
    readonly name: string,
    /** The addresses of all gateways; the first one is asked first. */
    addresses: readonly string[],
    rng: Rng,
    private readonly timeouts: Timeouts = PATIENT,
  ) {
    this.retries = new Retries(addresses, rng, timeouts);
  }

  get(key: string): Promise<CallResult<string | null>> {
    return this.call(`/v1/views/${VIEW}/entries/${key}`, { method: 'GET' }, ({ text }) => text, null);
  }

  /** Reads an entry of any view, with the offset that the answer reflects. */
  read(view: string, key: string): Promise<CallResult<LeaseRead>> {
    return this.retries.call(async (address) => {
      const answer = await this.request(address, `/v1/views/${view}/entries/${key}`, { method: 'GET' });
      if ('certain' in answer) return answer;
      const exists = answer.status < 300;
      if (!exists && !isMissing(answer)) return rejectionOf(answer);
      return { value: { value: exists ? answer.text : null, offset: answer.offset } };
    });
  }

  put(key: string, value: string): Promise<CallResult<void>> {
    return this.write(`/v1/views/${VIEW}/entries/${key}`, { method: 'PUT', body: value });
  }

  delete(key: string): Promise<CallResult<void>> {
    return this.write(`/v1/views/${VIEW}/entries/${key}`, { method: 'DELETE' });
  }

  putIfAbsent(key: string, value: string): Promise<CallResult<void>> {
    return this.write(`/v1/views/${VIEW}/entries/${key}`, {
      method: 'PUT',
      body: value,
      headers: { 'if-none-match': '*' },
    });
  }

  append(topic: string, record: { readonly key: string; readonly value: string }): Promise<CallResult<Appended>> {
    return this.call(
      `/v1/topics/${topic}/records`,
      this.withKey({ method: 'POST', body: JSON.stringify({ records: [record] }), headers: JSON_BODY }),
      ({ text }) => {
        const { partition, firstOffset } = JSON.parse(text) as { partition: number; firstOffset: number };
        return { partition, offset: firstOffset };
      },
    );
  }

  putLease(
    view: string,
    lease: { readonly key: string; readonly value: string; readonly ttlMs: number },
  ): Promise<CallResult<number>> {
    return this.call(
      `/v1/views/${view}/entries/${lease.key}?ttl=${lease.ttlMs}`,
      this.withKey({ method: 'PUT', body: lease.value }),
      ({ text }) => (JSON.parse(text) as { offset: number }).offset,
    );
  }

  command({ key, op, args }: Command): Promise<CallResult<CommandResult>> {
    return this.commandUnder(this.nextIdempotencyKey(), { key, op, args });
  }

  /** Sends a command under a given key. A repetition takes no further effect, and has the same result. */
  commandUnder(idempotencyKey: string, { key, op, args }: Command): Promise<CallResult<CommandResult>> {
    return this.call(
      `/v1/views/${VIEW}/entries/${key}/commands`,
      {
        method: 'POST',
        body: JSON.stringify({ op, args }),
        headers: { ...JSON_BODY, 'idempotency-key': idempotencyKey },
      },
      ({ text }) => JSON.parse(text) as CommandResult,
    );
  }

  nextIdempotencyKey(): string {
    return `${this.name}-${this.sequence++}`;
  }

  private write(path: string, init: RequestInit): Promise<CallResult<void>> {
    return this.call(path, this.withKey(init), () => undefined);
  }

  private withKey(init: RequestInit): RequestInit {
    const headers = { ...(init.headers as Record<string, string>), 'idempotency-key': this.nextIdempotencyKey() };
    return { ...init, headers };
  }

  /** `missing` is the result if there is no such entry. */
  private call<T>(path: string, init: RequestInit, read: (answer: Answer) => T, missing?: T): Promise<CallResult<T>> {
    return this.retries.call(async (address) => {
      const answer = await this.request(address, path, init);
      if ('certain' in answer) return answer;
      if (missing !== undefined && isMissing(answer)) return { value: missing };
      return answer.status < 300 ? { value: read(answer) } : rejectionOf(answer);
    });
  }

  private async request(address: string, path: string, init: RequestInit): Promise<Answer | Rejection> {
    try {
      const response = await fetch(`http://${address}${path}`, {
        ...init,
        signal: AbortSignal.timeout(this.timeouts.attemptMs),
      });
      const offset = Number(response.headers.get('tideline-offset') ?? Number.NaN);
      return { status: response.status, text: await response.text(), offset };
    } catch (thrown) {
      return { code: isAborted(thrown) ? 'timeout' : 'connection-lost', certain: isRefusedConnection(thrown) };
    }
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

const JSON_BODY = { 'content-type': 'application/json' };

interface Answer {
  readonly status: number;
  readonly text: string;
  /** The offset that the answer reflects. */
  readonly offset: number;
}

interface Problem {
  readonly code?: unknown;
  readonly outcome?: unknown;
}

const problemOf = ({ text }: Answer): Problem => {
  try {
    return JSON.parse(text) as Problem;
  } catch {
    return {};
  }
};

const isMissing = (answer: Answer): boolean => answer.status === 404 && problemOf(answer).code === 'unknown-entry';

const rejectionOf = (answer: Answer): Rejection => {
  const { code, outcome } = problemOf(answer);
  return { code: isErrorCode(code) ? code : `http-${answer.status}`, certain: outcome === 'rejected' };
};

const isAborted = (thrown: unknown): boolean => (thrown as Error).name === 'TimeoutError';

/** Whether the connection was refused, so that nothing was sent. */
const isRefusedConnection = (thrown: unknown): boolean =>
  ((thrown as Error).cause as NodeJS.ErrnoException | undefined)?.code === 'ECONNREFUSED';
