import { Inject, Injectable, type OnModuleInit } from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import { TidelineError } from '#kernel';
import { ProblemFilter, PLATFORM, type Platform } from '#platform';
import type { FastifyError, FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { Access } from './access/access.js';
import { GroupWatch } from './groups/group-watch.js';
import { GatewayServices } from './gateway-services.js';
import { requestTimes, type RequestOutcome } from './service/request-times.js';
import { UserAdministration } from './access/user-administration.js';
import { registerDocs } from './rest/docs-page.js';
import { operationsOf } from './operations/operations.js';
import { countAnswers } from './rest/http-memory.js';
import { identifyRequests } from './rest/identity.js';
import { registerLoginRoutes } from './rest/login.js';
import { useRouteSchemas, type RestServer } from './rest/route-schema.js';
import { bodyKindOf, parseBodies, registerOperation, type BodyKind } from './rest/routes.js';
import { registerStreamRoutes } from './rest/streams.js';
import { acceptWebSockets } from './rest/web-socket.js';

const outcomeOf = (status: number): RequestOutcome => {
  if (status < 400) return 'ok';
  if (status === 504) return 'unknown';
  return status === 500 ? 'failed' : 'rejected';
};

/** Registers the REST routes, in one Fastify scope for each kind of body. All errors are answered as problems (RFC 9457). */
@Injectable()
export class HttpEndpoint implements OnModuleInit {
  private readonly filter = new ProblemFilter();

  constructor(
    @Inject(HttpAdapterHost) private readonly host: HttpAdapterHost,
    @Inject(GatewayServices) private readonly services: GatewayServices,
    @Inject(Access) private readonly access: Access,
    @Inject(UserAdministration) private readonly users: UserAdministration,
    @Inject(PLATFORM) private readonly platform: Platform,
  ) {}

  onModuleInit(): void {
    const { services } = this;
    const { options, metrics, stop } = this.platform;
    const fastify = this.host.httpAdapter.getInstance<FastifyInstance>();
    identifyRequests(fastify, this.access);
    countAnswers(fastify, services);
    registerDocs(fastify, services.declared);
    acceptWebSockets(fastify);
    const operations = operationsOf(services, this.users);
    for (const kind of ['value', 'records', 'members'] as const)
      this.group(fastify, kind, (scope) => {
        parseBodies(scope, kind, services);
        for (const operation of operations)
          if (bodyKindOf(operation) === kind) registerOperation(scope, services, operation);
        if (kind !== 'members') return;
        registerStreamRoutes(scope, services);
        registerLoginRoutes(scope, this.access, options);
      });
    const watch = new GroupWatch(services);
    watch.start();
    stop.at('services', () => watch.close());
    const collectors = [
      metrics.collect('tideline_tail_subscribers', (gauge) => {
        gauge.set({ kind: 'gateway' }, services.streams.count);
      }),
      metrics.collect('tideline_consumergroup_lag', (gauge) => {
        for (const { group, partitions } of watch.read())
          for (const { topic, partition, lag: offsets } of partitions)
            if (offsets !== null) gauge.set({ group, topic, partition: String(partition) }, offsets);
      }),
      metrics.collect('tideline_consumergroup_stuck_partitions', (gauge) => {
        for (const { group, partitions } of watch.read())
          for (const topic of new Set(partitions.map((each) => each.topic))) {
            const stuck = partitions.filter((each) => each.topic === topic && each.stuckSince !== undefined);
            gauge.set({ group, topic }, stuck.length);
          }
      }),
    ];
    for (const remove of collectors) stop.at('services', remove);
  }

  private group(fastify: FastifyInstance, kind: BodyKind, register: (scope: RestServer) => void): void {
    const { recordBytesMax, requestBytesMax } = this.services.limits;
    const [tooLarge, limit, option] =
      kind === 'value'
        ? (['record-too-large', recordBytesMax, 'record-bytes-max'] as const)
        : (['request-too-large', requestBytesMax, 'request-bytes-max'] as const);
    void fastify.register(async (scope: FastifyInstance) => {
      scope.setErrorHandler((error: FastifyError, request: FastifyRequest, reply: FastifyReply) => {
        const reported =
          error.code === 'FST_ERR_CTP_BODY_TOO_LARGE'
            ? new TidelineError(tooLarge, `the body has more than ${limit} bytes (--${option})`, {
                details: { option, limit },
              })
            : error;
        this.filter.answer(reported, request, reply);
      });
      scope.addHook('onRoute', (route) => {
        const methods = Array.isArray(route.method) ? route.method.join('|') : route.method;
        const observe = requestTimes(this.platform.metrics, `${methods} ${route.url}`);
        route.onResponse = (_request: FastifyRequest, reply: FastifyReply, done: () => void): void => {
          observe(reply.elapsedTime / 1000, outcomeOf(reply.statusCode));
          done();
        };
      });
      // Curl sends this content type by default. Nest's parser for it would turn the whole body into one member's name.
      scope.removeContentTypeParser('application/x-www-form-urlencoded');
      register(useRouteSchemas(scope));
    });
  }
}
