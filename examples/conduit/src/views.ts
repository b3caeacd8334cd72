import { count, table, topic } from 'tideline/views';
import { z } from 'zod';

const [id, text, time] = [z.string(), z.string(), z.iso.datetime()];
const user = z.object({ email: text, username: text, password: text, bio: text.nullable(), image: text.nullable() });
const post = z.object({ author: id, body: text, createdAt: time, updatedAt: time });
const article = post.extend({ slug: text, title: text, description: text, tagList: z.array(text) });
const comment = post.extend({ id: z.int(), article: id });
const favorite = z.object({ user: id, article: id });

export const users = topic('users', { value: user, unique: ['email', 'username'] });
/** The authors that each user follows. They become the values of the feed's query, which takes 10,000. */
export const follows = topic('follows', { value: z.array(id).max(10_000) });
export const articles = topic('articles', { value: article, unique: ['slug'], belongsTo: { author: users } });
export const comments = topic('comments', {
  value: comment,
  belongsTo: { article: articles, author: users },
  by: [['article', 'createdAt']],
});
export const favorites = topic('favorites', { value: favorite, belongsTo: { article: articles, user: users } });

const favoriteCounts = table(favorites)
  .groupBy(({ article }) => ({ article }))
  .aggregate({ total: count() });

/** An article as lists show it: without its body, and with its author's profile and its number of favorites. */
export const cards = table(articles)
  .join(
    table(users),
    (article) => article.author,
    ({ body: _, ...article }, { username, bio, image }) => ({ ...article, profile: { username, bio, image } }),
  )
  .leftJoin(
    favoriteCounts,
    (_, key) => key,
    (card, counted) => ({ ...card, favoritesCount: counted?.total ?? 0 }),
  )
  .view({
    name: 'cards',
    version: 1,
    by: [['createdAt'], ['author', 'createdAt'], ['tagList', 'createdAt'], ['author', 'tagList', 'createdAt']],
  });

/** A favorite with its article's fields. The index has them all, so a list passes one user's items and parses no row. */
export const favoriteCards = table(favorites)
  .join(
    table(articles),
    (favorite) => favorite.article,
    (favorite, { author, tagList, createdAt }) => ({ ...favorite, author, tagList, createdAt }),
  )
  .view({ name: 'favorite-cards', version: 1, by: [['user', 'createdAt', 'author', 'tagList']] });

export const tags = table(articles)
  .flatMap((article) => article.tagList)
  .groupBy((tag) => ({ tag }))
  .aggregate({ articles: count() })
  .view({ name: 'tags', version: 1, by: [['articles']] });
