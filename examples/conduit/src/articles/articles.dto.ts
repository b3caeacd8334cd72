import { z } from 'zod';

const text = (lengthMax: number) => z.string().trim().min(1).max(lengthMax);
const tag = z
  .string()
  .trim()
  .regex(/^[\p{L}\p{N} _.+#-]{1,40}$/u, 'has up to 40 letters, digits, spaces, _, ., +, # and -');
const tagList = z
  .array(tag)
  .max(10)
  .transform((tags) => [...new Set(tags)].sort());
const article = z.object({ title: text(200), description: text(500), body: text(50_000), tagList });
const filter = z.string().max(100).optional();

export const newArticle = article.extend({ tagList: tagList.default([]) });
export const articleChanges = article.partial();
export const paging = z.object({
  limit: z.coerce.number().int().min(1).max(100).default(20),
  offset: z.coerce.number().int().min(0).max(100_000).default(0),
});
export const listing = paging.extend({ tag: filter, author: filter, favorited: filter });

export type NewArticle = z.infer<typeof newArticle>;
export type ArticleChanges = z.infer<typeof articleChanges>;
export type Paging = z.infer<typeof paging>;
export type Listing = z.infer<typeof listing>;
