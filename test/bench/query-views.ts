import { z } from 'zod';
import { topic } from '#views';

const value = z.object({ author: z.string(), tag: z.string(), createdAt: z.number(), title: z.string() });
const by = [
  ['tag', 'createdAt'],
  ['author', 'createdAt'],
] as const;

export const articles = topic('articles', { value, by });
export const spreadArticles = topic('spread-articles', { value, by, partitions: 8 });
