import { Body, Controller, Delete, Get, HttpCode, Param, Post, Put, Query, Sse, UseGuards } from '@nestjs/common';
import { TidelineClient } from 'tideline';
import { Public, Viewer } from '../auth/auth.guard.js';
import { ArticleIdPipe } from './article-id.pipe.js';
import { articleChanges, listing, newArticle, paging } from './articles.dto.js';
import type { ArticleChanges, Listing, NewArticle, Paging } from './articles.dto.js';
import { ArticlesService } from './articles.service.js';
import { AuthorGuard } from './author.guard.js';

@Controller('api')
export class ArticlesController {
  constructor(
    private readonly db: TidelineClient,
    private readonly articles: ArticlesService,
  ) {}

  @Public()
  @Get('articles')
  list(@Query({ schema: listing }) query: Listing, @Viewer() viewer?: string) {
    return this.articles.list(query, viewer);
  }

  /** Sends the answer of `GET /api/articles`, and sends it again whenever it changes. */
  @Public()
  @Sse('articles/live')
  live(@Query({ schema: listing }) query: Listing, @Viewer() viewer?: string) {
    return this.db.live(async () => ({ data: await this.articles.list(query, viewer) }));
  }

  @Get('articles/feed')
  feed(@Query({ schema: paging }) page: Paging, @Viewer() viewer: string) {
    return this.articles.feed(page, viewer);
  }

  @Public()
  @Get('articles/:slug')
  async get(@Param('slug', ArticleIdPipe) id: string, @Viewer() viewer?: string) {
    return { article: await this.articles.get(id, viewer) };
  }

  @Post('articles')
  async create(@Body('article', { schema: newArticle }) article: NewArticle, @Viewer() viewer: string) {
    return this.get(await this.articles.create(article, viewer), viewer);
  }

  @Put('articles/:slug')
  @UseGuards(AuthorGuard)
  async update(
    @Param('slug', ArticleIdPipe) id: string,
    @Body('article', { schema: articleChanges }) changes: ArticleChanges,
    @Viewer() viewer: string,
  ) {
    await this.articles.update(id, changes);
    return this.get(id, viewer);
  }

  @Delete('articles/:slug')
  @UseGuards(AuthorGuard)
  @HttpCode(204)
  delete(@Param('slug', ArticleIdPipe) id: string) {
    return this.articles.delete(id);
  }

  @Post('articles/:slug/favorite')
  @HttpCode(200)
  async favorite(@Param('slug', ArticleIdPipe) id: string, @Viewer() viewer: string) {
    await this.articles.favorite(id, viewer, true);
    return this.get(id, viewer);
  }

  @Delete('articles/:slug/favorite')
  async unfavorite(@Param('slug', ArticleIdPipe) id: string, @Viewer() viewer: string) {
    await this.articles.favorite(id, viewer, false);
    return this.get(id, viewer);
  }

  @Public()
  @Get('tags')
  async tags() {
    return { tags: await this.articles.popularTags() };
  }
}
