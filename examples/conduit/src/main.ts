import { NestFactory } from '@nestjs/core';
import { AppModule } from './app.module.js';

void NestFactory.create(AppModule, { cors: true, forceCloseConnections: true }).then(async (app) => {
  await app.enableShutdownHooks().listen(process.env.PORT ?? 3000, '127.0.0.1');
  console.log(`Conduit is at ${await app.getUrl()}/`);
});
