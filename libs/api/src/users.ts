import { array, described, integer, object, orNull, ref, string, time, type JsonOf } from './schema-parts.js';

export const User = object({
  name: string,
  allow: array(string),
  passwords: described(integer, 'Number of valid passwords, which is two during a rotation'),
  tokens: array(
    object({
      id: string,
      since: time,
      lastUsed: described(orNull(string), 'Date of the last successful login with this token'),
    }),
  ),
});
export type User = JsonOf<typeof User>;

export const UserList = object({ users: array(ref<User>('User')) });
export type UserList = JsonOf<typeof UserList>;

export const Token = object({ id: string, token: string });
export type Token = JsonOf<typeof Token>;
