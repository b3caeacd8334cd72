import type { FastifyInstance, FastifyRequest, FastifySchema } from 'fastify';
import { TidelineError, disclosedJson } from '#kernel';
import type { HealthRegistry } from './health.js';
import type { Metrics } from './metrics.js';
import { isLoopback } from './options/address.js';
import type { TidelineOptions } from './options/options.js';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** `open`: anybody may read it, without details. `monitor`: it needs the right to monitor. */
    access?: 'open' | 'monitor';
  }
  interface FastifyRequest {
    /** True if the caller may monitor. Undefined in a process without users: then loopback callers and trusted networks may. */
    mayMonitor?: boolean;
    /** Undefined in a process without users, which shows no confidential part of a check. */
    mayRead?: (source: string) => boolean;
  }
}

/** Returns the schema of a probe route. It only documents the route and validates nothing. */
export const probeSchema = (summary: string, type = 'application/json'): FastifySchema => ({
  tags: ['probes'],
  summary,
  response: { 200: { description: summary, content: { [type]: { schema: {} } } } },
});

/** Registers the routes that supervisors and Prometheus ask of every app. */
export const registerProbes = (
  fastify: FastifyInstance,
  {
    health,
    metrics,
    options,
  }: { readonly health: HealthRegistry; readonly metrics: Metrics; readonly options: TidelineOptions },
): void => {
  const isTrusted = isLoopback(options.bind) || options.insecure;
  const mayMonitor = (request: FastifyRequest): boolean => request.mayMonitor ?? (isTrusted || isLoopback(request.ip));

  fastify.get(
    '/livez',
    { schema: probeSchema('Liveness check: responds while the process is running'), config: { access: 'open' } },
    (_request, reply) => {
      const { status, body } = health.live();
      return reply.code(status).header('cache-control', 'no-store').send(body);
    },
  );

  const readiness = probeSchema('Readiness check: 200 or 503, with the failing checks, or all checks with `?verbose`');
  const open = { schema: readiness, config: { access: 'open' } } as const;
  fastify.get<{ Querystring: { verbose?: string } }>('/readyz', open, async (request, reply) => {
    const { query } = request;
    // `?verbose` alone arrives as an empty string.
    const { status, body } = await health.ready({ verbose: query.verbose !== undefined && query.verbose !== 'false' });
    const told = mayMonitor(request) ? disclosedJson(body, request.mayRead ?? (() => false)) : { status: body.status };
    return reply.code(status).header('cache-control', 'no-store').send(told);
  });

  const figures = {
    schema: probeSchema('Metrics in Prometheus format', 'text/plain'),
    config: { access: 'monitor' },
  } as const;
  fastify.get('/metrics', figures, async (request, reply) => {
    if (!mayMonitor(request))
      throw new TidelineError('forbidden', 'this process tells its figures on its own machine only');
    return reply.header('content-type', metrics.contentType).send(await metrics.render());
  });
};
