import { ForbiddenException, type CanActivate, type LoggerService, type Type } from '@nestjs/common';
import {
  EXCEPTION_FILTERS_METADATA,
  GUARDS_METADATA,
  INTERCEPTORS_METADATA,
  PIPES_METADATA,
  ROUTE_ARGS_METADATA,
} from '@nestjs/common/constants.js';
import {
  ContextIdFactory,
  type ApplicationConfig,
  type ContextId,
  type ExternalContextCreator,
  type NestContainer,
} from '@nestjs/core';
// Nest 10 and 11 have these files, but not `@nestjs/core/internal`.
import { ExternalExceptionFilterContext } from '@nestjs/core/exceptions/external-exception-filter-context.js';
import { GuardsConsumer, GuardsContextCreator } from '@nestjs/core/guards/index.js';
import { ExecutionContextHost } from '@nestjs/core/helpers/execution-context-host.js';
import { STATIC_CONTEXT } from '@nestjs/core/injector/constants.js';
import { Injector } from '@nestjs/core/injector/injector.js';
import type { InstanceWrapper } from '@nestjs/core/injector/instance-wrapper.js';
import { InterceptorsConsumer, InterceptorsContextCreator } from '@nestjs/core/interceptors/index.js';
import { PipesContextCreator } from '@nestjs/core/pipes/index.js';
import { REQUEST_CONTEXT_ID } from '@nestjs/core/router/request/request-constants.js';
import { isObservable, lastValueFrom, tap } from 'rxjs';
import type { ConsumedRecord } from '../group-consumer.js';
import { TidelineError } from '../index.js';
import { isSingleton, type RecordMethod } from './record-methods.js';

export interface PipelineParts {
  readonly container: NestContainer;
  /** The global enhancers that apply to consumers. */
  readonly config: ApplicationConfig;
  readonly creator: ExternalContextCreator;
  readonly logger: LoggerService;
}

type Arguments = [record: { readonly partition: number; readonly offset: number }, context: ConsumedRecord];

/** The numbers by which @nestjs/microservices marks `@Payload()` and `@Ctx()`. That package need not be installed. */
const PAYLOAD = 3;
const CONTEXT = 6;
const RPC_PARAMETERS = {
  exchangeKeyForValue: (type: number, member: unknown, [record, context]: Arguments): unknown =>
    type === CONTEXT ? context : member ? Reflect.get(record, member as string) : record,
};
const FIRST_PARAMETER = {
  index: 0,
  type: PAYLOAD,
  data: undefined!,
  pipes: [],
  extractValue: (record: unknown) => record,
};
const ENHANCERS = [GUARDS_METADATA, PIPES_METADATA, INTERCEPTORS_METADATA, EXCEPTION_FILTERS_METADATA];

const completion = async (result: unknown): Promise<unknown> =>
  isObservable(result) ? lastValueFrom(result, { defaultValue: undefined }) : result;

/**
 * Calls one method for each record, by the same pieces of Nest as `@EventPattern`:
 *
 *     scoped providers ─► guards ─► interceptors ─► pipes ─► method          an error ─► filters
 *
 * Nest's ExternalContextCreator cannot do it all: it does not find the enhancers of a controller, fails on an empty Observable, and takes
 * any result of a filter for a success.
 */
export class RecordPipeline {
  private readonly injector = new Injector();
  private readonly guards = new GuardsConsumer();
  private readonly interceptors = new InterceptorsConsumer();
  /** The global enhancers that are made for each record. Nest makes them by itself only for controllers. */
  private readonly scopedGlobals: InstanceWrapper[];
  /** Null if the provider or an enhancer is made for each record. */
  private readonly shared: ReturnType<RecordPipeline['bind']> | null;
  private hasNamedGlobalGuard = false;

  /** @throws TidelineError `bad-option` for a decorator that would have no effect */
  constructor(
    private readonly method: RecordMethod,
    private readonly parts: PipelineParts,
  ) {
    const { config } = parts;
    this.checkDecorators();
    this.scopedGlobals = [
      ...config.getGlobalRequestGuards(),
      ...config.getGlobalRequestPipes(),
      ...config.getGlobalRequestInterceptors(),
      ...config.getGlobalRequestFilters(),
    ];
    const isShared = isSingleton(method.wrapper) && this.scopedGlobals.length === 0;
    this.shared = isShared ? this.bind(method.host, STATIC_CONTEXT) : null;
  }

  /** Resolves when the record is handled, and rejects with the error of the attempt. */
  async handle(...args: Arguments): Promise<void> {
    const bound = this.shared ?? (await this.bindFor(args));
    const { instance, callback, guards, interceptors, argumentsOf, filters } = bound;
    let failure: { readonly error: unknown } | null = null;
    const note = (error: unknown): unknown => (failure = { error }).error;
    const call = async (): Promise<unknown> => {
      failure = null;
      try {
        const result: unknown = await callback.apply(instance, await argumentsOf(args));
        return isObservable(result) ? result.pipe(tap({ error: note })) : result;
      } catch (error) {
        throw note(error);
      }
    };
    try {
      for (const guard of guards) await this.pass(guard, args, instance);
      await completion(await this.interceptors.intercept(interceptors, args, instance, callback, call, 'rpc'));
    } catch (error) {
      // A handler that throws after its signal has aborted has not failed, and its record must come again.
      if (args[1].signal.aborted) throw error;
      const host = new ExecutionContextHost(args, instance.constructor as Type, callback);
      host.setType('rpc');
      if (!(await this.isCaught(error, () => filters.invokeCustomFilters(error, host)))) throw error;
      note(error);
    }
    if (failure !== null) this.logCaught(args, failure);
  }

  private async pass(guard: CanActivate, args: Arguments, instance: RecordMethod['host']): Promise<void> {
    const { config, logger } = this.parts;
    const { name } = guard.constructor;
    try {
      if (await this.guards.tryActivate([guard], args, instance, instance[this.method.key], 'rpc')) return;
      throw new ForbiddenException(`guard ${name} has refused the record`);
    } catch (error) {
      if (config.getGlobalGuards().includes(guard) && !this.hasNamedGlobalGuard) {
        this.hasNamedGlobalGuard = true;
        logger.warn(
          `the global guard ${name} also guards ${this.method.name}. If it is meant for HTTP only, let it pass when context.getType() is 'rpc', or remove the option inheritAppConfig from TidelineModule`,
        );
      }
      throw error;
    }
  }

  /** Only an Observable that completes ends an error. A filter that was written for HTTP returns none, and so loses no record. */
  private async isCaught(error: unknown, filter: () => unknown): Promise<boolean> {
    try {
      const result = await filter();
      await completion(result);
      return isObservable(result);
    } catch (thrown) {
      if (thrown instanceof Error && thrown !== error)
        this.parts.logger.warn(`an exception filter of ${this.method.name} has thrown: ${thrown.message}`);
      return false;
    }
  }

  private logCaught([{ partition, offset }, { topic }]: Arguments, { error }: { readonly error: unknown }): void {
    const where = `topic ${topic}, partition ${partition}, offset ${offset}`;
    this.parts.logger.warn(
      `${this.method.name} failed at ${where}, and a filter or interceptor has ended the error, so the record counts as handled: ${String((error as Error | null)?.message ?? error)}`,
    );
  }

  /** Makes the providers and enhancers of one record. `REQUEST` and `CONTEXT` inject what they do for `@EventPattern`. */
  private async bindFor([data, context]: Arguments): Promise<ReturnType<RecordPipeline['bind']>> {
    const { wrapper, host } = this.method;
    const { topic: pattern } = context;
    const request = {
      pattern,
      data,
      context,
      getPattern: () => pattern,
      getData: () => data,
      getContext: () => context,
    };
    const contextId = ContextIdFactory.getByRequest(request);
    Object.defineProperty(request, REQUEST_CONTEXT_ID, { value: contextId });
    const provided = wrapper.isDependencyTreeDurable() ? contextId.payload : Object.assign(request, contextId.payload);
    this.parts.container.registerRequestProvider(provided, contextId);
    const module = wrapper.host!;
    const siblings = module.controllers.get(wrapper.token) === wrapper ? module.controllers : module.providers;
    const instance = isSingleton(wrapper)
      ? host
      : await this.injector.loadPerContext(host, module, siblings, contextId, wrapper);
    const enhancers = [...(wrapper.getEnhancersMetadata() ?? []), ...this.scopedGlobals];
    // Nest 10 and 11 load only the enhancers that the first argument lists, and would skip a global guard that was not loaded.
    const owner = { getEnhancersMetadata: () => enhancers } as InstanceWrapper;
    await this.injector.loadEnhancersPerContext(owner, contextId, wrapper);
    return this.bind(instance, contextId);
  }

  private bind(instance: RecordMethod['host'], contextId: ContextId) {
    const { container, config, creator } = this.parts;
    const { wrapper, key } = this.method;
    const callback = instance[key];
    const module = wrapper.host!.token;
    const place = [instance, callback, module, contextId, wrapper.id] as const;
    const { paramtypes, getParamsMetadata } = creator.getMetadata(
      instance,
      key,
      ROUTE_ARGS_METADATA,
      RPC_PARAMETERS,
      'rpc',
    );
    const decorated = getParamsMetadata(module, contextId, wrapper.id) ?? [];
    const parameters = (decorated.length > 0 ? decorated : [FIRST_PARAMETER]).map((parameter) => ({
      ...parameter,
      metatype: paramtypes?.[parameter.index] as unknown,
    }));
    const applyPipes = creator.createPipesFn(new PipesContextCreator(container, config).create(...place), parameters)!;
    return {
      instance,
      callback,
      guards: new GuardsContextCreator(container, config).create(...place),
      interceptors: new InterceptorsContextCreator(container, config).create(...place),
      filters: new ExternalExceptionFilterContext(container, config).create(...place),
      /** A parameter without a decorator gets the argument of its position. */
      argumentsOf: async (args: Arguments): Promise<unknown[]> => {
        const piped = [...args];
        await applyPipes(piped, ...args);
        return piped;
      },
    };
  }

  private checkDecorators(): void {
    const { wrapper, host, key, name } = this.method;
    const parameters = (Reflect.getMetadata(ROUTE_ARGS_METADATA, host.constructor, key) ?? {}) as object;
    // A parameter's key is `TYPE:INDEX`. The type of an application's own decorator is no number.
    if (Object.keys(parameters).some((each) => /^\d+:/.test(each) && ![PAYLOAD, CONTEXT].includes(parseInt(each))))
      throw new TidelineError(
        'bad-option',
        `${name}: a record has only @Payload() and @Ctx(), and no parts of an HTTP request`,
      );
    const unknown = [host.constructor, host[key]]
      .flatMap((target) => ENHANCERS.flatMap((kind) => (Reflect.getMetadata(kind, target) ?? []) as Type[]))
      .find((enhancer) => typeof enhancer === 'function' && !wrapper.host!.injectables.has(enhancer));
    if (unknown === undefined) return;
    throw new TidelineError(
      'bad-option',
      `${name}: Nest does not create ${unknown.name} for a provider with useValue or useFactory: provide the class, or give the decorator an instance`,
    );
  }
}
