import { z } from 'zod';

const email = z.email().max(254).toLowerCase();
const password = z.string().min(8).max(256);
const username = z.string().regex(/^[\p{L}\p{N}][\p{L}\p{N}_.-]{0,39}$/u, 'has up to 40 letters, digits, _, . and -');
const image = z
  .url({ protocol: /^https?$/ })
  .max(500)
  .or(z.literal(''));

export const login = z.object({ email, password: z.string().max(256) });
export const newUser = z.object({ email, username, password });
export const userChanges = newUser.extend({ bio: z.string().max(1000).nullable(), image: image.nullable() }).partial();

export type Login = z.infer<typeof login>;
export type NewUser = z.infer<typeof newUser>;
export type UserChanges = z.infer<typeof userChanges>;
