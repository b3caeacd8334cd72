import { z } from 'zod';
import { topic } from '#views';

/** Returns the file of a small forum. A topic that states no partitions can be split without differing from its declaration. */
export const forumViews = ({ hasConstraints = true, hasPartitions = true } = {}): string => `
  import { z } from 'zod';
  import { topic } from 'tideline/views';
  const only = (options) => (${hasConstraints} ? options : {});
  const split = (partitions) => (${hasPartitions} ? { partitions } : {});
  const user = z.object({ email: z.string().toLowerCase().nullish(), team: z.string().default('none'), name: z.string().optional(), visits: z.int().default(0) });
  export const users = topic('users', { value: user, ...split(2), ...only({ unique: ['email', ['team', 'name']] }) });
  export const tags = topic('tags', { value: z.any() });
  const article = z.object({ author: z.string(), tag: z.any().optional(), at: z.int().default(0) });
  export const articles = topic('articles', { value: article, by: [['author', 'at']], ...only({ belongsTo: { author: users, tag: tags } }) });
  const comment = z.object({ article: z.string(), replyTo: z.string().optional() });
  export const comments = topic('comments', { value: comment, ...split(2), ...only({ belongsTo: { article: articles, replyTo: 'comments' } }) });
  export const likes = topic('likes', { value: z.object({ article: z.string(), code: z.string().optional() }), ...only({ belongsTo: { article: articles }, unique: ['code'] }) });`;

/** The application's own declarations. They have no constraints, since only the nodes need to know those. */
const anyRow = z.record(z.string(), z.any());
export const [users, articles, comments] = ['users', 'articles', 'comments'].map((name) =>
  topic(name, { value: anyRow }),
);
