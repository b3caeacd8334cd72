import { Catch, HttpException, Logger, type ArgumentsHost, type ExceptionFilter } from '@nestjs/common';
import { RpcException } from '@nestjs/microservices';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { throwError, type Observable } from 'rxjs';
import { isTidelineError, TidelineError, toTidelineError } from '#kernel';
import { toRpcException } from '../rpc-payload.js';
import { codeOfStatus, isWriteMethod, toProblem } from './problem-details.js';
import type { RouteMethods } from './route-methods.js';

/**
 * Every error of every route becomes a problem: ours, Nest's own HttpExceptions, and Fastify's (which Nest turns
 * into HttpExceptions). Over Nest microservices it becomes an RpcException with the same code and outcome.
 */
@Catch()
export class ProblemFilter implements ExceptionFilter {
  readonly #logger = new Logger('http');

  constructor(private readonly routes?: RouteMethods) {}

  catch(thrown: unknown, host: ArgumentsHost): Observable<never> | void {
    if (host.getType() === 'rpc') return throwError(() => this.#toRpc(thrown));
    if (host.getType() !== 'http') throw thrown;
    const request = host.switchToHttp().getRequest<FastifyRequest>();
    const reply = host.switchToHttp().getResponse<FastifyReply>();
    this.answer(thrown, request, reply);
  }

  answer(thrown: unknown, request: FastifyRequest, reply: FastifyReply): void {
    const error = this.#asTidelineError(thrown, request);
    const problem = toProblem(error, { write: isWriteMethod(request.method) });
    if (problem.status === 500) this.#log(`${request.method} ${request.url}`, error);
    if (reply.raw.headersSent || reply.sent) {
      // A stream that has begun cannot turn into an error; cutting it short is the only way left to say so.
      reply.raw.destroy();
      return;
    }
    // A `Basic` challenge would make the browser open its login dialog before the page's script gets the answer.
    if (problem.status === 401 && (request.headers['sec-fetch-mode'] ?? 'navigate') !== 'navigate') {
      problem.headers['www-authenticate'] = 'Bearer';
    } else if (problem.status === 401 && /^bearer\b/i.test(request.headers.authorization ?? '')) {
      problem.headers['www-authenticate'] =
        `Bearer realm="tideline", error="invalid_token", ${problem.headers['www-authenticate']}`;
    }
    // Node's server no longer manages the socket of an upgrade request, so it is closed here.
    if (request.headers.upgrade !== undefined) reply.raw.once('finish', () => request.raw.socket.destroySoon());
    void reply
      .code(problem.status)
      .headers(problem.headers)
      // The string is sent as it is, because a route's serializer is meant for its successful answers.
      .serializer((payload: unknown) => payload as string)
      .send(JSON.stringify(problem.body));
  }

  #asTidelineError(thrown: unknown, request: FastifyRequest): TidelineError {
    if (isTidelineError(thrown)) return thrown;
    if (!(thrown instanceof HttpException)) return fastifyError(thrown) ?? toTidelineError(thrown);
    // Fastify wraps an error that one of our body parsers gave it.
    if (isTidelineError(thrown.cause)) return thrown.cause;
    const status = thrown.getStatus();
    if (status === 404) {
      const allow = this.routes?.allowed(request.raw.url ?? request.url) ?? [];
      if (allow.length > 0 && !allow.includes(request.method)) {
        return new TidelineError(
          'method-not-allowed',
          `${request.method} does not apply; allowed: ${allow.join(', ')}`,
          {
            cause: thrown,
            details: { allow },
          },
        );
      }
      const near = this.routes?.near(request.raw.url ?? request.url);
      const meant = near === undefined ? '.' : `; did you mean ${near}?`;
      const message = `there is no route ${request.method} ${request.url.slice(0, SHOWN_CHARS_MAX)}${meant} GET /docs lists all`;
      return new TidelineError('not-found', message, { cause: thrown });
    }
    return new TidelineError(codeOfStatus(status), messageOf(thrown), { cause: thrown });
  }

  #toRpc(thrown: unknown): unknown {
    if (thrown instanceof RpcException) return thrown.getError();
    const exception = toRpcException(thrown).getError();
    if ((exception as { code?: unknown }).code === 'internal') this.#log('rpc', toTidelineError(thrown));
    return exception;
  }

  #log(what: string, error: TidelineError): void {
    this.#logger.error(`${what}: ${error.message}`, (error.cause instanceof Error ? error.cause : error).stack);
  }
}

const SHOWN_CHARS_MAX = 200;

/** Errors Fastify raises outside of any route of Nest carry a status of their own. */
function fastifyError(thrown: unknown): TidelineError | undefined {
  if (!(thrown instanceof Error)) return undefined;
  const status = (thrown as Error & { statusCode?: unknown }).statusCode;
  if (typeof status !== 'number' || status < 400 || status >= 500) return undefined;
  const advice = ADVICE[(thrown as Error & { code?: string }).code ?? ''];
  return new TidelineError(codeOfStatus(status), advice ?? thrown.message, { cause: thrown });
}

/** The advice on what to send instead, by Fastify's error codes. */
const ADVICE: Readonly<Record<string, string>> = {
  FST_ERR_BAD_URL:
    'the path is not UTF-8, percent-encoded; a key that is other bytes is spelled in base64url, with ?keyEncoding=base64url',
  FST_ERR_CTP_INVALID_MEDIA_TYPE: 'send the body as JSON, with the header content-type: application/json',
};

/** Nest's validation puts a list of messages into the body and a useless one on the exception. */
function messageOf(exception: HttpException): string {
  const body = exception.getResponse();
  const message = typeof body === 'object' ? (body as { message?: unknown }).message : body;
  if (Array.isArray(message)) return message.join('; ');
  return typeof message === 'string' ? message : exception.message;
}
