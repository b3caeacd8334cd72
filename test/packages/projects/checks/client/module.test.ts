import { strict as assert } from 'node:assert';
import { once } from 'node:events';
import { after, before, describe, test } from 'node:test';
import { Global, Injectable, Module, Scope, type ExecutionContext, type ModuleMetadata } from '@nestjs/common';
import { APP_GUARD, NestFactory } from '@nestjs/core';
import { Payload } from '@nestjs/microservices';
import { Observable, ReplaySubject, firstValueFrom } from 'rxjs';
import { TidelineClient, type ConsumedRecord, type TailRecord } from 'tideline';
import { OnRecord, TidelineJsonClient, TidelineModule } from 'tideline/nest';
import { startTestNode, type TestNode } from 'tideline/testing';
// This is the application of docs/nest.md.
import { AppModule } from './app.module.js';

describe('an application', () => {
  let node: TestNode;
  before(async () => {
    node = await startTestNode({ topics: ['orders', 'unbilled', 'jobs', 'refused'] });
    for (const key of ['good', 'bad']) await node.client.set('jobs', key, '1');
  });
  after(() => node.stop());

  const start = ({ imports = [], providers }: ModuleMetadata) => {
    const tideline = TidelineModule.forRoot({ addresses: [node.address], inheritAppConfig: true });
    @Module({ imports: [...imports, tideline], providers })
    class Root {}
    return NestFactory.createApplicationContext(Root, { logger: false, abortOnError: false });
  };

  test('serves the routes of the manual', async (t) => {
    process.env.TIDELINE_ADDRESS = node.address;
    const app = await NestFactory.create(AppModule, {
      logger: false,
      abortOnError: false,
      forceCloseConnections: true,
    });
    t.after(() => app.close());
    await app.listen(0, '127.0.0.1');
    const url = `${await app.getUrl()}/orders`;
    const order = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"cents":5}' };
    await fetch(`${url}/o1`, order);
    assert.equal(await (await fetch(`${url}/first`)).text(), 'o1');
    const events = (await fetch(`${url}/live`)).body!.getReader();
    let live = '';
    while (!live.includes('}')) live += Buffer.from((await events.read()).value!);
    await events.cancel();
    assert.match(live, /data: {"entries":\[{"key":"o1","value":{"cents":5}/);
    assert.ok(app.get(TidelineClient).watch('orders') instanceof Observable);
    assert.equal(TidelineClient.name, 'TidelineClient');
    await app.get(TidelineClient).close();
    assert.equal((await fetch(`${url}/o2`, order)).status, 503);
  });

  test("takes the client's options from a provider of another module", async (t) => {
    @Module({ providers: [{ provide: 'address', useValue: node.address }], exports: ['address'] })
    class Settings {}
    const useFactory = (address: string) => ({ addresses: [address] });
    @Module({ imports: [TidelineModule.forRootAsync({ imports: [Settings], inject: ['address'], useFactory })] })
    class Root {}
    const app = await NestFactory.createApplicationContext(Root, { logger: false, abortOnError: false });
    t.after(() => app.close());
    assert.equal((await app.get(TidelineClient).get('jobs', 'good'))?.text(), '1');
  });

  test('consumes only while all providers are usable, and closes the client after them', async () => {
    const steps: string[] = [];
    const begun = new ReplaySubject<void>();
    @Injectable()
    class Pool {
      constructor(private readonly client: TidelineClient) {}
      onApplicationBootstrap = () => this.client.describe().then(() => steps.push('opened'));
      onModuleDestroy = () => steps.push('closed');
      onApplicationShutdown = () =>
        this.client
          .set('default', 'last', '1')
          .then(() => 'wrote', String)
          .then((step) => steps.push(step));
    }
    class Worker {
      @OnRecord('jobs', { group: 'ending' })
      async handle(_record: TailRecord, { signal }: ConsumedRecord): Promise<void> {
        steps.push('handling');
        begun.next();
        await once(signal, 'abort');
        await node.client.describe();
        steps.push('handled');
      }
    }
    @Global()
    @Module({ providers: [Pool] })
    class Shared {}
    @Module({ imports: [Shared], providers: [Pool, Worker] })
    class Work {}
    const app = await start({ imports: [Work], providers: [Pool] });
    await firstValueFrom(begun);
    await app.close();
    assert.equal(steps.join(' '), 'opened opened opened handling handled closed closed closed wrote wrote wrote');
    await assert.rejects(app.get(TidelineClient).set('default', 'late', '1'), { code: 'shutting-down' });
  });

  test('asks a request-scoped global guard about each record', async (t) => {
    const keys: string[] = [];
    class Guard {
      canActivate = (context: ExecutionContext) => String(context.switchToRpc().getData().key) === 'good';
    }
    class Worker {
      @OnRecord('jobs', { group: 'guarded', deadLetterTopic: 'refused' })
      handle(@Payload('key', { transform: String }) key: string): void {
        keys.push(key);
      }
    }
    const app = await start({ providers: [Worker, { provide: APP_GUARD, useClass: Guard, scope: Scope.REQUEST }] });
    t.after(() => app.close());
    await node.caughtUp('guarded');
    assert.deepEqual(keys, ['good']);
  });

  test('reads and tails over Nest TCP', async (t) => {
    const client = new TidelineJsonClient({ host: '127.0.0.1', port: node.nestPort });
    t.after(() => client.close());
    assert.match(
      JSON.stringify(await firstValueFrom(client.send({ cmd: 'tail' }, { topic: 'jobs', from: 'earliest' }))),
      /"key":"good"/,
    );
    assert.equal((await firstValueFrom(client.send({ cmd: 'get' }, { view: 'jobs', key: 'bad' }))).value, '1');
  });
});
