import { channel } from 'node:diagnostics_channel';
import type { FastifyInstance, InjectOptions, LightMyRequestResponse } from 'fastify';
import type { SimulatedProcess } from './simulated-process.js';
import type { Simulation } from './simulation.js';

/** Node's `fetch` reports here that a request has left, and the command line then never repeats a write. */
const SENDING = channel('undici:client:sendHeaders');

type Answer = Pick<Response, 'url' | 'ok' | 'status' | 'text' | 'json'>;

interface HttpServer {
  readonly process: SimulatedProcess;
  readonly fastify: FastifyInstance;
}

const failure = (code: 'ECONNREFUSED' | 'ECONNRESET'): Error =>
  new TypeError('fetch failed', { cause: new Error(code) });

/** Whether `fetch` has failed before any server saw the request. */
export const isRefused = (error: unknown): boolean => ((error as Error).cause as Error)?.message === 'ECONNREFUSED';

const answerOf = (url: string, { statusCode: status, body }: LightMyRequestResponse): Answer => ({
  url,
  status,
  ok: status < 300,
  text: async () => body,
  json: async () => JSON.parse(body) as unknown,
});

/** HTTP without sockets, by Fastify's `inject`. An answer arrives whole, so there are no event streams. */
export class SimulatedHttp {
  private readonly servers = new Map<string, HttpServer>();

  constructor(private readonly simulation: Simulation) {}

  listen(address: string, server: HttpServer): void {
    this.servers.set(address, server);
    server.process.onEnd(() => this.servers.delete(address));
  }

  readonly fetch = (url: string, { method = 'GET', headers, body, signal }: RequestInit = {}): Promise<Answer> =>
    new Promise((resolve, reject) => {
      const { current: caller, network } = this.simulation;
      const { host, pathname, search } = new URL(url);
      const reply = (task: () => void): void => void caller.io.after(network.drawDelayMs(), task);
      const server = this.servers.get(host);
      if (server === undefined) return reply(() => reject(failure('ECONNREFUSED')));
      signal?.addEventListener('abort', () => reject(signal.reason));
      let hasArrived = false;
      const answered = (task: () => void): void => {
        forget();
        reply(() => {
          if (hasArrived) SENDING.publish({});
          task();
        });
      };
      const broken = (): void => answered(() => reject(failure(hasArrived ? 'ECONNRESET' : 'ECONNREFUSED')));
      const forget = server.process.onEnd(broken);
      const type = typeof body === 'string' && { 'content-type': 'text/plain;charset=UTF-8' };
      const request = { method, url: pathname + search, headers: { host, ...type, ...headers }, payload: body };
      server.process.io.after(network.drawDelayMs(), () => {
        hasArrived = true;
        server.fastify.inject(request as InjectOptions, (error, response) => {
          if (response !== undefined) return answered(() => resolve(answerOf(url, response)));
          hasArrived = (error as NodeJS.ErrnoException).code !== 'FST_ERR_REOPENED_CLOSE_SERVER';
          broken();
        });
      });
    });
}
