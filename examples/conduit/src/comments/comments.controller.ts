import { Body, Controller, Delete, Get, HttpCode, Param, Post } from '@nestjs/common';
import { z } from 'zod';
import { ArticleIdPipe } from '../articles/article-id.pipe.js';
import { Public, Viewer } from '../auth/auth.guard.js';
import { CommentsService } from './comments.service.js';

const newComment = z.object({ body: z.string().trim().min(1).max(5000) });
const commentId = z.coerce.number().int();

@Controller('api/articles/:slug/comments')
export class CommentsController {
  constructor(private readonly comments: CommentsService) {}

  @Public()
  @Get()
  async list(@Param('slug', ArticleIdPipe) article: string, @Viewer() viewer?: string) {
    return { comments: await this.comments.list(article, viewer) };
  }

  @Post()
  @HttpCode(200)
  async add(
    @Param('slug', ArticleIdPipe) article: string,
    @Body('comment', { schema: newComment }) { body }: { body: string },
    @Viewer() viewer: string,
  ) {
    return { comment: await this.comments.add(article, body, viewer) };
  }

  @Delete(':id')
  @HttpCode(204)
  delete(
    @Param('slug', ArticleIdPipe) article: string,
    @Param('id', { schema: commentId }) id: number,
    @Viewer() viewer: string,
  ) {
    return this.comments.delete(article, id, viewer);
  }
}
