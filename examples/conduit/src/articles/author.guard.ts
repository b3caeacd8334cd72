import { Injectable, NotFoundException, type CanActivate, type ExecutionContext } from '@nestjs/common';
import { ArticlesService } from './articles.service.js';

/** Admits only the author of the route's article. No request changes an article's author. */
@Injectable()
export class AuthorGuard implements CanActivate {
  constructor(private readonly articles: ArticlesService) {}

  async canActivate(context: ExecutionContext): Promise<boolean> {
    const { params, viewer } = context.switchToHttp().getRequest<{ params: { slug: string }; viewer: string }>();
    const article = await this.articles.bySlug(params.slug);
    if (!article) throw new NotFoundException();
    return article.value.author === viewer;
  }
}
