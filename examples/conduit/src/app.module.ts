import { Module, StandardSchemaValidationPipe } from '@nestjs/common';
import { APP_FILTER, APP_PIPE } from '@nestjs/core';
import type { TidelineClientOptions } from 'tideline';
import { TidelineModule } from 'tideline/nest';
import { AppController } from './app.controller.js';
import { ArticlesModule } from './articles/articles.module.js';
import { CommentsModule } from './comments/comments.module.js';
import { ErrorsFilter } from './errors.filter.js';
import { UsersModule } from './users/users.module.js';

const useFactory = (): TidelineClientOptions => ({
  addresses: [process.env.TIDELINE_ADDRESS ?? '127.0.0.1:7401'],
  timeoutMs: 10_000,
  operators: 'marked',
});

@Module({
  imports: [TidelineModule.forRootAsync({ useFactory }), UsersModule, ArticlesModule, CommentsModule],
  controllers: [AppController],
  providers: [
    { provide: APP_PIPE, useValue: new StandardSchemaValidationPipe({ errorHttpStatusCode: 422 }) },
    { provide: APP_FILTER, useClass: ErrorsFilter },
  ],
})
export class AppModule {}
