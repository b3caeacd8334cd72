import { randomBytes } from 'node:crypto';
import { Test } from '@nestjs/testing';
import request from 'supertest';
import type { TidelineClient } from 'tideline';
import { AppModule } from '../src/app.module.js';
import { Tokens } from '../src/auth/tokens.js';
import { newId } from '../src/ids.js';
import { users } from '../src/views.js';

export type Conduit = Awaited<ReturnType<typeof startConduit>>;

/** Starts the application on a free port, with a client of the node at `address`. */
export const startConduit = async (address: string) => {
  Object.assign(process.env, { TIDELINE_ADDRESS: address, JWT_SECRET: randomBytes(32).toString('hex') });
  const app = (await Test.createTestingModule({ imports: [AppModule] }).compile()).createNestApplication();
  await app.listen(0, '127.0.0.1');
  const url = `${await app.getUrl()}/api`;
  const withToken = (token: string) => request.agent(url).set('Authorization', `Token ${token}`);
  return { app, guest: request(url), withToken, as: async (id: string) => withToken(await app.get(Tokens).sign(id)) };
};

/** Writes many rows in few transactions. */
export const store = async (client: TidelineClient, topic: { name: string }, rows: [key: string, value: unknown][]) => {
  for (let first = 0; first < rows.length; first += 1000)
    await client.transaction((tx) => {
      for (const [key, value] of rows.slice(first, first + 1000)) tx.set(topic.name, key, JSON.stringify(value));
    });
};

/** Stores users without the cost of hashing their passwords, and resolves with their ids. */
export const storeUsers = async (client: TidelineClient, usernames: string[]) => {
  const rows = usernames.map((username): [string, object] => [
    newId(),
    {
      username,
      email: `${username}@example.com`,
      password: randomBytes(48).toString('base64'),
      bio: null,
      image: null,
    },
  ]);
  await store(client, users, rows);
  return rows.map(([id]) => id);
};
