import { Injectable, NotFoundException } from '@nestjs/common';
import { TidelineClient, op } from 'tideline';
import type { RowOf, Where } from 'tideline/views';
import { newId, slugOf } from '../ids.js';
import { UsersService } from '../users/users.service.js';
import { articles, cards, favoriteCards, favorites, tags } from '../views.js';
import type { ArticleChanges, Listing, NewArticle, Paging } from './articles.dto.js';

const NEWEST = { orderBy: 'createdAt', order: 'desc' } as const;

@Injectable()
export class ArticlesService {
  constructor(
    private readonly db: TidelineClient,
    private readonly users: UsersService,
  ) {}

  async list({ tag, author, favorited, ...paging }: Listing, viewer?: string) {
    // An unknown name gives the empty list, which matches nothing.
    const where = { ...(tag && { tagList: tag }), ...(author && { author: (await this.users.idOf(author)) ?? [] }) };
    if (!favorited) return this.page(where, viewer, paging);
    const user = (await this.users.idOf(favorited)) ?? [];
    const found = await this.db.view(favoriteCards).find({ where: { ...where, user }, ...NEWEST, ...paging });
    const page = await this.page({ $key: found.entries.map(({ value }) => value.article) }, viewer);
    return { ...page, articlesCount: found.total };
  }

  async feed(paging: Paging, viewer: string) {
    const followed = await this.users.followedBy(viewer);
    return this.page({ author: followed }, viewer, paging, followed);
  }

  async get(id: string, viewer?: string) {
    const [article, page] = await Promise.all([this.db.topic(articles).get(id), this.page({ $key: id }, viewer)]);
    if (!article || page.articles.length === 0) throw new NotFoundException();
    return { ...page.articles[0], body: article.body };
  }

  bySlug(slug: string) {
    return this.db.topic(articles).first({ slug: op({ equals: slug }) });
  }

  async create(given: NewArticle, author: string) {
    const [id, now] = [newId(), new Date().toISOString()];
    const article = { ...given, slug: slugOf(given.title, id), author, createdAt: now, updatedAt: now };
    await this.db.topic(articles).set(id, article);
    return id;
  }

  async update(id: string, changes: ArticleChanges) {
    const [slug, updatedAt] = [changes.title && { slug: slugOf(changes.title, id) }, new Date().toISOString()];
    await this.db.topic(articles).update(id, (article) => article && { ...article, ...changes, ...slug, updatedAt });
  }

  /** Comments and favorites go with the article. A cascade has at most 4,096 writes, so surplus favorites go first. */
  async delete(id: string): Promise<void> {
    const { entries } = await this.db.topic(favorites).find({ where: { article: id }, offset: 2000, limit: 2000 });
    if (entries.length === 0) return void (await this.db.topic(articles).del(id));
    await this.db.transaction((tx) => entries.forEach(({ key }) => tx.delete(favorites, key)));
    return this.delete(id);
  }

  async favorite(article: string, user: string, favorited: boolean) {
    await this.db.topic(favorites).update(`${user}/${article}`, () => (favorited ? { user, article } : null));
  }

  async popularTags() {
    const { entries } = await this.db.view(tags).find({ orderBy: 'articles', order: 'desc', limit: 100 });
    return entries.map(({ value }) => value.tag);
  }

  private async page(where: Where<RowOf<typeof cards>>, viewer?: string, paging?: Paging, followed?: string[]) {
    const { entries, total } = await this.db.view(cards).find({ where, ...NEWEST, ...paging });
    followed ??= await this.users.followedBy(viewer);
    const shown = entries.map(async ({ key, value: { profile, ...card } }) => {
      const favorited = !!viewer && !!(await this.db.topic(favorites).get(`${viewer}/${key}`));
      return { ...card, favorited, author: { ...profile, following: followed.includes(card.author) } };
    });
    return { articles: await Promise.all(shown), articlesCount: total };
  }
}
