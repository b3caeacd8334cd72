import { Type } from 'typebox';
import { Token, UserList, object, string, type User } from '#api';
import type { UserRecord } from '#access';
import type { UserAdministration } from '../access/user-administration.js';
import { done, json } from '../json/answer-schemas.js';
import { flag, parameters } from '../json/request-schema.js';
import { operation } from './operation.js';

const changes = {
  password: Type.Optional(Type.String({ description: 'New password; replaces the existing ones' })),
  keepPassword: Type.Optional(
    Type.Boolean({
      description: 'Keep the previous password valid until the next change, for rotation without downtime',
    }),
  ),
  allow: Type.Optional(
    Type.Array(Type.String(), {
      description:
        'Access rules: actions (read, write, monitor, or admin, which includes the others) and a topic or view pattern, e.g. "read,write orders*" or "read default/session:*". The rule "deploy" takes no pattern, and only admin on all topics includes it',
    }),
  ),
};

const toJson = ({ name, allow, passwords, tokens }: UserRecord): User => ({
  name,
  allow,
  passwords: passwords.length,
  tokens: tokens.map(({ id, since, lastUsed }) => ({
    id,
    since: new Date(since).toISOString(),
    lastUsed: lastUsed === undefined ? null : new Date(lastUsed).toISOString().slice(0, 10),
  })),
});

export const userOperations = (users: UserAdministration) => [
  operation({
    id: 'listUsers',
    route: 'GET /v1/users',
    summary: 'Lists all users, without their secrets',
    answers: { 200: json('Users', UserList) },
    run: async (_asked, { user }) => ({ json: { users: (await users.list(user)).map(toJson) } satisfies UserList }),
  }),
  operation({
    id: 'createUser',
    route: 'POST /v1/users',
    summary: 'Adds a user; once the first user exists, all clients need credentials',
    body: parameters({
      name: Type.String(),
      ...changes,
      token: flag('Also create a token, which is shown only in this response'),
    }),
    answers: { 201: json('The user is created', object({ name: string }, { id: string, token: string })) },
    run: async ({ name, ...given }, { user }) => ({ json: { name, ...(await users.create(user, name, given)) } }),
  }),
  operation({
    id: 'putUser',
    route: 'PUT /v1/users/:user',
    summary: 'Updates or creates a user; omitted fields are unchanged',
    body: parameters(changes),
    answers: { 204: done('Saved; takes effect on every node within a second') },
    run: async ({ user: name, ...given }, { user }) => {
      await users.put(user, name, given);
      return { json: null };
    },
  }),
  operation({
    id: 'deleteUser',
    route: 'DELETE /v1/users/:user',
    summary: 'Removes a user and closes their connections and streams',
    answers: { 204: done('The user is removed') },
    run: async ({ user: name }, { user }) => {
      await users.remove(user, name);
      return { json: null };
    },
  }),
  operation({
    id: 'createToken',
    route: 'POST /v1/users/:user/tokens',
    summary: 'Creates a token for use as a bearer token or password; it is shown only in this response',
    answers: { 201: json('The token', Token) },
    run: async ({ user: name }, { user }) => ({ json: (await users.addToken(user, name)) satisfies Token }),
  }),
  operation({
    id: 'deleteToken',
    route: 'DELETE /v1/users/:user/tokens/:token',
    summary: 'Revokes a token',
    answers: { 204: done('The token is revoked') },
    run: async ({ user: name, token }, { user }) => {
      await users.removeToken(user, name, token);
      return { json: null };
    },
  }),
];
