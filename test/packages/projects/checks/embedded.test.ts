import { strict as assert } from 'node:assert';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { get } from 'node:http';
import { test } from 'node:test';
import { Controller, Get, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ClientTCP } from '@nestjs/microservices';
import { firstValueFrom } from 'rxjs';
import { TidelineJsonClient } from 'tideline/nest';
import { StandaloneModule } from 'tideline/server';
import { InjectView, ViewHandle } from 'tideline/views';
import { ages, users } from './declarations.js';

const UPGRADE = {
  connection: 'upgrade',
  upgrade: 'websocket',
  'sec-websocket-version': '13',
  'sec-websocket-key': Buffer.alloc(16).toString('base64'),
};

test('an embedded node serves its protocols, and the application until its shutdown', async () => {
  const port = Number(process.env.PORT);
  const argv = ['--base-port=0', `--nest-port=${port}`, '--log-level=error', `--data-dir=${mkdtempSync('data-')}`];
  const node = StandaloneModule.forRoot(argv, { views: [users, ages] });
  let atShutdown: unknown;
  @Controller()
  class Ages {
    constructor(@InjectView('ages') private readonly view: ViewHandle<{ mean: number }>) {}
    @Get('mean')
    async mean() {
      return (await this.view.get('Ann'))?.mean;
    }
    async beforeApplicationShutdown(): Promise<void> {
      atShutdown = await this.mean().catch(String);
    }
  }
  @Module({ imports: [node.module], controllers: [Ages] })
  class Root {}
  const app = await NestFactory.create(Root, node.adapter, { logger: node.logger, abortOnError: false });
  const tcp = new TidelineJsonClient({ host: '127.0.0.1', port });
  try {
    await node.listen(app);
    const url = await app.getUrl();
    // By default, Fastify's router refuses so long a key, and that of Fastify 4 ends a path at a semicolon.
    const key = `${'k'.repeat(200)};1`;
    assert.equal((await fetch(`${url}/v1/views/default/entries/${key}`, { method: 'PUT', body: 'b' })).status, 200);
    assert.ok(tcp instanceof ClientTCP);
    assert.equal((await firstValueFrom(tcp.send({ cmd: 'get' }, { key }))).value, 'b');
    await firstValueFrom(tcp.send({ cmd: 'set' }, { view: 'users', key: 'ann', value: { name: 'Ann', age: 30 } }));
    assert.equal(await (await fetch(`${url}/mean`)).text(), '30');
    assert.match(await (await fetch(`${url}/openapi.json`)).text(), /"\/v1\/topics"/);
    const [{ statusCode }, socket] = await once(get(`${url}/v1/topics/default/tail`, { headers: UPGRADE }), 'upgrade');
    socket.destroy();
    assert.equal(statusCode, 101);
  } finally {
    tcp.close();
    await app.close();
  }
  assert.equal(atShutdown, 30);
});
