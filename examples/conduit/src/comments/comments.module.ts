import { Module } from '@nestjs/common';
import { ArticlesModule } from '../articles/articles.module.js';
import { UsersModule } from '../users/users.module.js';
import { CommentsController } from './comments.controller.js';
import { CommentsService } from './comments.service.js';

@Module({ imports: [ArticlesModule, UsersModule], controllers: [CommentsController], providers: [CommentsService] })
export class CommentsModule {}
