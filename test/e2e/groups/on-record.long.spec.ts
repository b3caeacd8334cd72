import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import {
  Controller,
  Inject,
  Injectable,
  Module,
  Query,
  Scope,
  UseFilters,
  UseGuards,
  UseInterceptors,
  UsePipes,
  createParamDecorator,
  type ArgumentsHost,
  type CallHandler,
  type ExecutionContext,
  type ModuleMetadata,
  type Type,
} from '@nestjs/common';
import { APP_FILTER, APP_GUARD, APP_INTERCEPTOR, APP_PIPE } from '@nestjs/core';
import { CONTEXT, Ctx, EventPattern, Payload, Server, type RequestContext } from '@nestjs/microservices';
import { Test } from '@nestjs/testing';
import { EMPTY, catchError, defer, throwError } from 'rxjs';
import { z } from 'zod';
import { topic, type ConsumedRecord, type RecordOf, type TailRecord } from '#client';
import { OnRecord, TidelineModule } from '#client/nest';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';

const KEYS = ['good', 'bad', 'refused'];

let node: TestNode;
/** The warnings and errors of the application under test. */
const lines: string[] = [];
const cleanups: (() => unknown)[] = [];
beforeAll(async () => {
  node = await startTestNode({ topics: ['orders', 'refunds', 'dead', 'usage', 'totals'] });
  await node.client.append(
    'orders',
    KEYS.map((key) => ({ key, value: '1' })),
  );
  await node.client.append('refunds', { key: 'refund', value: '1' });
});
afterEach(async () => {
  for (const cleanup of cleanups.splice(0)) await cleanup();
  lines.length = 0;
});
afterAll(() => node.stop());

const note = (line: unknown): void => void lines.push(String(line));
const logger = { log: () => undefined, warn: note, error: note };

const open = async ({ imports = [], ...metadata }: ModuleMetadata, options: object = { inheritAppConfig: true }) => {
  const tideline = TidelineModule.forRoot({ addresses: [node.address], ...options });
  const app = await Test.createTestingModule({ imports: [tideline, ...imports], ...metadata })
    .setLogger(logger)
    .compile();
  cleanups.push(() => app.close());
  return app.init();
};
const deadKeysOf = async (group: string): Promise<string[]> =>
  (await node.client.fetch('dead', { from: 1 })).records
    .filter(({ headers }) => headers.some(({ name, value }) => name === 'dead-letter-group' && String(value) === group))
    .map(({ key }) => String(key));
const keyOf = (host: ArgumentsHost): string => String(host.switchToRpc().getData<TailRecord>().key);

/** Returns an application that has enhancers at every level, and notes what runs. */
const enhanced = (handles: MethodDecorator, scope: Scope, isController: boolean) => {
  const trace: string[] = [];
  const enhancer = (level: string, itsScope = Scope.DEFAULT): Type => {
    @Injectable({ scope: itsScope })
    class Enhancer {
      canActivate(context: ExecutionContext): boolean {
        trace.push(`${level} guard ${context.getType()} ${context.getClass().name}.${context.getHandler().name}`);
        return keyOf(context) !== 'refused';
      }
      intercept(_context: ExecutionContext, next: CallHandler): unknown {
        trace.push(`${level} interceptor`);
        return next.handle();
      }
      transform(value: unknown): unknown {
        trace.push(`${level} pipe`);
        return value;
      }
      catch(_error: unknown, host: ArgumentsHost): unknown {
        trace.push(`${level} filter ${keyOf(host)}`);
        return EMPTY;
      }
    }
    return Enhancer;
  };
  const [OfClass, OfMethod, Global] = [enhancer('class'), enhancer('method', scope), enhancer('global', scope)];
  const Topic = createParamDecorator((_data, context) => context.switchToRpc().getContext<ConsumedRecord>().topic);
  @Controller({ scope })
  @UseGuards(OfClass)
  @UseInterceptors(OfClass)
  @UsePipes(OfClass)
  @UseFilters(OfClass)
  class Handlers {
    private calls = 0;
    @handles
    @UseGuards(OfMethod)
    @UseInterceptors(OfMethod)
    @UsePipes(OfMethod)
    @UseFilters(OfMethod)
    handle(@Ctx() context: ConsumedRecord, @Payload('key', { transform: String }) key: string, @Topic() name: string) {
      return defer(() => {
        trace.push(`call ${++this.calls} ${key} ${context.topic} ${name}`);
        return key === 'bad' ? throwError(() => new Error('bad')) : EMPTY;
      });
    }
  }
  const globals = [APP_GUARD, APP_INTERCEPTOR, APP_PIPE, APP_FILTER].map((provide) => ({
    provide,
    useClass: Global,
    scope,
  }));
  return {
    trace,
    metadata: isController ? { controllers: [Handlers], providers: globals } : { providers: [Handlers, ...globals] },
  };
};

/** A transport that a test calls directly. */
class DirectServer extends Server {
  listen(callback: () => void): void {
    callback();
  }
  close(): void {}
  on(): void {}
  unwrap(): never {
    throw new Error('there is no native server');
  }
  async deliver(key: string): Promise<void> {
    const result = await this.getHandlerByPattern('orders')!({ key: Buffer.from(key) }, { topic: 'orders' });
    await this.transformToObservable(result).forEach(() => undefined);
  }
}

test.each([
  ['controller', Scope.DEFAULT, true],
  ['provider', Scope.DEFAULT, false],
  ['request-scoped controller', Scope.REQUEST, true],
  ['request-scoped provider', Scope.REQUEST, false],
])('a %s runs what @EventPattern runs, in the same order', async (name, scope, isController) => {
  const nests = enhanced(EventPattern('orders') as MethodDecorator, scope, true);
  const strategy = new DirectServer();
  const service = (await Test.createTestingModule(nests.metadata).setLogger(logger).compile()).createNestMicroservice({
    strategy,
  });
  cleanups.push(() => service.close());
  await service.listen();
  for (const key of KEYS) await strategy.deliver(key);

  const group = name.replace(' ', '-');
  const ours = enhanced(OnRecord('orders', { group }), scope, isController);
  await open(ours.metadata);
  await node.caughtUp(group);
  expect(ours.trace).toEqual(nests.trace);
  expect(ours.trace).toEqual(
    expect.arrayContaining(['call 1 good orders orders', 'global pipe', 'method filter refused']),
  );
  expect(lines.filter((line) => line.includes('counts as handled'))).toHaveLength(2);
});

test('scoped providers are made for each record, and a method may consume two topics', async () => {
  const seen: string[] = [];
  @Injectable()
  class Scoped {
    constructor(@Inject(CONTEXT) private readonly request: RequestContext<TailRecord>) {}
    @OnRecord('orders', { group: 'scoped' })
    @OnRecord('refunds', { group: 'scoped' })
    handle(_record: TailRecord, { topic: name }: ConsumedRecord): void {
      seen.push(`${name} ${this.request.getData().key}`);
    }
  }
  @Injectable({ scope: Scope.TRANSIENT })
  class Transient {
    private calls = 0;
    @OnRecord('orders', { group: 'transient' })
    handle(): void {
      seen.push(`call ${++this.calls}`);
    }
  }
  await open({ providers: [Scoped, Transient] });
  await untilTrue('all records', async () => seen.length >= 7);
  expect(seen.toSorted()).toEqual([
    'call 1',
    'call 1',
    'call 1',
    'orders bad',
    'orders good',
    'orders refused',
    'refunds refund',
  ]);
});

test.each([true, false])('enhancers for HTTP lose no record, with inheritAppConfig %s', async (inherits) => {
  const group = `http-${inherits}`;
  class Billing {
    @OnRecord('orders', { group, deadLetterTopic: 'dead' })
    handle({ key }: TailRecord): void {
      if (String(key) === 'bad') throw new Error('no amount');
    }
  }
  const guard = {
    provide: APP_GUARD,
    useValue: { canActivate: (context: ExecutionContext) => keyOf(context) !== 'refused' },
  };
  const filter = { provide: APP_FILTER, useValue: { catch: async () => undefined } };
  await open({ providers: [Billing, guard, filter] }, inherits ? undefined : {});
  await node.caughtUp(group);
  expect(await deadKeysOf(group)).toEqual(inherits ? ['bad', 'refused'] : ['bad']);
  expect(lines.some((line) => line.includes('remove the option inheritAppConfig'))).toBe(inherits);
});

test('an error that an interceptor ends is logged', async () => {
  class Quiet {
    @OnRecord('refunds', { group: 'quiet' })
    @UseInterceptors({
      intercept: (_context: unknown, next: CallHandler) => next.handle().pipe(catchError(() => EMPTY)),
    })
    handle(): void {
      throw new Error('no amount');
    }
  }
  await open({ providers: [Quiet] });
  await node.caughtUp('quiet');
  expect(lines).toEqual([expect.stringMatching(/^Quiet.handle failed at topic refunds.*: no amount$/)]);
});

test('what cannot work stops the start, by name', async () => {
  class Twice {
    @OnRecord('orders', { group: 'g' })
    mail(): void {}
    @OnRecord('orders', { group: 'g' })
    stock(): void {}
  }
  class Options {
    @OnRecord('orders', { group: 'g', retries: -1 })
    handle(): void {}
  }
  class Http {
    @OnRecord('orders', { group: 'g' })
    handle(@Query() _query: unknown): void {}
  }
  class Guard {
    canActivate = (): boolean => false;
  }
  class Given {
    @OnRecord('orders', { group: 'g' })
    @UseGuards(Guard)
    handle(): void {}
  }
  await expect(open({ providers: [Twice] })).rejects.toThrow('Twice.mail and Twice.stock both consume topic orders');
  await expect(open({ providers: [Options] })).rejects.toThrow('Options.handle: retries is -1');
  await expect(open({ providers: [Http] })).rejects.toThrow('Http.handle: a record has only @Payload() and @Ctx()');
  await expect(open({ providers: [{ provide: 'given', useValue: new Given() }] })).rejects.toThrow(
    'Given.handle: Nest does not create Guard',
  );
  expect(() => OnRecord('orders', { group: 'g' })(Twice)).toThrow('Twice: @OnRecord needs a method');
});

test('consumers run only between the start and the end of all providers, and a shutdown sets no record aside', async () => {
  const steps: string[] = [];
  class Worker {
    @OnRecord('refunds', { group: 'ending', deadLetterTopic: 'dead' })
    async handle(_record: TailRecord, { signal }: ConsumedRecord): Promise<void> {
      steps.push('handling');
      await untilTrue('the shutdown', async () => signal.aborted);
      steps.push('handled');
      throw new Error('interrupted');
    }
  }
  class Pool {
    async onApplicationBootstrap(): Promise<void> {
      await pause(500);
      steps.push('opened');
    }
    onModuleDestroy(): void {
      steps.push('closed');
    }
  }
  @Module({ providers: [Worker] })
  class Work {}
  const app = await open({ imports: [Work], providers: [Pool] });
  await untilTrue('the record', async () => steps.includes('handling'));
  await app.close();
  expect([steps, await deadKeysOf('ending')]).toEqual([['opened', 'handling', 'handled', 'closed'], []]);
});

test('a declared topic gives parsed events of the wanted types, and its misfits are not retried', async () => {
  const usage = topic('usage', { events: { used: z.object({ units: z.int() }), noted: z.string() } });
  const totals = topic('totals', { value: z.object({ units: z.int(), unit: z.string().default('call') }) });
  class Meter {
    @OnRecord(usage, { group: 'typed', types: ['used'], retries: Infinity, deadLetterTopic: 'dead' })
    async count({ key, value }: RecordOf<typeof usage, 'used'>, { transaction }: ConsumedRecord): Promise<void> {
      await transaction(totals, { commands: [{ key: key!, value }] });
      // @ts-expect-error The value does not fit the declaration.
      await expect(transaction(totals, { commands: [{ key: 'x', value: 'text' }] })).rejects.toMatchObject({
        code: 'invalid-value',
      });
    }
    // @ts-expect-error The method does not take the events of type `noted`.
    @OnRecord(usage, { group: 'all', deadLetterTopic: 'dead' })
    narrow(_record: RecordOf<typeof usage, 'used'>): void {}
  }
  await node.client.append('usage', [
    { key: 'misfit', type: 'used', value: '{}' },
    { key: 'other', type: 'noted', value: '"text"' },
    { key: 'later', type: 'undeclared', value: '1' },
    { key: 'ann', type: 'used', value: '{"units":2}' },
  ]);
  await open({ providers: [Meter] });
  await node.caughtUp('typed');
  const { entries } = await node.client.scan('totals');
  expect(entries.map((entry) => `${entry.key} ${entry.text()}`)).toEqual(['ann {"units":2,"unit":"call"}']);
  expect(await deadKeysOf('typed')).toEqual(['misfit']);
});
