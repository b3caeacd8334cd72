import { Injectable, NotFoundException, type PipeTransform } from '@nestjs/common';
import { ArticlesService } from './articles.service.js';

/** Turns a slug into the article's id. */
@Injectable()
export class ArticleIdPipe implements PipeTransform {
  constructor(private readonly articles: ArticlesService) {}

  async transform(slug: string): Promise<string> {
    return (await this.articles.bySlug(slug))?.key ?? Promise.reject(new NotFoundException());
  }
}
